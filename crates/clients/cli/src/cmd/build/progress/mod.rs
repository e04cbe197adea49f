//! Shows the progress of a build: lines that stay (`plain`), lines that are redrawn (`tty`), or nothing.

mod plain;
mod terminal;

use std::collections::HashMap;
use std::io::IsTerminal as _;
use std::time::{Duration, SystemTime};

use skep_buildkit::control::{StatusResponse, Vertex};

use self::plain::PlainProgress;
use self::terminal::TerminalProgress;
use crate::caller::env;
use crate::error::CliError;

/// How often a terminal is redrawn without news, so that its seconds go on.
const REFRESH_PERIOD: Duration = Duration::from_millis(150);
/// How many lines of a failed step's output are shown.
const LAST_LINES: usize = 20;

/// `--progress`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Display {
    PlainProgress,
    TerminalProgress,
    Quiet,
}

impl Display {
    pub fn from_flag(flag: &str, is_quiet: bool) -> Result<Self, CliError> {
        let named = env("BUILDKIT_PROGRESS").filter(|_| flag == "auto");
        Ok(match named.as_deref().unwrap_or(flag) {
            _ if is_quiet => Self::Quiet,
            "auto" if std::io::stderr().is_terminal() => Self::TerminalProgress,
            "auto" | "plain" => Self::PlainProgress,
            "tty" if std::io::stderr().is_terminal() => Self::TerminalProgress,
            "tty" => return Err(CliError::new("failed to get console: not a terminal")),
            "quiet" | "none" => Self::Quiet,
            other => return Err(CliError::new(format!("invalid progress mode {other:?}"))),
        })
    }
}

#[derive(Debug, Default)]
struct Step {
    number: usize,
    vertex: Vertex,
    /// The last [`LAST_LINES`] lines.
    output: Vec<String>,
    partial_line: String,
}

impl Step {
    /// How long it took, or has taken until `now`.
    fn seconds(&self, now: SystemTime) -> f64 {
        let time = |stamp: Option<_>| stamp.and_then(|stamp| SystemTime::try_from(stamp).ok());
        let begun = time(self.vertex.started);
        let ended = time(self.vertex.completed).unwrap_or(now);
        let length = begun.and_then(|begun| ended.duration_since(begun).ok());
        length.unwrap_or_default().as_secs_f64()
    }

    /// Returns the lines that are complete.
    fn add_output(&mut self, bytes: &[u8]) -> Vec<String> {
        self.partial_line.push_str(&String::from_utf8_lossy(bytes));
        let mut lines = Vec::new();
        while let Some(end) = self.partial_line.find('\n') {
            let line: String = self.partial_line.drain(..=end).collect();
            // Of a line that a program has overwritten, only the last state is shown.
            let line = line.trim_end_matches(['\n', '\r']);
            lines.push(line.rsplit('\r').next().unwrap_or_default().to_owned());
        }
        self.output.extend(lines.iter().cloned());
        let surplus = self.output.len().saturating_sub(LAST_LINES);
        self.output.drain(..surplus);
        lines
    }
}

#[derive(Debug)]
pub(super) struct Progress {
    steps: HashMap<String, Step>,
    view: View,
    warnings: Vec<String>,
}

#[derive(Debug)]
enum View {
    PlainProgress(PlainProgress),
    TerminalProgress(TerminalProgress),
    Quiet,
}

impl Progress {
    pub fn new(display: Display) -> Self {
        Self {
            steps: HashMap::new(),
            view: match display {
                Display::PlainProgress => View::PlainProgress(PlainProgress::default()),
                Display::TerminalProgress => View::TerminalProgress(TerminalProgress::default()),
                Display::Quiet => View::Quiet,
            },
            warnings: Vec::new(),
        }
    }

    pub fn update(&mut self, response: StatusResponse) {
        for vertex in response.vertexes {
            let number = self.steps.len() + 1;
            let step = self.steps.entry(vertex.digest.clone()).or_default();
            if step.number == 0 {
                step.number = number;
            }
            step.vertex = vertex;
            if let View::PlainProgress(plain) = &mut self.view {
                plain.step(step);
            }
        }
        for status in response.statuses {
            if let (View::PlainProgress(plain), Some(step)) =
                (&mut self.view, self.steps.get(&status.vertex))
            {
                plain.status(step, &status);
            }
        }
        for log in response.logs {
            if let Some(step) = self.steps.get_mut(&log.vertex) {
                let lines = step.add_output(&log.msg);
                if let View::PlainProgress(plain) = &mut self.view {
                    plain.output(step, &lines);
                }
            }
        }
        for warning in response.warnings {
            let text = String::from_utf8_lossy(&warning.short).into_owned();
            let line = warning.ranges.first().and_then(|range| range.start);
            self.warnings.push(match line {
                Some(start) => format!("{text} (line {})", start.line),
                None => text,
            });
        }
        if let View::TerminalProgress(terminal) = &mut self.view
            && terminal.is_old(REFRESH_PERIOD)
        {
            terminal.draw(&self.steps, false);
        }
    }

    /// Redraws a terminal after a while. Never ends for other displays.
    pub async fn refresh(&mut self) {
        let View::TerminalProgress(terminal) = &mut self.view else {
            return std::future::pending().await;
        };
        tokio::time::sleep(REFRESH_PERIOD).await;
        terminal.draw(&self.steps, false);
    }

    /// Shows warnings, and the output of the step that failed.
    pub fn finish(&mut self, is_failed: bool) {
        if let View::TerminalProgress(terminal) = &mut self.view {
            terminal.draw(&self.steps, true);
        }
        if !matches!(self.view, View::Quiet) {
            for warning in &self.warnings {
                eprintln!("\n - {warning}");
            }
        }
        let failed = self
            .steps
            .values()
            .find(|step| !step.vertex.error.is_empty());
        if let Some(step) = failed.filter(|step| is_failed && !step.output.is_empty()) {
            eprintln!("------\n > {}:", step.vertex.name);
            for line in &step.output {
                eprintln!("{line}");
            }
            eprintln!("------");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_shown_by_whole_lines() {
        let mut step = Step::default();
        assert!(step.add_output(b"half").is_empty());
        assert_eq!(
            step.add_output(b" done\n10%\r20%\r\nrest"),
            ["half done", "20%"]
        );
        let many = "x\n".repeat(50);
        step.add_output(many.as_bytes());
        assert_eq!(step.output.len(), LAST_LINES);
    }
}
