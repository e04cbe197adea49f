//! Writes the log to standard error. The journal receives the level of each line, and has times of its own.

use std::io;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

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
        }
    }
}

/// Writes one line; the formatter writes a line at a time.
pub struct LineWriter {
    output: Output,
    priority: u8,
}

impl LineWriter {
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
        match self.output.is_journal {
            true => io::stderr().write_all(&self.for_journal(bytes))?,
            false => io::stderr().write_all(bytes)?,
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

    #[test]
    fn the_journal_receives_the_level_but_no_time() {
        let writer = |is_json| LineWriter {
            output: Output {
                is_journal: true,
                is_json,
            },
            priority: 4,
        };
        let line = b"2026-01-01T00:00:00Z  WARN skep: it rains\n";
        assert_eq!(writer(false).for_journal(line), b"<4>WARN skep: it rains\n");
        let line = br#"{"level": "WARN"}"#;
        assert_eq!(writer(true).for_journal(line), br#"<4>{"level": "WARN"}"#);
    }
}
