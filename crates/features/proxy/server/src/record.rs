//! Records a finished request in the metrics and the access log.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

use http::{HeaderMap, header};
use skep_middleware::permit::Permit;
use skep_middleware::table::LogFormat;
use time::OffsetDateTime;
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;

use crate::metrics::{Metrics, TaskCounters};

/// Lines queued for the disk. More are dropped, so that a full disk does not block requests.
const MAX_QUEUED_LINES: usize = 10_000;

/// Is written when it is dropped.
#[derive(Debug)]
pub(crate) struct Record {
    pub metrics: Option<Arc<Metrics>>,
    pub status: u16,
    pub sent_bytes: u64,
    /// Held until the response has ended.
    pub permits: Vec<Permit>,
    /// Delays the stop signal of the task.
    pub task_in_use: Option<Arc<TaskCounters>>,
    started: Instant,
    line: Option<(Line, Log)>,
}

/// The request's fields in an access log line.
#[derive(Debug)]
pub(crate) struct Line {
    pub format: LogFormat,
    pub client: IpAddr,
    pub user: Option<String>,
    pub host: String,
    /// `GET /x HTTP/1.1`
    pub request: String,
    pub referrer: String,
    pub agent: String,
    pub route: String,
    pub service: String,
    pub task: String,
    /// The reason of a 502 or 503 that the proxy itself has answered.
    pub error: Option<String>,
}

impl Record {
    pub fn new() -> Self {
        Self {
            metrics: None,
            status: 0,
            sent_bytes: 0,
            permits: Vec::new(),
            task_in_use: None,
            started: Instant::now(),
            line: None,
        }
    }

    /// The head of the response is ready.
    pub fn set_status(&mut self, status: u16) {
        self.status = status;
        if let Some(metrics) = &self.metrics {
            metrics.add_wait(self.started.elapsed());
        }
    }

    pub fn set_line(&mut self, line: Line, log: &Log) {
        self.line = Some((line, log.clone()));
    }

    pub fn line_mut(&mut self) -> Option<&mut Line> {
        self.line.as_mut().map(|(line, _)| line)
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        let duration = self.started.elapsed();
        if let Some(metrics) = &self.metrics {
            metrics.end(self.status, duration, self.sent_bytes);
        }
        if let Some((line, log)) = self.line.take() {
            log.write(Entry {
                line,
                status: self.status,
                sent_bytes: self.sent_bytes,
                duration,
                at: OffsetDateTime::now_utc(),
            });
        }
    }
}

struct Entry {
    line: Line,
    status: u16,
    sent_bytes: u64,
    duration: Duration,
    at: OffsetDateTime,
}

/// Writes lines to a file that a daemon has opened, on a thread of its own.
#[derive(Clone, Debug)]
pub(crate) struct Log(SyncSender<Message>);

#[derive(Debug)]
enum Message {
    File(std::fs::File),
    Line(Box<Entry>),
}

impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text())
    }
}

impl Log {
    pub fn start() -> std::io::Result<Self> {
        let (sender, message) = sync_channel(MAX_QUEUED_LINES);
        std::thread::Builder::new()
            .name("access log".to_owned())
            .spawn(move || write_all(&message))?;
        Ok(Self(sender))
    }

    /// Lines go there from now on.
    pub fn write_to(&self, file: std::fs::File) {
        // The thread ends with the process only.
        let _ = self.0.send(Message::File(file));
    }

    fn write(&self, entry: Entry) {
        if let Err(TrySendError::Full(_)) = self.0.try_send(Message::Line(Box::new(entry))) {
            tracing::debug!("dropped an access log line because the disk is too slow");
        }
    }
}

fn write_all(all: &Receiver<Message>) {
    let mut out = None;
    while let Ok(message) = all.recv() {
        let mut next = Some(message);
        while let Some(message) = next {
            match message {
                Message::File(file) => {
                    // The one before has all of its lines.
                    drop(out.replace(std::io::BufWriter::new(file)));
                }
                Message::Line(entry) => {
                    if let Some(out) = &mut out {
                        // A log that cannot be written to is no reason to stop serving.
                        let _ = writeln!(out, "{}", entry.text());
                    }
                }
            }
            next = all.try_recv().ok();
        }
        if let Some(out) = &mut out {
            let _ = out.flush();
        }
    }
}

const CLF: &[BorrowedFormatItem<'_>] =
    format_description!("[day]/[month repr:short]/[year]:[hour]:[minute]:[second] +0000");
const RFC3339: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z");

impl Entry {
    fn text(&self) -> String {
        match self.line.format {
            LogFormat::Combined => self.combined(),
            LogFormat::Json => self.json(),
        }
    }

    fn combined(&self) -> String {
        let line = &self.line;
        let at = self.at.format(CLF).unwrap_or_default();
        let or_dash = |text: &str| match text {
            "" => "-".to_owned(),
            text => escape(text),
        };
        format!(
            "{} - {} [{at}] \"{}\" {} {} \"{}\" \"{}\"",
            line.client,
            or_dash(line.user.as_deref().unwrap_or_default()),
            escape(&line.request),
            self.status,
            self.sent_bytes,
            or_dash(&line.referrer),
            or_dash(&line.agent),
        )
    }

    fn json(&self) -> String {
        let line = &self.line;
        serde_json::json!({
            "time": self.at.format(RFC3339).unwrap_or_default(),
            "client": line.client,
            "user": line.user,
            "host": line.host,
            "request": line.request,
            "status": self.status,
            "bytes": self.sent_bytes,
            "duration_ms": u64::try_from(self.duration.as_millis()).unwrap_or(u64::MAX),
            "referrer": line.referrer,
            "agent": line.agent,
            "route": line.route,
            "service": line.service,
            "task": line.task,
            "error": line.error,
        })
        .to_string()
    }
}

/// Escapes a client's text, so that it stays within its quotes and its line.
fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for char in text.chars() {
        match char {
            '"' | '\\' => out.extend(['\\', char]),
            char if char.is_control() => {
                let _ = write!(out, "\\x{:02X}", u32::from(char));
            }
            char => out.push(char),
        }
    }
    out
}

/// A header as text, with whatever bytes are in it.
pub(crate) fn header_text(headers: &HeaderMap, name: header::HeaderName) -> String {
    let value = headers.get(name).map(http::HeaderValue::as_bytes);
    String::from_utf8_lossy(value.unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(format: LogFormat) -> Entry {
        Entry {
            line: Line {
                format,
                client: "192.0.2.7".parse().unwrap(),
                user: None,
                host: "a.example".to_owned(),
                request: "GET /\"x HTTP/1.1".to_owned(),
                referrer: String::new(),
                agent: "curl\n\u{1b}[1m".to_owned(),
                route: "web".to_owned(),
                service: "web".to_owned(),
                task: "10.0.0.4:80".to_owned(),
                error: None,
            },
            status: 200,
            sent_bytes: 12,
            duration: Duration::from_millis(3),
            at: OffsetDateTime::UNIX_EPOCH,
        }
    }

    #[test]
    fn a_line_is_what_log_readers_expect_whatever_a_client_sends() {
        assert_eq!(
            entry(LogFormat::Combined).text(),
            r#"192.0.2.7 - - [01/Jan/1970:00:00:00 +0000] "GET /\"x HTTP/1.1" 200 12 "-" "curl\x0A\x1B[1m""#
        );
        let json: serde_json::Value = serde_json::from_str(&entry(LogFormat::Json).text()).unwrap();
        assert_eq!(json["agent"], "curl\n\u{1b}[1m");
        assert_eq!(json["duration_ms"], 3);
    }
}
