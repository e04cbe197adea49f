//! Lists all commands and flags. A test compares the list with that of earlier releases, from which
//! nothing may be removed. For tests only.

use crate::cmd::versions::{VERSION_LABEL, VERSION_OF_LABEL};
use crate::cmd::{GROUPS, commands};
use crate::compose::stack_keys;
use crate::grammar::{Command, Flag, FlagKind};
use crate::root_flags::ROOT_FLAGS;

/// Lines of a kind and a name: `command service create`, `flag service create --replicas VALUE`,
/// `stack docker services.*.image`, `label skep.version`.
pub fn lines() -> Vec<String> {
    let mut lines: Vec<String> = GROUPS
        .iter()
        .map(|(name, _)| format!("group {name}"))
        .collect();
    lines.extend(
        ROOT_FLAGS
            .lines()
            .filter_map(Flag::decode)
            .flat_map(|flag| names("", &flag)),
    );
    for command in commands() {
        lines.extend(of_command(&command));
    }
    lines.extend(stack_keys().into_iter().map(|key| format!("stack {key}")));
    lines.extend([VERSION_LABEL, VERSION_OF_LABEL].map(|label| format!("label {label}")));
    lines
}

fn of_command(command: &Command) -> Vec<String> {
    let words = std::iter::once(command.path).chain(command.aliases.iter().copied());
    let mut lines: Vec<String> = words.map(|words| format!("command {words}")).collect();
    lines.extend(
        command
            .flags()
            .iter()
            .flat_map(|flag| names(command.path, flag)),
    );
    lines
}

/// A line for the flag's name and one for its letter.
fn names(command: &str, flag: &Flag) -> Vec<String> {
    let value = match flag.kind {
        FlagKind::Bool => "",
        _ => " VALUE",
    };
    let letter = flag.short.map(|letter| format!("-{letter}"));
    let name = Some(format!("--{}", flag.name));
    let names = letter.into_iter().chain(name);
    names
        .map(|name| format!("flag {command} {name}{value}").replace("flag  ", "flag "))
        .collect()
}
