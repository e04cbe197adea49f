//! The progress of a build as a message to BuildKit's clients.

use std::time::SystemTime;

use skep_buildkit::control::{StatusResponse, Vertex, VertexLog, VertexStatus, VertexWarning};
use skep_buildkit::pb;

use crate::error::SourceLines;
use crate::progress::ProgressEvent;

pub(super) fn status_response(events: Vec<ProgressEvent>) -> StatusResponse {
    let mut response = StatusResponse::default();
    for event in events {
        add_event(event, &mut response);
    }
    response
}

fn add_event(event: ProgressEvent, response: &mut StatusResponse) {
    let now = Some(SystemTime::now().into());
    match event {
        // BuildKit's clients number steps by their names.
        ProgressEvent::Instructions(_) => {}
        ProgressEvent::Step(step) => response.vertexes.push(Vertex {
            digest: step.id,
            inputs: step.inputs,
            name: step.name,
            cached: step.cached,
            started: step.started.map(Into::into),
            completed: step.completed.map(Into::into),
            error: step.error,
        }),
        ProgressEvent::Output {
            step,
            stream,
            bytes,
        } => response.logs.push(VertexLog {
            vertex: step,
            timestamp: now,
            stream: stream.into(),
            msg: bytes,
        }),
        ProgressEvent::Amount {
            step,
            name,
            current,
            total,
            started,
            completed,
        } => response.statuses.push(VertexStatus {
            id: name.clone(),
            vertex: step,
            name,
            current: signed(current),
            total: signed(total),
            timestamp: now,
            started: Some(started.into()),
            completed: completed.map(Into::into),
        }),
        ProgressEvent::Warning {
            step,
            message,
            detail,
            page,
            source,
        } => {
            let warning = warning(step, message, detail, &source);
            response.warnings.push(VertexWarning {
                url: page,
                ..warning
            });
        }
    }
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn warning(
    step: String,
    message: String,
    detail: Vec<String>,
    source: &SourceLines,
) -> VertexWarning {
    let position = |line: u32| {
        Some(pb::Position {
            line: i32::try_from(line).unwrap_or_default(),
            character: 0,
        })
    };
    let info = pb::SourceInfo {
        filename: source.file.to_string(),
        data: source.text.as_bytes().to_vec(),
        language: "Dockerfile".to_owned(),
    };
    let range = pb::Range {
        start: position(source.lines.first),
        end: position(source.lines.last),
    };
    VertexWarning {
        vertex: step,
        level: 1,
        short: message.into_bytes(),
        detail: detail.into_iter().map(String::into_bytes).collect(),
        url: String::new(),
        info: Some(info),
        ranges: vec![range],
    }
}
