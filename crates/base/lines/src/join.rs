//! Joins the entries of a log that are parts of one line.

use std::collections::BTreeMap;

/// A longer line is stored as several entries, as by Docker.
pub const MAX_ENTRY_BYTES: usize = 16 << 10;
/// Output without line feeds counts as lines of about this length, which bounds the memory of its readers.
pub const MAX_LINE_BYTES: usize = 512 << 10;
/// An entry is cut between characters, so it may lack the first bytes of one.
const MIN_PART_BYTES: usize = MAX_ENTRY_BYTES - 3;

/// The unfinished lines of a log. `Writer` tells apart the streams and tasks whose entries are mixed in it, and `Head` is
/// what an entry has besides its text.
#[derive(Debug)]
pub struct Joiner<Writer, Head> {
    unfinished: BTreeMap<Writer, (Head, Vec<u8>)>,
}

impl<Writer, Head> Default for Joiner<Writer, Head> {
    fn default() -> Self {
        Self {
            unfinished: BTreeMap::new(),
        }
    }
}

impl<Writer: Ord, Head> Joiner<Writer, Head> {
    /// Returns the line that this entry completes, with the head of this entry.
    pub fn push(&mut self, writer: Writer, head: Head, text: &[u8]) -> Option<(Head, Vec<u8>)> {
        let earlier = self.unfinished.remove(&writer);
        let mut line = earlier.map(|(_, line)| line).unwrap_or_default();
        line.extend_from_slice(text);
        if is_continued(text) && line.len() < MAX_LINE_BYTES {
            self.unfinished.insert(writer, (head, line));
            return None;
        }
        Some((head, line))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.unfinished.is_empty()
    }

    /// Takes the unfinished lines, at the end of the log.
    pub fn finish(&mut self) -> Vec<(Head, Vec<u8>)> {
        std::mem::take(&mut self.unfinished).into_values().collect()
    }
}

/// Whether the next entry of its stream belongs to the same line. A short entry without a line feed is the last output
/// of a program, and nothing would complete it.
#[must_use]
pub fn is_continued(entry: &[u8]) -> bool {
    entry.len() >= MIN_PART_BYTES && !entry.ends_with(b"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_line_are_joined_across_the_entries_of_other_writers() {
        let part = vec![b'x'; MAX_ENTRY_BYTES];
        let mut joiner = Joiner::default();
        assert_eq!(joiner.push("out", 1, &part), None);
        assert_eq!(joiner.push("err", 2, b"a\n"), Some((2, b"a\n".to_vec())));
        let whole = [&part[..], b"end\n"].concat();
        assert_eq!(joiner.push("out", 3, b"end\n"), Some((3, whole)));
        assert!(joiner.is_empty());
    }

    #[test]
    fn last_words_without_a_line_feed_are_a_line_at_once() {
        let line = Joiner::default().push((), (), b"killed");
        assert_eq!(line, Some(((), b"killed".to_vec())));
    }

    #[test]
    fn output_without_line_feeds_is_cut_at_the_limit_and_none_is_lost() {
        let part = vec![b'x'; MAX_ENTRY_BYTES];
        let mut joiner = Joiner::default();
        let mut lines = Vec::from_iter((0..33).filter_map(|_| joiner.push((), (), &part)));
        lines.extend(joiner.finish());
        let lengths = Vec::from_iter(lines.iter().map(|((), line)| line.len()));
        assert_eq!(lengths, [MAX_LINE_BYTES, MAX_ENTRY_BYTES]);
    }
}
