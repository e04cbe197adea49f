//! Reduces a help page to what skep shares with Docker: usage, aliases, commands, flags, choices and defaults.

/// Rows are indented less than this, and their continuation lines at least as much.
const CONTINUATION: &str = "\n        ";

/// The page without its descriptions.
pub fn outline(page: &str) -> String {
    let mut lines = Vec::new();
    for block in page.trim().split("\n\n") {
        let (title, rows) = block.split_once('\n').unwrap_or((block, ""));
        if title.ends_with("Options:") || title.ends_with("Commands:") {
            let is_flag = title.ends_with("Options:");
            let rows = rows.replace(CONTINUATION, "  ");
            lines.push(title.to_owned());
            lines.extend(rows.lines().map(if is_flag { flag } else { command }));
        } else if title.starts_with("Usage:") || title == "Aliases:" || title.starts_with("Run '") {
            lines.push(block.to_owned());
        }
    }
    lines.join("\n") + "\n"
}

fn command(row: &str) -> String {
    format!("  {}", row.split_whitespace().next().unwrap_or_default())
}

fn flag(row: &str) -> String {
    let (head, text) = row.trim().split_once("  ").unwrap_or((row.trim(), ""));
    // One of Docker's lists of choices has a stray `|`.
    let text = text.replace("\"|", "\"");
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    text.split('(')
        .filter_map(|rest| Some(rest.split_once(')')?.0))
        .filter(|note| is_choices(note) || is_default(note))
        .fold(format!("  {head}"), |row, note| row + " (" + note + ")")
}

fn is_choices(note: &str) -> bool {
    note.starts_with('"') && note.contains("\", \"")
}

/// Go's notation for an empty list or map does not count.
fn is_default(note: &str) -> bool {
    note.strip_prefix("default ")
        .is_some_and(|value| !value.contains([' ', '[']))
}
