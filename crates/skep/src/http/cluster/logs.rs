//! `/services/{id}/logs` and `/tasks/{id}/logs`: lines from every node that has them. With `since`, also kept ones.

use std::convert::Infallible;
use std::time::SystemTime;

use bytes::Bytes;
use futures::{StreamExt, stream};
use proto::task_spec::Runtime;
use skep_api::log_options::options;
use skep_engine::{LogOptions, LogRecord, StreamKind};
use skep_monitoring::{search_logs, subscribe_logs};
use skep_objects::kept_logs::{LogEntry, LogLine, MASK_PARAMETER};
use skep_objects::swarmkit as proto;

use super::lookup;
use crate::http::call::{self, Call, Response};
use crate::http::error::Result;
use crate::http::frames::Framing;
use crate::http::logs::LineStyle;

const MAX_LINES_PER_CHUNK: usize = 256;

/// Logs of every task of a service.
pub async fn of_service(call: &Call, id: &str) -> Result<Response> {
    let service = lookup::service(&call.api.manager()?, id).await?;
    let tty = has_tty(service.spec.as_ref().and_then(|spec| spec.task.as_deref()));
    let wanted = options(&call.query)?;
    if needs_search(call, &wanted) {
        return with_kept_lines(call, service.id, None, wanted, tty).await;
    }
    let selector = proto::LogSelector {
        service_ids: vec![service.id],
        ..Default::default()
    };
    lines(call, selector, wanted, tty).await
}

/// Logs of one task.
pub async fn of_task(call: &Call, task: proto::Task) -> Result<Response> {
    let tty = has_tty(task.spec.as_deref());
    let wanted = options(&call.query)?;
    if needs_search(call, &wanted) {
        return with_kept_lines(
            call,
            task.service_id.to_string(),
            Some(task.id),
            wanted,
            tty,
        )
        .await;
    }
    let selector = proto::LogSelector {
        task_ids: vec![task.id],
        ..Default::default()
    };
    lines(call, selector, wanted, tty).await
}

/// Only a search has the kept lines, and joins the parts of a long line, between which a secret may be split.
fn needs_search(call: &Call, wanted: &LogOptions) -> bool {
    wanted.since.is_some() || call.query.flag(MASK_PARAMETER)
}

fn has_tty(spec: Option<&proto::TaskSpec>) -> bool {
    matches!(spec.and_then(|spec| spec.runtime.as_ref()), Some(Runtime::Container(c)) if c.tty)
}

async fn with_kept_lines(
    call: &Call,
    service: String,
    task: Option<String>,
    options: LogOptions,
    tty: bool,
) -> Result<Response> {
    let query = skep_kept_logs::Query {
        services: vec![service],
        task,
        options,
        pattern: None,
    };
    let masks_secrets = call.query.flag(MASK_PARAMETER);
    let entries = search_logs(call.api.daemon.clone(), query, masks_secrets).await?;
    let (style, framing) = (LineStyle::of(&call.query), Framing::of(tty));
    let mut problems = Vec::new();
    let mut frame = move |entry| match entry {
        // Docker's clients fail on an error, so a node that is down is one only if it has tasks of the service, as with Docker.
        LogEntry::Begin { unreached, .. } => {
            let silent = unreached.into_iter().filter(|node| !node.is_down);
            problems.extend(
                silent
                    .map(|node| format!("node {} was not reached: {}", node.hostname, node.error)),
            );
            Bytes::new()
        }
        LogEntry::Line(line) => {
            let record = kept_record(line);
            framing.frame(record.stream, style.line(&record))
        }
        LogEntry::End { error, .. } if !error.is_empty() => framing.error(&error),
        LogEntry::End { .. } if !problems.is_empty() => framing.error(&problems.join(", ")),
        LogEntry::End { .. } => Bytes::new(),
    };
    let chunks = entries
        .ready_chunks(MAX_LINES_PER_CHUNK)
        .map(move |entries| {
            let frames = Vec::from_iter(entries.into_iter().map(&mut frame));
            Ok::<_, Infallible>(Bytes::from(frames.concat()))
        });
    Ok(call::stream(framing.content_type(call.version), chunks))
}

async fn lines(
    call: &Call,
    selector: proto::LogSelector,
    wanted: LogOptions,
    tty: bool,
) -> Result<Response> {
    let style = LineStyle::of(&call.query);
    let messages = subscribe_logs(call.api.swarm.clone(), selector, &wanted).await?;
    let framing = Framing::of(tty);
    let frames = messages.flat_map(move |batch| {
        let frames: Vec<_> = match batch {
            Ok(batch) => batch
                .messages
                .into_iter()
                .map(record)
                // A dockerd does not know the end.
                .filter(|record| wanted.until.is_none_or(|until| record.time <= until))
                .map(|record| framing.frame(record.stream, style.line(&record)))
                .collect(),
            Err(error) => vec![framing.error(&error.message)],
        };
        stream::iter(frames.into_iter().map(Ok::<_, Infallible>))
    });
    Ok(call::stream(framing.content_type(call.version), frames))
}

/// The attributes that `details` shows, by which the command line names the task.
fn context_attributes(node: String, service: String, task: String) -> [(String, String); 3] {
    [
        ("com.docker.swarm.node.id".to_owned(), node),
        ("com.docker.swarm.service.id".to_owned(), service),
        ("com.docker.swarm.task.id".to_owned(), task),
    ]
}

fn kept_record(line: LogLine) -> LogRecord {
    let context = context_attributes(line.node, line.service, line.task);
    LogRecord {
        stream: if line.is_stderr {
            StreamKind::Stderr
        } else {
            StreamKind::Stdout
        },
        time: line.time.0,
        bytes: line.text.into(),
        attributes: line.attrs.into_iter().chain(context).collect(),
    }
}

fn record(message: proto::LogMessage) -> LogRecord {
    let context = message.context.unwrap_or_default();
    let context = context_attributes(context.node_id, context.service_id, context.task_id);
    let own = message.attrs.into_iter().map(|attr| (attr.key, attr.value));
    let attributes = own.chain(context).collect();
    let stderr = i32::from(proto::LogStream::Stderr);
    LogRecord {
        stream: if message.stream == stderr {
            StreamKind::Stderr
        } else {
            StreamKind::Stdout
        },
        time: message
            .timestamp
            .and_then(|stamp| SystemTime::try_from(stamp).ok())
            .unwrap_or(SystemTime::UNIX_EPOCH),
        bytes: message.data.into(),
        attributes,
    }
}
