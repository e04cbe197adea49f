//! The text that a line of output shows. The dashboard's `visibleText` follows the same rules, and `cases.json` tests both.

use std::borrow::Cow;

use vte::{Params, Parser, Perform};

const BACKSPACE: u8 = 8;

/// The line that a terminal is drawing.
#[derive(Default)]
struct Line {
    text: String,
    /// The cursor has returned to the first column, so the next character begins the line again.
    has_returned: bool,
}

impl Perform for Line {
    fn print(&mut self, character: char) {
        if character.is_control() && character != '\t' {
            return;
        }
        if std::mem::take(&mut self.has_returned) {
            self.text.clear();
        }
        self.text.push(character);
    }

    fn execute(&mut self, control: u8) {
        match control {
            b'\t' => self.print('\t'),
            b'\r' => self.has_returned = true,
            BACKSPACE if !self.has_returned => {
                self.text.pop();
            }
            _ => {}
        }
    }

    fn csi_dispatch(&mut self, params: &Params, _: &[u8], _: bool, action: char) {
        let first = params.iter().flatten().next().copied().unwrap_or(0);
        match action {
            // Moves to a column.
            'G' if first <= 1 => self.has_returned = true,
            // Moves to the right, which separates words.
            'C' | 'G' => self.print(' '),
            // Erases the line, or what is right of the cursor.
            'K' if first > 0 || self.has_returned => self.text.clear(),
            _ => {}
        }
    }
}

/// The text of one line, without its ending, escape sequences and control characters other than tabs. Of a line that was
/// drawn several times, as progress bars are, it is the last state.
#[must_use]
pub fn visible(line: &[u8]) -> Cow<'_, str> {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    let text = String::from_utf8_lossy(line);
    if !text.contains(char::is_control) {
        return text;
    }
    // Each line has a new parser, so a sequence that never ends hides no later line.
    let mut drawn = Line::default();
    Parser::new().advance(&mut drawn, text.as_bytes());
    Cow::Owned(drawn.text)
}

/// [`visible`] for each line of `output`. The line feeds stay.
#[must_use]
pub fn visible_lines(output: &[u8]) -> String {
    let lines = output.split(|byte| *byte == b'\n').map(visible);
    Vec::from_iter(lines).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_the_text_that_a_terminal_shows() {
        let cases: Vec<(String, String)> =
            serde_json::from_str(include_str!("cases.json")).unwrap();
        for (line, shown) in cases {
            assert_eq!(visible(line.as_bytes()), shown, "{line:?}");
        }
    }

    #[test]
    fn a_sequence_that_never_ends_hides_only_its_line() {
        assert_eq!(visible_lines(b"a\x1b]0;b\r\ncaf\xe9\n"), "a\ncaf\u{fffd}\n");
    }
}
