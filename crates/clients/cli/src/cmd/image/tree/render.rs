//! Draws the lines of a tree in columns, for a screen of some width.

use std::fmt::Write as _;

use super::TreeLine;
use crate::output::bytes_decimal_to;

/// The columns behind the name: heading, width, and whether it is aligned to the right.
const COLUMNS: [(&str, usize, bool); 4] = [
    ("ID", 12, false),
    ("DISK USAGE", 10, true),
    ("CONTENT SIZE", 12, true),
    ("EXTRA", 5, false),
];

const COLUMN_GAP: usize = 3;

/// A column that would leave less than this for names is not shown.
const MIN_NAME_WIDTH: usize = 12;

pub(super) fn render(groups: &[Vec<TreeLine>], width: usize, is_terminal: bool) -> String {
    let mut room = width;
    let mut columns = 0;
    for (_, width, _) in COLUMNS {
        if room < width + COLUMN_GAP + MIN_NAME_WIDTH {
            break;
        }
        room -= width + COLUMN_GAP;
        columns += 1;
    }
    let names = groups.iter().flatten().flat_map(|line| &line.names);
    let widest = names.map(String::len).max().unwrap_or(0).max("IMAGE".len());
    let pen = TreeLayout {
        room: room.min(widest),
        columns,
        is_terminal,
    };
    let mut out = pen.legend(width);
    for lines in groups {
        for (number, line) in lines.iter().enumerate() {
            pen.line(line, number == 0, &mut out);
        }
        // Images without platforms below them need no empty lines between them.
        if groups.iter().any(|lines| lines.len() > 1) {
            out.push('\n');
        }
    }
    out
}

struct TreeLayout {
    room: usize,
    columns: usize,
    is_terminal: bool,
}

impl TreeLayout {
    fn styled(&self, style: &str, text: &str) -> String {
        match self.is_terminal {
            true => format!("{style}{text}\x1b[0m"),
            false => text.to_owned(),
        }
    }

    fn legend(&self, width: usize) -> String {
        const WARNING: &str = "WARNING: This is an experimental feature. The output may change and shouldn't be depended on.";
        let mut out = format!("{}\n", self.styled("\x1b[93m", WARNING));
        let _ = match self.is_terminal {
            true => writeln!(
                out,
                "{}\x1b[1m\x1b[106m\x1b[30mi\x1b[0m\x1b[0m \x1b[96mInfo → \x1b[0m\x1b[0m {} In Use \n",
                " ".repeat(width.saturating_sub(21)),
                IN_USE_MARK,
            ),
            false => writeln!(
                out,
                "{}Info ->  U In Use \n",
                " ".repeat(width.saturating_sub(18))
            ),
        };
        // The headings are bold on pipes too, as with Docker.
        let bold = |text: &str| format!("\x1b[39m\x1b[1m{text}\x1b[0m");
        let _ = write!(out, "{}{}", bold("IMAGE"), padding(self.room, "IMAGE"));
        for (number, (head, width, _)) in COLUMNS.iter().take(self.columns).enumerate() {
            let pad = match number + 1 == self.columns {
                true => String::new(),
                false => padding(*width, head),
            };
            let _ = write!(out, "{}{}{pad}", " ".repeat(COLUMN_GAP), bold(head));
        }
        out.push('\n');
        out
    }

    fn line(&self, line: &TreeLine, is_image: bool, out: &mut String) {
        let dim = if line.is_dim {
            "\x1b[39m\x1b[2m"
        } else {
            "\x1b[39m"
        };
        let style = match is_image && !line.is_dim {
            true => "\x1b[34m\x1b[1m",
            false => dim,
        };
        let count = line.names.len();
        for (number, name) in line.names.iter().enumerate() {
            let name = shortened(name, self.room);
            out.push_str(&self.styled(style, &name));
            match number + 1 == count {
                true => out.push_str(&padding(self.room, &name)),
                false => out.push('\n'),
            }
        }
        let style = if is_image { "\x1b[39m" } else { dim };
        let cells = [
            line.id.clone(),
            bytes_decimal_to(line.size, 3),
            bytes_decimal_to(line.content, 3),
        ];
        for ((_, width, is_right), cell) in COLUMNS.iter().zip(&cells).take(self.columns) {
            out.push_str(&" ".repeat(COLUMN_GAP));
            let (pad, cell) = (padding(*width, cell), self.styled(style, cell));
            out.push_str(&match is_right {
                true => pad + &cell,
                false => cell + &pad,
            });
        }
        if self.columns == COLUMNS.len() {
            out.push_str(&" ".repeat(COLUMN_GAP));
            out.push_str(match (line.is_used, self.is_terminal) {
                (false, _) => "     ",
                (true, false) => "U    ",
                (true, true) => IN_USE_CELL,
            });
        }
        out.push('\n');
    }
}

const IN_USE_MARK: &str = "\x1b[38;5;0m\x1b[48;5;14m U \x1b[0m";

const IN_USE_CELL: &str = "\x1b[38;5;0m\x1b[48;5;14m U \x1b[0m  ";

fn padding(width: usize, text: &str) -> String {
    " ".repeat(width.saturating_sub(text.chars().count()))
}

fn shortened(name: &str, room: usize) -> String {
    match name.chars().count() > room {
        true => name
            .chars()
            .take(room.saturating_sub(1))
            .chain(['…'])
            .collect(),
        false => name.to_owned(),
    }
}
