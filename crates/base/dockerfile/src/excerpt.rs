//! Lines of a file as BuildKit's clients show them beside an error.

use std::fmt::Write as _;

use crate::line_range::LineRange;

/// How many lines are shown around the marked ones.
const LINES_AROUND: usize = 4;

/// The lines of `range`, marked, with context.
#[must_use]
pub fn excerpt(file: &str, text: &str, range: LineRange) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let number = |line: u32| {
        let line = usize::try_from(line).unwrap_or(usize::MAX);
        line.clamp(1, lines.len().max(1))
    };
    let (first, last) = (number(range.first), number(range.last.max(range.first)));
    let (mut from, mut to) = (first, last);
    let mut added = 0;
    while added < LINES_AROUND && (from > 1 || to < lines.len()) {
        if from > 1 {
            (from, added) = (from - 1, added + 1);
        }
        if to < lines.len() {
            (to, added) = (to + 1, added + 1);
        }
    }
    let rule = "--------------------";
    let mut shown = format!("{file}:{first}\n{rule}\n");
    for (at, line) in (1..).zip(&lines).take(to).skip(from - 1) {
        let mark = match (first..=last).contains(&at) {
            true => ">>>",
            false => "   ",
        };
        let _ = writeln!(shown, " {at:3} | {mark} {line}");
    }
    shown + rule + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_that_are_meant_are_marked() {
        let text = "FROM a\n\nRUN b\nRUN c\nRUN d\nRUN e\n";
        let expect = "Dockerfile:3\n--------------------\n   1 |     FROM a\n   2 |     \n   \
                      3 | >>> RUN b\n   4 |     RUN c\n   5 |     RUN d\n--------------------\n";
        assert_eq!(excerpt("Dockerfile", text, LineRange::at(3)), expect);
        let expect = "D:1\n--------------------\n   1 | >>> x\n--------------------\n";
        assert_eq!(excerpt("D", "x", LineRange::at(9)), expect);
    }
}
