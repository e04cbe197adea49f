//! Finds the command for a command line, and handles root flags, groups, help and unknown commands.

use crate::cmd::{GROUPS, commands, hidden};
use crate::completion::complete;
use crate::error::CliError;
use crate::grammar::{
    Command, Flag, Matches, command_help, find, group_help, parse, root_help, usage,
};
use crate::program::{self, FIRST_STEPS, OCI_COMMAND};
use crate::root_flags::{ROOT_FLAGS, open_context};
use crate::{daemon_support, plugin};

/// The exit code for wrong flags.
const USAGE: u8 = 125;

/// `words` are those after the program's name.
pub(crate) async fn run(words: &[String]) -> Result<(), CliError> {
    match words.first().map(String::as_str) {
        Some("__complete") => return complete(&words[1..], true).await,
        Some("__completeNoDesc") => return complete(&words[1..], false).await,
        Some("__manual") => return crate::manual::print(),
        _ => {}
    }
    let flags: Vec<Flag> = ROOT_FLAGS.lines().filter_map(Flag::decode).collect();
    let root = crate::grammar::parse_root(&flags, words)
        .map_err(|error| usage_error(&error.to_string(), "[OPTIONS] COMMAND [ARG...]", ""))?;
    if root.flag("version") {
        let (name, version) = match program::name() {
            "docker" => ("Docker", skep_objects::CLI_VERSION),
            own => (own, env!("CARGO_PKG_VERSION")),
        };
        println!("{name} version {version}, build {}", skep_objects::commit());
        return Ok(());
    }
    check_log_level(root.text("log-level"))?;
    let words = root.args().to_vec();
    let all = commands();
    if words.is_empty() {
        print!("{}", overview(&root, &all, &flags).await);
        return Ok(());
    }
    if words[0] == "help" {
        return help(&root, &words[1..], &all, &flags).await;
    }
    let Some((command, used)) = find(&all, &words) else {
        return unknown(&root, &words, &all).await;
    };
    run_command(&root, command, &words[..used].join(" "), &words[used..]).await
}

async fn run_command(
    root: &Matches,
    command: &Command,
    shown: &str,
    words: &[String],
) -> Result<(), CliError> {
    let matches = parse(command, shown, words).map_err(|error| {
        let text = error.to_string();
        if command.path == "context use" && code_of(&text) != USAGE {
            // Docker has another message for this command.
            let count = words.iter().filter(|word| !word.starts_with('-')).count();
            return CliError::new(format!("accepts 1 arg(s), received {count}"));
        }
        usage_error(&text, &usage(command, shown), shown)
    })?;
    // Without a flag there is nothing to update, and Docker shows the help.
    let says_nothing = command.path == "swarm update" && matches.given_flags().next().is_none();
    if matches.flag("help") || says_nothing {
        print!("{}", command_help(command, shown));
        return Ok(());
    }
    for (old, new) in matches.replaced() {
        println!("Flag --{old} has been deprecated, use --{new} instead");
    }
    daemon_support::refuse_signature_checks(command, &matches)?;
    let mut context = open_context(root)?;
    context.client = context
        .client
        .with_scope(crate::scope::of(command.path, &matches));
    daemon_support::check(&context, command, shown, &matches).await?;
    let result = (command.run)(&context, &matches).await;
    result.map_err(|error| match error.is_about_flags() {
        true => usage_error(&error.message, &usage(command, shown), shown),
        false => error,
    })
}

fn check_log_level(level: &str) -> Result<(), CliError> {
    const LEVELS: [&str; 8] = [
        "trace", "debug", "info", "warn", "warning", "error", "fatal", "panic",
    ];
    if LEVELS.contains(&level.to_ascii_lowercase().as_str()) {
        return Ok(());
    }
    Err(CliError::new(format!(
        "Unable to parse logging level: {level}"
    )))
}

async fn unknown(root: &Matches, words: &[String], all: &[Command]) -> Result<(), CliError> {
    let group = words[0].as_str();
    let Some((name, about)) = GROUPS.iter().find(|(name, _)| *name == group) else {
        if let Some(code) = plugin::run(root, words).await? {
            return match code {
                0 => Ok(()),
                code => Err(CliError::silent(code)),
            };
        }
        let docker = program::name();
        return Err(CliError::new(format!(
            "{docker}: unknown command: {docker} {group}\n\nRun '{docker} --help' for more information"
        )));
    };
    let asks_for_help = words[1..]
        .iter()
        .any(|word| word == "--help" || word == "-h");
    let mut rest = words[1..].iter();
    let word = rest.find(|word| !word.starts_with('-'));
    let Some(word) = word.filter(|_| !asks_for_help) else {
        if let Some(flag) = words.get(1).filter(|_| !asks_for_help) {
            let text = match flag.strip_prefix("--") {
                Some(_) => format!("unknown flag: {flag}"),
                None => {
                    let letter = flag.chars().nth(1).unwrap_or('-');
                    format!("unknown shorthand flag: '{letter}' in {flag}")
                }
            };
            return Err(usage_error(&text, &group_usage(name), name));
        }
        let text = group_help(name, about, &members(all, name));
        // Help goes to standard output if the user asked for it, else to standard error.
        if words.len() > 1 {
            print!("{text}")
        } else {
            eprint!("{text}")
        }
        return Ok(());
    };
    let docker = program::name();
    Err(CliError::new(format!(
        "{docker}: unknown command: {docker} {name} {word}\n\nUsage:  {docker} {}\n\nRun '{docker} {name} --help' for more information",
        group_usage(name)
    )))
}

/// The usage line for an unknown command of a group.
fn group_usage(name: &str) -> String {
    match name {
        "volume" => "volume COMMAND".to_owned(),
        "stack" => "stack [OPTIONS]".to_owned(),
        name => name.to_owned(),
    }
}

fn members<'a>(all: &'a [Command], group: &str) -> Vec<&'a Command> {
    let prefix = format!("{group} ");
    all.iter()
        .filter(|command| command.path.starts_with(&prefix) && !hidden(command.path))
        .collect()
}

async fn help(
    root: &Matches,
    words: &[String],
    all: &[Command],
    flags: &[Flag],
) -> Result<(), CliError> {
    if words.is_empty() {
        print!("{}", overview(root, all, flags).await);
        return Ok(());
    }
    match find(all, words) {
        Some((command, used)) => print!("{}", command_help(command, &words[..used].join(" "))),
        None if GROUPS.iter().any(|(name, _)| *name == words[0]) => {
            return unknown(root, &[words[0].clone(), "--help".to_owned()], all).await;
        }
        None => {
            return Err(CliError::new(format!(
                "unknown help topic: {}",
                words.join(" ")
            )));
        }
    }
    Ok(())
}

/// Help of the program, without groups of commands that this daemon's role in a swarm does not allow.
async fn overview(root: &Matches, all: &[Command], flags: &[Flag]) -> String {
    let role = daemon_support::swarm_role(root).await;
    let (mut common, mut other) = (Vec::new(), Vec::new());
    for command in all.iter().filter(|command| !hidden(command.path)) {
        let names = std::iter::once(command.path).chain(command.aliases.iter().copied());
        let Some(name) = names.into_iter().find(|name| !name.contains(' ')) else {
            continue;
        };
        let list = if COMMON.contains(&name) {
            &mut common
        } else {
            &mut other
        };
        list.push((name, command.about));
    }
    let has_roles = program::is_skep() && program::has_daemon();
    if has_roles {
        other.push(OCI_COMMAND);
    }
    common.sort_by_key(|(name, _)| COMMON.iter().position(|common| common == name));
    other.sort_unstable();
    let groups = |of_swarm: bool| -> Vec<(&str, &str)> {
        GROUPS
            .iter()
            .copied()
            .filter(|(name, _)| {
                !hidden(name)
                    && daemon_support::is_about_swarm(name) == of_swarm
                    && daemon_support::is_useful(name, role.as_deref())
            })
            .collect()
    };
    let mut sections = vec![
        ("Common Commands", common),
        ("Management Commands", groups(false)),
        ("Swarm Commands", groups(true)),
        ("Commands", other),
    ];
    if has_roles {
        sections.insert(0, ("Getting Started (as root)", FIRST_STEPS.to_vec()));
    }
    root_help(&sections, flags)
}

/// The section `Common Commands`, in its order.
const COMMON: [&str; 11] = [
    "run", "exec", "ps", "pull", "push", "images", "login", "logout", "search", "version", "info",
];

/// Adds the usage line to an error. `command` is empty for the program itself.
fn usage_error(text: &str, usage: &str, command: &str) -> CliError {
    let docker = program::name();
    let command = format!("{docker} {command}");
    let command = command.trim_end();
    let verb = match text.contains("requires at least") && !text.contains("at most") {
        true => "See",
        false => "Run",
    };
    CliError::new(format!(
        "{text}\n\nUsage:  {docker} {usage}\n\n{verb} '{command} --help' for more information"
    ))
    .with_code(code_of(text))
}

/// A wrong number of arguments ends with 1, a wrong flag with 125.
fn code_of(text: &str) -> u8 {
    if text.starts_with(&format!("{}: ", program::name())) {
        1
    } else {
        USAGE
    }
}
