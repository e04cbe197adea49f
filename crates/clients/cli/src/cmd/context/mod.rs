//! `context`: named addresses of daemons, kept where Docker keeps them.

mod change;
mod list;
mod transfer;

use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, command};
use crate::stored_context::StoredContext;

pub(super) const COMMANDS: &[Command] = &[
    command(
        "context create",
        &[],
        "[OPTIONS] CONTEXT",
        "Save a daemon's address under a name",
        Arity::Exactly(1),
        "--description string\n--docker stringToString\n--from string",
        |c, m| Box::pin(change::create(c, m)),
    ),
    command(
        "context ls",
        &["context list"],
        "[OPTIONS]",
        "Show the saved contexts",
        Arity::None,
        "--format string\n-q, --quiet",
        |c, m| Box::pin(list::ls(c, m)),
    ),
    command(
        "context use",
        &[],
        "CONTEXT",
        "Choose the context for later commands",
        Arity::Exactly(1),
        "",
        |c, m| Box::pin(change::choose(c, m)),
    ),
    command(
        "context show",
        &[],
        "",
        "Show which context is in use",
        Arity::None,
        "",
        |c, m| Box::pin(list::current(c, m)),
    ),
    command(
        "context inspect",
        &[],
        "[OPTIONS] [CONTEXT] [CONTEXT...]",
        "Show the details of contexts",
        Arity::AtLeast(0),
        "-f, --format string",
        |c, m| Box::pin(list::show(c, m)),
    ),
    command(
        "context rm",
        &["context remove"],
        "CONTEXT [CONTEXT...]",
        "Delete contexts",
        Arity::AtLeast(1),
        "-f, --force",
        |c, m| Box::pin(change::rm(c, m)),
    ),
    command(
        "context update",
        &[],
        "[OPTIONS] CONTEXT",
        "Change a context's address or description",
        Arity::Exactly(1),
        "--description string\n--docker stringToString",
        |c, m| Box::pin(change::update(c, m)),
    ),
    command(
        "context export",
        &[],
        "[OPTIONS] CONTEXT [FILE|-]",
        "Write a context to an archive",
        Arity::Between(1, 2),
        "",
        |c, m| Box::pin(transfer::export(c, m)),
    ),
    command(
        "context import",
        &[],
        "CONTEXT FILE|-",
        "Add a context from an archive (tar or zip)",
        Arity::Exactly(2),
        "",
        |c, m| Box::pin(transfer::import(c, m)),
    ),
];

/// The names of all contexts.
pub(crate) fn names(context: &Context) -> Result<Vec<String>, CliError> {
    let all = StoredContext::all(context)?;
    Ok(all.into_iter().map(|stored| stored.name).collect())
}
