//! Logical lines: comments left out, continued ones joined, each with its here-documents.

use crate::here_documents::{self, HereDocument};
use crate::line_range::LineRange;
use crate::parse_error::ParseError;

/// One instruction as it was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Line {
    pub text: String,
    pub lines: LineRange,
    pub documents: Vec<HereDocument>,
    /// The first empty line within it, of which BuildKit warns.
    pub empty: Option<u32>,
    /// Comments above it, each with its line.
    pub comments: Vec<(u32, String)>,
}

impl Line {
    /// The instruction's keyword and arguments.
    pub fn split(&self) -> (&str, &str) {
        let text = self.text.trim();
        let (word, arguments) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        (word, arguments.trim())
    }
}

/// Every instruction as it was written, but on one line and without its here-documents.
///
/// # Errors
/// An unterminated here-document.
pub fn written_lines(text: &str, escape: char) -> Result<Vec<String>, ParseError> {
    let lines = read(text, escape)?.into_iter();
    Ok(lines.map(|line| line.text.trim().to_owned()).collect())
}

pub(crate) fn read(text: &str, escape: char) -> Result<Vec<Line>, ParseError> {
    let mut lines = Vec::new();
    let mut comments = Vec::new();
    let mut numbered = (1u32..).zip(text.split_inclusive('\n'));
    while let Some((first, begin)) = numbered.next() {
        if let Some(comment) = begin.trim().strip_prefix('#') {
            comments.push((first, comment.trim().to_owned()));
        }
        if is_blank_or_comment(begin) {
            continue;
        }
        let (part, mut is_continued) = continued(begin.trim_start(), escape);
        let mut line = Line {
            text: part.to_owned(),
            lines: LineRange::at(first),
            documents: Vec::new(),
            empty: None,
            comments: std::mem::take(&mut comments),
        };
        while is_continued && let Some((number, next)) = numbered.next() {
            if next.trim_start().starts_with('#') {
                continue;
            }
            if next.trim().is_empty() {
                line.empty.get_or_insert(number);
                continue;
            }
            let (part, has_more) = continued(next, escape);
            line.text += part;
            (line.lines.last, is_continued) = (number, has_more);
        }
        for mut document in here_documents::documents_of(&line.text, escape) {
            let mut is_whole = false;
            for (number, content) in numbered.by_ref() {
                line.lines.last = number;
                if document.push_line(content) {
                    is_whole = true;
                    break;
                }
            }
            if !is_whole {
                return Err(ParseError::new(
                    LineRange::at(first),
                    "unterminated heredoc",
                ));
            }
            line.documents.push(document);
        }
        if !line.text.trim().is_empty() {
            lines.push(line);
        }
    }
    Ok(lines)
}

fn is_blank_or_comment(line: &str) -> bool {
    let line = line.trim();
    line.is_empty() || line.starts_with('#')
}

/// The line without its continuation character, and whether it had one.
fn continued(line: &str, escape: char) -> (&str, bool) {
    let line = line.trim_end_matches(['\n', '\r']);
    let cut = line.trim_end_matches([' ', '\t']);
    match cut.strip_suffix(escape) {
        // A doubled escape character is not a continuation.
        Some(joined) if !joined.ends_with(escape) => (joined, true),
        _ => (line, false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<String> {
        let lines = read(text, '\\').unwrap();
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn continued_lines_are_joined_without_their_comments() {
        let text = "# c\r\nFROM a\r\n\r\nRUN b \\\r\n  # c\r\n  && d \\\r\n\r\n  && e\r\nUSER f";
        assert_eq!(texts(text), ["FROM a", "RUN b   && d   && e", "USER f"]);
        let lines = read(text, '\\').unwrap();
        assert_eq!((lines[1].lines.first, lines[1].lines.last), (4, 8));
        assert_eq!(lines[1].empty, Some(7));
    }

    #[test]
    fn an_end_that_is_escaped_or_missing_ends_the_line() {
        assert_eq!(texts("RUN a \\\\\nRUN b \\"), ["RUN a \\\\", "RUN b "]);
    }

    #[test]
    fn here_documents_belong_to_their_line() {
        let text = "RUN <<A cat <<-\"B\"\n1\nA\n\t2\n\tB\nUSER x";
        let lines = read(text, '\\').unwrap();
        let documents = &lines[0].documents;
        assert_eq!(documents[0].text, "1\n");
        assert_eq!(documents[1].text, "\t2\n");
        assert!(documents[0].expands && !documents[1].expands);
        assert_eq!(lines[1].text, "USER x");
        let open = read("COPY <<E /a\nx", '\\').unwrap_err();
        assert_eq!(
            open.to_string(),
            "dockerfile parse error on line 1: unterminated heredoc"
        );
    }
}
