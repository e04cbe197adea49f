//! Draws the steps of a build over their last state.

use std::collections::HashMap;
use std::io::Write as _;
use std::time::{Duration, Instant, SystemTime};

use super::Step;

/// How many lines of output are shown below a running step.
const OUTPUT_LINES: usize = 6;
/// For terminals that do not tell theirs.
const DEFAULT_SIZE: (usize, usize) = (80, 24);

#[derive(Debug, Default)]
pub(super) struct TerminalProgress {
    drawn_lines: usize,
    drawn_at: Option<Instant>,
}

impl TerminalProgress {
    pub fn is_old(&self, age: Duration) -> bool {
        self.drawn_at.is_none_or(|at| at.elapsed() > age)
    }

    /// The last state has all steps, also those that the terminal has no room for.
    pub fn draw(&mut self, steps: &HashMap<String, Step>, is_last: bool) {
        let (columns, rows) = terminal_size();
        let lines = step_lines(steps, columns, SystemTime::now());
        let hidden = match is_last {
            true => 0,
            false => lines.len().saturating_sub(rows.saturating_sub(2)),
        };
        let mut text = String::new();
        if self.drawn_lines > 0 {
            text += &format!("\x1b[{}A", self.drawn_lines);
        }
        // The first line has the total, and always stays.
        let head = lines.first().into_iter();
        let shown: Vec<&String> = head.chain(lines.iter().skip(1 + hidden)).collect();
        for line in &shown {
            text += &format!("\r\x1b[2K{line}\n");
        }
        text += "\x1b[J";
        self.drawn_lines = shown.len();
        self.drawn_at = Some(Instant::now());
        // Errors are ignored: the terminal may be gone.
        let _ = std::io::stderr().write_all(text.as_bytes());
    }
}

fn terminal_size() -> (usize, usize) {
    match rustix::termios::tcgetwinsize(std::io::stderr()) {
        Ok(size) if size.ws_col > 0 && size.ws_row > 0 => (size.ws_col.into(), size.ws_row.into()),
        _ => DEFAULT_SIZE,
    }
}

fn step_lines(steps: &HashMap<String, Step>, columns: usize, now: SystemTime) -> Vec<String> {
    let mut steps: Vec<&Step> = steps.values().collect();
    steps.sort_by_key(|step| step.number);
    let is_over = |step: &&&Step| step.vertex.completed.is_some();
    let over = steps.iter().filter(is_over).count();
    let seconds = steps
        .iter()
        .map(|step| step.seconds(now))
        .fold(0.0, f64::max);
    let mut lines = vec![format!(
        "[+] Building {seconds:.1}s ({over}/{})",
        steps.len()
    )];
    for step in steps {
        let vertex = &step.vertex;
        if vertex.started.is_none() && vertex.completed.is_none() {
            continue;
        }
        let (colour, mark) = match (vertex.completed.is_some(), vertex.error.is_empty()) {
            (_, false) => ("\x1b[31m", "ERROR "),
            (true, true) if vertex.cached => ("\x1b[34m", "CACHED "),
            (true, true) => ("\x1b[34m", ""),
            (false, true) => ("", ""),
        };
        let time = format!("{:.1}s", step.seconds(now));
        let room = columns.saturating_sub(time.len() + 5);
        let name = fit(&format!("{mark}{}", vertex.name), room);
        lines.push(format!("{colour} => {name:<room$} {time}\x1b[0m"));
        if vertex.completed.is_none() {
            let from = step.output.len().saturating_sub(OUTPUT_LINES);
            let room = columns.saturating_sub(8);
            let output = step.output[from..].iter();
            lines.extend(output.map(|line| format!(" => => # {}", fit(line, room))));
        }
    }
    lines
}

/// Cuts a text, and removes characters that move the cursor.
fn fit(text: &str, columns: usize) -> String {
    let plain = text.chars().filter(|character| !character.is_control());
    plain.take(columns).collect()
}

#[cfg(test)]
mod tests {
    use skep_buildkit::control::Vertex;

    use super::*;

    #[test]
    fn a_picture_fits_its_terminal() {
        let now = SystemTime::now();
        let step = Step {
            number: 1,
            vertex: Vertex {
                name: format!("[1/2] RUN {}", "x".repeat(200)),
                started: Some(now.into()),
                ..Vertex::default()
            },
            output: vec!["a\x1b[2Jb".to_owned()],
            ..Step::default()
        };
        let lines = step_lines(&[("a".to_owned(), step)].into(), 40, now);
        assert_eq!(lines[0], "[+] Building 0.0s (0/1)");
        assert!(
            lines[1].chars().count() <= 40 + "\x1b[0m".len(),
            "{}",
            lines[1]
        );
        assert_eq!(lines[2], " => => # a[2Jb");
    }
}
