//! Commands that reach a service's tasks on any node: `exec`, `cp`, `port-forward` and `run`.

mod exec;
mod one_off_job;
mod port_forward;
mod run;
mod streams;
mod target;

use super::container::copy::{copy_from_container, copy_to_container, split_container};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};

pub(super) const COMMANDS: &[Command] = &[
    command(
        "service exec",
        &[],
        "[OPTIONS] SERVICE [COMMAND] [ARG...]",
        "Run another process inside a task of a service",
        Arity::AtLeast(1),
        "
-e, --env list
--env-file list
-i, --interactive bool=true
-T, --no-tty
--node string
--slot uint
-t, --tty
-u, --user string
-w, --workdir string",
        |c, m| Box::pin(exec::run(c, m)),
    )
    .stopping_at_argument(),
    command(
        "service cp",
        &[],
        "[OPTIONS] SERVICE:SRC_PATH DEST_PATH|-\n\tdocker service cp [OPTIONS] SRC_PATH|- SERVICE:DEST_PATH",
        "Copy files into or out of a task",
        Arity::Exactly(2),
        "-a, --archive\n-L, --follow-link\n--node string\n-q, --quiet\n--slot uint",
        |c, m| Box::pin(copy(c, m)),
    ),
    command(
        "service port-forward",
        &[],
        "[OPTIONS] SERVICE [LOCAL_PORT:]PORT...",
        "Forward local TCP ports to a service",
        Arity::AtLeast(2),
        "--address string=127.0.0.1",
        |c, m| Box::pin(port_forward::run(c, m)),
    ),
    command(
        "service run",
        &[],
        "[OPTIONS] SERVICE [COMMAND] [ARG...]",
        "Run a one-off task with the settings of a service",
        Arity::AtLeast(1),
        "
--entrypoint string
-e, --env list
--env-file list
-i, --interactive bool=true
-T, --no-tty
--node string
-t, --tty
-u, --user string
-w, --workdir string",
        |c, m| Box::pin(run::run(c, m)),
    )
    .stopping_at_argument(),
];

async fn copy(context: &Context, matches: &Matches) -> Result<(), CliError> {
    match (
        split_container(matches.arg(0)),
        split_container(matches.arg(1)),
    ) {
        ((_, ""), _) | (_, (_, "")) => Err(CliError::new("a path can not be empty")),
        ((Some(service), path), (None, local)) => {
            let task = target::choose(context, matches, service).await?;
            copy_from_container(&task.engine, matches, &task.container, path, local).await
        }
        ((None, local), (Some(service), path)) => {
            let task = target::choose(context, matches, service).await?;
            copy_to_container(&task.engine, matches, local, &task.container, path).await
        }
        _ => Err(CliError::new(
            "exactly one of the two paths must be SERVICE:PATH",
        )),
    }
}
