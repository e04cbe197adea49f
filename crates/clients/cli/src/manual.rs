//! `__manual`: prints every command as a line of JSON. The packages make their man pages from it.

use serde::Serialize;

use crate::cmd::{GROUPS, commands, hidden};
use crate::error::CliError;
use crate::grammar::{Command, Flag, about, flag_rows, program_about, shown_flags, usage};
use crate::program;
use crate::root_flags::ROOT_FLAGS;

#[derive(Debug, Serialize)]
struct Page {
    name: String,
    about: &'static str,
    usage: String,
    text: String,
    aliases: Vec<String>,
    options: Vec<(String, String)>,
    commands: Vec<(String, &'static str)>,
}

pub(crate) fn print() -> Result<(), CliError> {
    for page in pages() {
        let line =
            serde_json::to_string(&page).map_err(|error| CliError::new(error.to_string()))?;
        println!("{line}");
    }
    Ok(())
}

fn pages() -> Vec<Page> {
    let all: Vec<Command> = commands().into_iter().filter(|c| !hidden(c.path)).collect();
    let groups = GROUPS.iter().filter(|(name, _)| !hidden(name));
    let mut pages = vec![program_page(&all)];
    pages.extend(groups.map(|(name, about)| group_page(name, about, &all)));
    pages.extend(all.iter().map(command_page));
    pages
}

fn program_page(all: &[Command]) -> Page {
    let docker = program::name();
    let flags: Vec<Flag> = ROOT_FLAGS.lines().filter_map(Flag::decode).collect();
    let groups = GROUPS.iter().filter(|(name, _)| !hidden(name));
    let mut commands: Vec<_> = groups
        .map(|(name, about)| ((*name).to_owned(), *about))
        .collect();
    for command in all {
        let names = std::iter::once(command.path).chain(command.aliases.iter().copied());
        let single = names.filter(|name| !name.contains(' '));
        commands.extend(single.map(|name| (name.to_owned(), command.about)));
    }
    commands.sort();
    Page {
        name: docker.to_owned(),
        about: "containers, images and swarms, on one host and on many",
        usage: format!("{docker} [OPTIONS] COMMAND [ARG...]"),
        text: program_about().to_owned(),
        aliases: Vec::new(),
        options: trimmed_rows(flag_rows("docker", &flags)),
        commands,
    }
}

fn group_page(name: &str, about: &'static str, all: &[Command]) -> Page {
    let docker = program::name();
    let members = all.iter().filter_map(|command| {
        let (group, verb) = command.path.split_once(' ')?;
        (group == name).then(|| (verb.to_owned(), command.about))
    });
    Page {
        name: format!("{docker} {name}"),
        about,
        usage: format!("{docker} {name} COMMAND"),
        text: String::new(),
        aliases: Vec::new(),
        options: Vec::new(),
        commands: members.collect(),
    }
}

fn command_page(command: &Command) -> Page {
    let docker = program::name();
    let aliases = command.aliases.iter();
    Page {
        name: format!("{docker} {}", command.path),
        about: command.about,
        usage: format!("{docker} {}", usage(command, command.path)),
        text: about(command),
        aliases: aliases.map(|alias| format!("{docker} {alias}")).collect(),
        options: trimmed_rows(flag_rows(command.path, &shown_flags(command))),
        commands: Vec::new(),
    }
}

/// Removes the indentation that help uses to align flags.
fn trimmed_rows(rows: Vec<(String, String)>) -> Vec<(String, String)> {
    let trim = |(head, about): (String, String)| (head.trim().to_owned(), about);
    rows.into_iter().map(trim).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page_with_its_flags() {
        let pages = pages();
        let page = pages
            .iter()
            .find(|page| page.name.ends_with(" service create"));
        let options = &page.expect("a page").options;
        assert!(
            options
                .iter()
                .any(|(head, about)| head == "--replicas uint" && !about.is_empty())
        );
        let group = pages.iter().find(|page| page.name.ends_with(" service"));
        let commands = &group.expect("a page").commands;
        assert!(commands.iter().any(|(name, _)| name == "create"));
    }
}
