//! Prints texts as Docker does in YAML: plain if that reads back as the same text, otherwise quoted,
//! and as a block if they have several lines.

use skep_yaml::reads_as_itself;

/// Words that are flags in YAML 1.1.
const FLAGS: [&str; 16] = [
    "y", "Y", "yes", "Yes", "YES", "n", "N", "no", "No", "NO", "on", "On", "ON", "off", "Off",
    "OFF",
];
const MARKS: &str = "#,[]{}&*!|>'\"%@`";

/// Text with several lines becomes a block behind `|`, indented by `indent` spaces.
pub(super) fn text(text: &str, indent: usize) -> String {
    let is_special = text
        .chars()
        .any(|c| !matches!(c, '\n' | '\t') && !is_shown(c));
    let is_block = text.contains('\n');
    let is_cut = match is_block {
        true => text.contains(" \n") || text.ends_with(' '),
        false => text.contains('\t'),
    };
    if is_special || is_cut {
        return double_quoted(text);
    }
    if is_block {
        return block(text, indent);
    }
    if text != "<<" && is_ambiguous(text) {
        return double_quoted(text);
    }
    let first = text.chars().next().unwrap_or(' ');
    let second = text[first.len_utf8()..].chars().next().unwrap_or(' ');
    let is_marked = MARKS.contains(first)
        || matches!(first, '?' | '-' | ':') && second == ' '
        || text.starts_with(' ')
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
        || text == "---"
        || text.starts_with("--- ")
        || text == "..."
        || text.starts_with("... ");
    match is_marked {
        true => format!("'{}'", text.replace('\'', "''")),
        false => text.to_owned(),
    }
}

fn is_shown(c: char) -> bool {
    let is_odd = matches!(
        c,
        '\u{feff}' | '\u{2028}' | '\u{2029}' | '\u{fffe}' | '\u{ffff}'
    );
    !c.is_control() && !is_odd && u32::from(c) <= 0xffff
}

fn double_quoted(text: &str) -> String {
    let mut out = String::from("\"");
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            '\r' => out.push_str("\\r"),
            '\u{7}' => out.push_str("\\a"),
            '\u{8}' => out.push_str("\\b"),
            '\u{b}' => out.push_str("\\v"),
            '\u{c}' => out.push_str("\\f"),
            '\u{1b}' => out.push_str("\\e"),
            '\0' => out.push_str("\\0"),
            c if is_shown(c) => out.push(c),
            c if u32::from(c) <= 0xff => out.push_str(&format!("\\x{:02X}", u32::from(c))),
            c if u32::from(c) <= 0xffff => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push_str(&format!("\\U{:08X}", u32::from(c))),
        }
    }
    out.push('"');
    out
}

/// A block behind `|`, with the marks for leading spaces and trailing line breaks.
fn block(text: &str, indent: usize) -> String {
    let lead = if text.starts_with([' ', '\n']) {
        "2"
    } else {
        ""
    };
    let body = text.trim_end_matches('\n');
    let end = match text.len() - body.len() {
        0 => "-",
        1 => "",
        _ => "+",
    };
    let mut out = format!("|{lead}{end}");
    let space = " ".repeat(indent);
    for line in text.strip_suffix('\n').unwrap_or(text).split('\n') {
        out.push('\n');
        if !line.is_empty() {
            out.push_str(&space);
            out.push_str(line);
        }
    }
    out
}

/// Whether some YAML parser reads the plain text as a number, a flag, a time or null.
fn is_ambiguous(text: &str) -> bool {
    FLAGS.contains(&text) || is_to_base_60(&text.replace('_', "")) || !reads_as_itself(text)
}

/// `1:30` is a number to the base of 60 in YAML 1.1.
fn is_to_base_60(text: &str) -> bool {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (whole, _) = digits.split_once('.').unwrap_or((digits, ""));
    let mut parts = whole.split(':');
    let is_count = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_digit());
    let first = parts.next().is_some_and(is_count);
    let rest: Vec<&str> = parts.collect();
    let is_part =
        |part: &&str| is_count(part) && part.len() <= 2 && part.parse::<u8>().is_ok_and(|n| n < 60);
    first && !rest.is_empty() && rest.iter().all(is_part)
}

#[cfg(test)]
mod tests {
    use super::text;

    #[test]
    fn a_text_is_plain_where_it_reads_as_itself() {
        for plain in [
            "a",
            "=",
            "::1",
            "1.2.3.4",
            "a:b",
            "-c",
            "a#b",
            "\\",
            "é",
            "it's",
            "x:1",
            "yEs",
            "a=b",
            "1.2.3",
            "<<",
            "2020-01-01 00:00:00 +0000 UTC",
        ] {
            assert_eq!(text(plain, 0), plain);
        }
        for quoted in ["a: b", "a #b", "- a", "*x", " a", "a ", "!x", "@a", "a:"] {
            assert_eq!(text(quoted, 0), format!("'{quoted}'"));
        }
        for quoted in [
            "true",
            "y",
            "No",
            "1",
            "1e3",
            "0x1f",
            "1:30",
            "1_0",
            ".5",
            "+1",
            "2020-01-01",
            "~",
            "",
            "null",
        ] {
            assert_eq!(text(quoted, 0), format!("\"{quoted}\""));
        }
        assert_eq!(text("tab\there", 0), "\"tab\\there\"");
        assert_eq!(text("'a'", 0), "'''a'''");
        assert_eq!(text("😀", 0), "\"\\U0001F600\"");
    }

    #[test]
    fn lines_stand_behind_a_bar() {
        assert_eq!(text("a\nb", 2), "|-\n  a\n  b");
        assert_eq!(text("a\n\nb\n", 2), "|\n  a\n\n  b");
        assert_eq!(text("a\n\n", 2), "|+\n  a\n");
        assert_eq!(text("  a\nb", 2), "|2-\n    a\n  b");
        assert_eq!(text("a \nb", 2), "\"a \\nb\"");
        assert_eq!(text("\na", 2), "|2-\n\n  a");
        assert_eq!(text("\ta\nb", 2), "|-\n  \ta\n  b");
    }
}
