//! Writes the log to standard error. The journal receives the level of each line, and has times of its own.
//! Repeated lines are limited here, for all of the daemon.

use std::io;
use std::sync::LazyLock;
use std::time::Instant;

use parking_lot::Mutex;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use super::repeats::{Repeats, Verdict};

static REPEATS: LazyLock<Mutex<Repeats>> = LazyLock::new(Mutex::default);

#[derive(Debug, Clone, Copy)]
pub struct Output {
    is_journal: bool,
    is_json: bool,
}

impl Output {
    pub fn new(is_json: bool) -> Self {
        Self {
            is_journal: is_journal(),
            is_json,
        }
    }
}

/// Whether standard error is systemd's journal.
fn is_journal() -> bool {
    let Ok(stream) = std::env::var("JOURNAL_STREAM") else {
        return false;
    };
    rustix::fs::fstat(rustix::stdio::stderr())
        .is_ok_and(|stat| stream == format!("{}:{}", stat.st_dev, stat.st_ino))
}

impl<'a> MakeWriter<'a> for Output {
    type Writer = LineWriter;

    fn make_writer(&'a self) -> LineWriter {
        LineWriter {
            output: *self,
            priority: 6,
            is_limited: false,
        }
    }

    fn make_writer_for(&'a self, line: &Metadata<'_>) -> LineWriter {
        // As syslog counts.
        let priority = match *line.level() {
            Level::ERROR => 3,
            Level::WARN => 4,
            Level::INFO => 6,
            Level::DEBUG | Level::TRACE => 7,
        };
        LineWriter {
            output: *self,
            priority,
            // Whoever asks for debug lines wants them all, and the actions of users are an audit log.
            is_limited: *line.level() <= Level::INFO && line.fields().field("user").is_none(),
        }
    }
}

/// Writes one line; the formatter writes a line at a time.
pub struct LineWriter {
    output: Output,
    priority: u8,
    is_limited: bool,
}

impl LineWriter {
    /// A line with one more field at its end.
    fn with_field(&self, line: &[u8], name: &str, value: impl std::fmt::Display) -> Vec<u8> {
        let line = line.trim_ascii_end();
        match line.strip_suffix(b"}").filter(|_| self.output.is_json) {
            Some(open) => [open, format!(",\"{name}\":{value}}}\n").as_bytes()].concat(),
            None => [line, format!(" {name}={value}\n").as_bytes()].concat(),
        }
    }

    /// A line as the journal wants it.
    fn for_journal(&self, line: &[u8]) -> Vec<u8> {
        let mut out = format!("<{}>", self.priority).into_bytes();
        // The first word of a text is the time.
        let time = line.iter().position(|byte| *byte == b' ');
        let text = time.filter(|_| !self.output.is_json).unwrap_or(0);
        out.extend_from_slice(line[text..].trim_ascii_start());
        out
    }
}

impl io::Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let verdict = match self.is_limited {
            true => REPEATS.lock().count(bytes, Instant::now()),
            false => Verdict::Write,
        };
        let line = match verdict {
            Verdict::Drop => return Ok(bytes.len()),
            Verdict::Write => bytes,
            Verdict::WriteLast => &self.with_field(bytes, "rate_limited", true),
            Verdict::WriteAfter(dropped) => &self.with_field(bytes, "suppressed", dropped),
        };
        match self.output.is_journal {
            true => io::stderr().write_all(&self.for_journal(line))?,
            false => io::stderr().write_all(line)?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writer(is_json: bool) -> LineWriter {
        LineWriter {
            output: Output {
                is_journal: true,
                is_json,
            },
            priority: 4,
            is_limited: true,
        }
    }

    #[test]
    fn the_count_of_dropped_lines_is_a_field_in_both_formats() {
        let counted = |is_json, line| writer(is_json).with_field(line, "suppressed", 7);
        assert_eq!(counted(false, b"WARN a={}\n"), b"WARN a={} suppressed=7\n");
        assert_eq!(
            counted(true, b"{\"a\":{}}\n"),
            b"{\"a\":{},\"suppressed\":7}\n"
        );
    }

    #[test]
    fn the_journal_receives_the_level_but_no_time() {
        let line = b"2026-01-01T00:00:00Z  WARN skep: it rains\n";
        assert_eq!(writer(false).for_journal(line), b"<4>WARN skep: it rains\n");
        let line = br#"{"level": "WARN"}"#;
        assert_eq!(writer(true).for_journal(line), br#"<4>{"level": "WARN"}"#);
    }
}
