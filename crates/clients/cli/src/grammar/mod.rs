//! Docker's command line grammar: commands, flags, arguments, help and its errors.
//!
//! A [`Command`] is data: its flags are a text block in the notation of Docker's own help
//! (`-f, --filter list`), so that a table can be compared with the real thing at a glance.

mod descriptions;
mod flags;
mod help;
mod matches;
mod parse;
mod values;

use futures::future::BoxFuture;

pub(crate) use self::descriptions::of as description;
pub use self::flags::{Flag, FlagKind, FlagNotes};
pub(crate) use self::help::{about, flag_rows, program_about, shown_flags, usage};
pub use self::help::{command_help, group_help, root_help};
pub use self::matches::Matches;
pub use self::parse::{parse, parse_root};
pub use self::values::{parse_bytes, parse_cpus, parse_duration, parse_with_days};
use crate::context::Context;
use crate::error::CliError;

/// The function of a command.
pub type Run = for<'a> fn(&'a Context, &'a Matches) -> BoxFuture<'a, Result<(), CliError>>;

/// How many arguments a command takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arity {
    None,
    Exactly(usize),
    /// So many, and before them another daemon's address or none.
    AfterHost(usize),
    AtLeast(usize),
    AtMost(usize),
    Between(usize, usize),
}

#[derive(Debug, Clone, Copy)]
pub struct Command {
    /// Such as `service create`.
    pub path: &'static str,
    /// Such as `ps` for `container ls`.
    pub aliases: &'static [&'static str],
    /// What follows the command in the usage line.
    pub usage: &'static str,
    pub about: &'static str,
    pub arity: Arity,
    /// Whether the first argument ends the flags: those behind it belong to the container's program.
    pub stops_at_argument: bool,
    /// One flag a line: `-f, --filter list` or `--replicas uint=1`.
    pub flags: &'static str,
    pub run: Run,
}

impl Command {
    /// Includes `--help`.
    pub fn flags(&self) -> Vec<Flag> {
        self.flags
            .lines()
            .filter_map(Flag::decode)
            .chain(Flag::decode("--help"))
            .collect()
    }

    pub(crate) const fn stopping_at_argument(mut self) -> Self {
        self.stops_at_argument = true;
        self
    }
}

/// Finds the command at the beginning of the words. Also returns the number of its words.
pub(crate) fn find<'a>(all: &'a [Command], words: &[String]) -> Option<(&'a Command, usize)> {
    let named = |count: usize| {
        let path = words.get(..count)?.join(" ");
        all.iter()
            .find(|command| command.path == path || command.aliases.contains(&path.as_str()))
    };
    named(3)
        .map(|command| (command, 3))
        .or_else(|| named(2).map(|command| (command, 2)))
        .or_else(|| named(1).map(|command| (command, 1)))
}

/// A command whose flags may appear anywhere.
pub(crate) const fn command(
    path: &'static str,
    aliases: &'static [&'static str],
    usage: &'static str,
    about: &'static str,
    arity: Arity,
    flags: &'static str,
    run: Run,
) -> Command {
    Command {
        path,
        aliases,
        usage,
        about,
        arity,
        stops_at_argument: false,
        flags,
        run,
    }
}
