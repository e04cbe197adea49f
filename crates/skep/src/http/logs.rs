//! Logs: of containers from the engine; the format is shared with those of services.

use std::collections::BTreeMap;
use std::convert::Infallible;

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use skep_api::log_options::options;
use skep_engine::LogRecord;
use skep_objects::kept_logs::fixed_time;

use super::call::{self, Call, Response};
use super::error::Result;
use super::frames::Framing;
use super::query::Query;

#[derive(Debug, Clone, Copy)]
pub struct LineStyle {
    pub timestamps: bool,
    pub details: bool,
}

impl LineStyle {
    /// As the query asks.
    pub fn of(query: &Query) -> Self {
        Self {
            timestamps: query.flag("timestamps"),
            details: query.flag("details"),
        }
    }

    /// One line as it is sent.
    pub fn line(self, record: &LogRecord) -> Bytes {
        if !self.timestamps && !self.details {
            return record.bytes.clone();
        }
        let mut line = BytesMut::new();
        if self.timestamps {
            line.extend_from_slice(fixed_time(record.time).as_bytes());
            line.extend_from_slice(b" ");
        }
        if self.details {
            let sorted: BTreeMap<_, _> = record.attributes.iter().cloned().collect();
            let pairs: Vec<String> = sorted
                .iter()
                .map(|(k, v)| format!("{}={}", escape(k), escape(v)))
                .collect();
            line.extend_from_slice(pairs.join(",").as_bytes());
            line.extend_from_slice(b" ");
        }
        line.extend_from_slice(&record.bytes);
        line.freeze()
    }
}

/// Go's `url.QueryEscape`.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
                escaped.push(char::from(byte));
            }
            b' ' => escaped.push('+'),
            other => escaped.push_str(&format!("%{other:02X}")),
        }
    }
    escaped
}

/// `GET /containers/{id}/logs`.
pub async fn of_container(call: Call, reference: &str) -> Result<Response> {
    let options = options(&call.query)?;
    let style = LineStyle::of(&call.query);
    let logs = call.api.engine.logs(reference, &options).await?;
    let framing = Framing::of(logs.tty);
    let lines = logs.records.map(move |record| {
        Ok::<_, Infallible>(match record {
            Ok(record) => framing.frame(record.stream, style.line(&record)),
            Err(error) => framing.error(&error.to_string()),
        })
    });
    Ok(call::stream(framing.content_type(call.version), lines))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn lines_carry_time_and_details_as_docker_prints_them() {
        let record = LogRecord {
            stream: skep_engine::StreamKind::Stdout,
            time: SystemTime::UNIX_EPOCH + Duration::new(1_795_414_622, 53_000_000),
            bytes: Bytes::from_static(b"hello\n"),
            attributes: vec![("b".into(), "x y".into()), ("a".into(), "1".into())],
        };
        let line = |timestamps, details| {
            LineStyle {
                timestamps,
                details,
            }
            .line(&record)
        };
        assert_eq!(line(false, false), "hello\n");
        assert_eq!(
            line(true, true),
            "2026-11-23T06:17:02.053000000Z a=1,b=x+y hello\n"
        );
    }
}
