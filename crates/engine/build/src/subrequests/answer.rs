//! Answers: a JSON document for programs, and a text for clients that do not know its form.

use std::collections::BTreeMap;

use serde::Serialize;
use skep_dockerfile::LineRange;

/// The metadata of the result that clients get.
pub(crate) type Answer = BTreeMap<String, Vec<u8>>;

/// An answer in both forms.
pub(super) fn documents(document: &impl Serialize, text: &str) -> Answer {
    // These documents have names for keys and nothing that could fail.
    let json = serde_json::to_vec_pretty(document).unwrap_or_default();
    let parts = [
        ("result.json", json),
        ("result.txt", text.as_bytes().to_vec()),
        ("version", b"1.0.0".to_vec()),
    ];
    parts.map(|(name, value)| (name.to_owned(), value)).into()
}

/// Lines of a file.
#[derive(Debug, Serialize)]
pub(super) struct Location {
    ranges: [Range; 1],
}

#[derive(Debug, Serialize)]
struct Range {
    start: Position,
    end: Position,
}

#[derive(Debug, Serialize)]
struct Position {
    line: u32,
}

impl Location {
    pub fn new(lines: LineRange) -> Self {
        let ranges = [Range {
            start: Position { line: lines.first },
            end: Position { line: lines.last },
        }];
        Self { ranges }
    }
}

/// Columns under their titles.
pub(super) fn table(titles: &[&str], rows: &[Vec<String>]) -> String {
    let titles: Vec<String> = titles.iter().map(|title| (*title).to_owned()).collect();
    let all = || std::iter::once(&titles).chain(rows);
    let width = |column: usize| all().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..titles.len()).filter_map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths);
        let cells: Vec<String> = cells
            .map(|(cell, width)| format!("{cell:width$}"))
            .collect();
        cells.join("   ").trim_end().to_owned() + "\n"
    };
    all().map(line).collect()
}
