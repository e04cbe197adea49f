//! `completion`: scripts that complete words in a shell.

mod scripts;

use self::scripts::script;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};
use crate::program::name_as_called;

pub(super) const COMMANDS: &[Command] = &[
    command(
        "completion bash",
        &[],
        "",
        "Print the tab completion script for bash",
        Arity::None,
        "",
        |c, m| Box::pin(print(c, m, "bash")),
    ),
    command(
        "completion fish",
        &[],
        "",
        "Print the tab completion script for fish",
        Arity::None,
        "",
        |c, m| Box::pin(print(c, m, "fish")),
    ),
    command(
        "completion zsh",
        &[],
        "",
        "Print the tab completion script for zsh",
        Arity::None,
        "",
        |c, m| Box::pin(print(c, m, "zsh")),
    ),
];

async fn print(_: &Context, _: &Matches, shell: &str) -> Result<(), CliError> {
    print!("{}", script(shell, &name_as_called()));
    Ok(())
}
