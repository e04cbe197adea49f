//! Help texts, laid out as Docker's.

use std::fmt::Write as _;

use super::{Command, Flag};
use crate::program;

/// Help of one command, under the words that the user typed.
pub fn command_help(command: &Command, typed: &str) -> String {
    let docker = program::name();
    let mut text = format!(
        "Usage:  {docker} {}\n\n{}\n",
        usage(command, typed),
        about(command)
    );
    if !command.aliases.is_empty() {
        let names: Vec<_> = std::iter::once(command.path)
            .chain(command.aliases.iter().copied())
            .map(|name| format!("{docker} {name}"))
            .collect();
        let _ = write!(text, "\nAliases:\n  {}\n", names.join(", "));
    }
    let flags = shown_flags(command);
    if !flags.is_empty() {
        let _ = write!(text, "\nOptions:\n{}", options(command.path, &flags));
    }
    text
}

pub(crate) fn shown_flags(command: &Command) -> Vec<Flag> {
    let flags = command.flags.lines().filter_map(Flag::decode);
    let shown = |flag: &Flag| {
        let notes = &flag.notes;
        !notes.hidden && !notes.windows && !notes.experimental
    };
    flags.filter(shown).collect()
}

/// The long description of a command.
pub(crate) fn about(command: &Command) -> String {
    super::descriptions::of(command.path, "about")
        .map_or_else(|| command.about.to_owned(), expand_text)
}

pub(crate) fn usage(command: &Command, typed: &str) -> String {
    // One usage text has a second line with the program's name.
    let after = command
        .usage
        .replace("\tdocker ", &format!("\t{} ", program::name()));
    format!("{typed} {after}").trim_end().to_owned()
}

/// Help of a group such as `service`: its commands.
pub fn group_help(group: &str, about: &str, commands: &[&Command]) -> String {
    let mut rows: Vec<_> = commands
        .iter()
        .map(|command| {
            (
                command.path.split_once(' ').map_or(command.path, |it| it.1),
                command.about,
            )
        })
        .collect();
    rows.sort_unstable();
    let docker = program::name();
    format!(
        "Usage:  {docker} {group} COMMAND\n\n{about}\n\nCommands:\n{}\nRun '{docker} {group} COMMAND --help' for more information on a command.\n",
        columns(&rows)
    )
}

const ABOUT: &str = "Containers, images and swarms on one host and on many";
const SKEP_ABOUT: &str = "\
skep runs containers, on one host and on a swarm of many. It supports Docker's commands,
stack files and API. Invoked as docker, it behaves exactly like the Docker CLI.";

pub(crate) fn program_about() -> &'static str {
    match program::is_skep() {
        true => SKEP_ABOUT,
        false => ABOUT,
    }
}

/// Help of the program: sections of commands, each with a title, and the flags.
pub fn root_help(sections: &[(&str, Vec<(&str, &str)>)], flags: &[Flag]) -> String {
    let docker = program::name();
    let mut text = format!(
        "Usage:  {docker} [OPTIONS] COMMAND\n\n{}\n",
        program_about()
    );
    for (title, commands) in sections.iter().filter(|(_, commands)| !commands.is_empty()) {
        let _ = write!(text, "\n{title}:\n{}", columns(commands));
    }
    // As with Docker, `--help` is not listed.
    let flags: Vec<Flag> = flags.iter().filter(|f| f.name != "help").cloned().collect();
    let _ = write!(
        text,
        "\nGlobal Options:\n{}\nRun '{docker} COMMAND --help' for more information on a command.\n",
        options("docker", &flags)
    );
    text
}

/// The minimal width of the column with the commands.
const NAME_WIDTH: usize = 11;

fn columns(rows: &[(&str, &str)]) -> String {
    let longest = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let width = longest.max(NAME_WIDTH);
    rows.iter().fold(String::new(), |mut text, (name, about)| {
        let _ = writeln!(text, "  {name:width$} {about}");
        text
    })
}

/// The flags in the order of their names, each with its description.
pub(crate) fn flag_rows(path: &str, flags: &[Flag]) -> Vec<(String, String)> {
    let mut sorted: Vec<_> = flags.iter().collect();
    sorted.sort_by_key(|flag| flag.name);
    let row = |flag: &&Flag| (flag_column(flag), description(path, flag));
    sorted.iter().map(row).collect()
}

/// The same as a table with wrapped descriptions.
fn options(path: &str, flags: &[Flag]) -> String {
    let rows = flag_rows(path, flags);
    let column = rows.iter().map(|(head, _)| head.len()).max().unwrap_or(0) + 3;
    let width = terminal_width() - 1;
    rows.iter().fold(String::new(), |mut text, (head, about)| {
        let about = wrapped(about, column, width);
        let _ = writeln!(
            text,
            "{}",
            format!("{head:column$}{about}").trim_end_matches('\n')
        );
        text
    })
}

fn flag_column(flag: &Flag) -> String {
    let short = flag
        .short
        .map_or_else(|| "    ".to_owned(), |short| format!("-{short}, "));
    let value_name = if flag.value_name == "bool" {
        ""
    } else {
        flag.value_name
    };
    format!("  {short}--{} {value_name}", flag.name)
        .trim_end()
        .to_owned()
}

/// Puts line breaks into a description.
fn expand_text(text: &str) -> String {
    text.replace("\\n", "\n")
}

fn description(path: &str, flag: &Flag) -> String {
    let text = super::descriptions::of(path, flag.name).unwrap_or_default();
    expand_text(text).replace("{config}", &crate::config::default_dir().to_string_lossy())
}

/// 80 if there is no terminal.
fn terminal_width() -> usize {
    rustix::termios::tcgetwinsize(std::io::stdin())
        .map(|size| usize::from(size.ws_col))
        .ok()
        .filter(|width| *width > 1)
        .unwrap_or(80)
}

/// With less room than this, the text begins on a line of its own.
const MIN_TEXT_WIDTH: usize = 24;
/// How much longer the last line may be, so that it does not leave a single short word.
const MAX_OVERHANG: usize = 5;

/// Wraps a text to the lines between two columns.
fn wrapped(text: &str, column: usize, width: usize) -> String {
    let (column, mut out) = match width.saturating_sub(column) < MIN_TEXT_WIDTH {
        true => (16, format!("\n{}", " ".repeat(16))),
        false => (column, String::new()),
    };
    let room = width.saturating_sub(column);
    if room < MIN_TEXT_WIDTH {
        return text.replace('\n', &out);
    }
    let indent = format!("\n{}", " ".repeat(column));
    let mut rest = text;
    loop {
        let (line, more) = first_line(rest, room - MAX_OVERHANG);
        out.push_str(&line.replace('\n', &indent));
        if more.is_empty() {
            return out;
        }
        out.push_str(&indent);
        rest = more;
    }
}

/// Splits off the part that fits into a line.
fn first_line(text: &str, room: usize) -> (&str, &str) {
    if room + MAX_OVERHANG > text.len() {
        return (text, "");
    }
    let fits = &text.as_bytes()[..room];
    let last = |wanted: &[u8]| fits.iter().rposition(|byte| wanted.contains(byte));
    let end = match (last(b" \t\n"), last(b"\n")) {
        (None | Some(0), _) => return (text, ""),
        (Some(space), Some(line)) if line > 0 && line < space => line,
        (Some(space), _) => space,
    };
    (&text[..end], &text[end + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_wrapped_where_docker_wraps_them() {
        let text = "A line ends at a space, and the last one may be a bit longer still.";
        assert_eq!(
            wrapped(text, 41, 79),
            format!(
                "A line ends at a space, and the\n{0}last one may be a bit longer still.",
                " ".repeat(41)
            )
        );
        assert_eq!(wrapped("short", 10, 79), "short");
        assert!(wrapped("a b", 70, 79).starts_with("\n                a b"));
    }

    #[test]
    fn every_flag_that_is_shown_is_described() {
        let mut missing = Vec::new();
        for command in crate::cmd::commands() {
            for flag in command.flags.lines().filter_map(Flag::decode) {
                let known = super::super::descriptions::of(command.path, flag.name);
                if known.is_none() && !flag.notes.hidden && !flag.notes.windows {
                    missing.push(format!("{} --{}", command.path, flag.name));
                }
            }
        }
        assert!(missing.is_empty(), "{missing:#?}");
    }
}
