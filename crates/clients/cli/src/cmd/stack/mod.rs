//! `stack`: services, networks, secrets and configs out of one file.

mod build_inputs;
mod builds;
mod dependencies;
mod deploy;
mod deployment;
mod differences;
mod digests;
mod dry_run;
mod effects;
mod files;
mod git;
mod git_deployment;
mod history;
mod list;
mod logs;

mod plan;
mod project;
mod prune;
mod record;
mod release;
mod released_labels;
mod remove;
mod running_dialect;
mod services;
mod sops;
mod stack_text;
mod volumes;

pub use git_deployment::GitDeployment;
use serde_json::json;
pub use stack_text::StackText;

use crate::compose::{Dialect, LoadOptions, NAMESPACE_LABEL, default_files, load};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, Matches, command};

pub(super) const COMMANDS: &[Command] = &[
    command(
        "stack deploy",
        &["stack up"],
        "[OPTIONS] STACK",
        "Apply a stack file to the swarm",
        Arity::Exactly(1),
        "
-c, --compose-file strings
-d, --detach=true
--prune
-q, --quiet
--resolve-image string=always
--with-registry-auth
--atomic
--build
--dialect string=auto
--dry-run
--env-file list
--expires string
--files string
--git string
--git-host-key string
--git-secret string
-m, --message string
--notify
--profile list
--queue
--sops
--wait-timeout duration=5m0s",
        |c, m| Box::pin(deploy::run(c, m)),
    ),
    command(
        "stack config",
        &[],
        "[OPTIONS]",
        "Print stack files merged, with variables expanded",
        Arity::None,
        "
-c, --compose-file strings
--skip-interpolation
--dialect string=auto
--env-file list
--profile list",
        |c, m| Box::pin(config(c, m)),
    ),
    command(
        "stack history",
        &[],
        "[OPTIONS] STACK [RELEASE]",
        "Show a stack's releases",
        Arity::Between(1, 2),
        "--format string",
        |c, m| Box::pin(history::history(c, m)),
    ),
    command(
        "stack inspect",
        &[],
        "[OPTIONS] STACK",
        "Show a stack's dialect, home and directory",
        Arity::Exactly(1),
        "--format string\n--source",
        |c, m| Box::pin(record::inspect(c, m)),
    ),
    command(
        "stack rollback",
        &[],
        "[OPTIONS] STACK [RELEASE]",
        "Return a stack to its last good release, or to another one",
        Arity::Between(1, 2),
        "--data\n-d, --detach\n--keep-secrets\n-m, --message string\n--notify\n-q, --quiet\n--wait-timeout duration",
        |c, m| Box::pin(history::rollback(c, m)),
    ),
    command(
        "stack sync",
        &[],
        "[OPTIONS] STACK",
        "Deploy a stack's Git branch now",
        Arity::Exactly(1),
        "-d, --detach\n-q, --quiet",
        |c, m| Box::pin(git::sync(c, m)),
    ),
    command(
        "stack pause",
        &[],
        "STACK",
        "Stop deploying a stack's new commits and images",
        Arity::Exactly(1),
        "",
        |c, m| Box::pin(git::switch(c, m, "pause")),
    ),
    command(
        "stack resume",
        &[],
        "STACK",
        "Deploy a stack's new commits and images again",
        Arity::Exactly(1),
        "",
        |c, m| Box::pin(git::switch(c, m, "resume")),
    ),
    command(
        "stack disconnect",
        &[],
        "STACK",
        "Stop following a stack's Git repository",
        Arity::Exactly(1),
        "",
        |c, m| Box::pin(git::disconnect(c, m)),
    ),
    command(
        "stack webhook",
        &[],
        "[OPTIONS] STACK",
        "Print the path and the secret of a stack's webhook",
        Arity::Exactly(1),
        "--rotate",
        |c, m| Box::pin(git::webhook(c, m)),
    ),
    command(
        "stack key",
        &[],
        "STACK",
        "Print the public key for a stack's SOPS files",
        Arity::Exactly(1),
        "",
        |c, m| Box::pin(git::key(c, m)),
    ),
    command(
        "stack ls",
        &["stack list"],
        "[OPTIONS]",
        "Show the deployed stacks",
        Arity::None,
        "--format string",
        |c, m| Box::pin(list::ls(c, m)),
    ),
    command(
        "stack logs",
        &[],
        "[OPTIONS] STACK [SERVICE...]",
        "Print the output of a stack's services",
        Arity::AtLeast(1),
        crate::cmd::service::LOG_FLAGS,
        |c, m| Box::pin(logs::run(c, m)),
    ),
    command(
        "stack ps",
        &[],
        "[OPTIONS] STACK",
        "Show a stack's tasks",
        Arity::Exactly(1),
        "-f, --filter filter\n--format string\n--no-resolve\n--no-trunc\n-q, --quiet",
        |c, m| Box::pin(list::ps(c, m)),
    ),
    command(
        "stack services",
        &[],
        "[OPTIONS] STACK",
        "Show a stack's services",
        Arity::Exactly(1),
        "-f, --filter filter\n--format string\n-q, --quiet",
        |c, m| Box::pin(list::services(c, m)),
    ),
    command(
        "stack rm",
        &["stack remove", "stack down"],
        "[OPTIONS] STACK [STACK...]",
        "Delete stacks, and keep their volumes",
        Arity::AtLeast(1),
        "-d, --detach=true",
        |c, m| Box::pin(remove::run(c, m)),
    ),
];

/// Refuses a blank name.
fn checked_name(name: &str) -> Result<&str, CliError> {
    if name
        .trim_matches(|c: char| c.is_whitespace() || c == '\'' || c == '"')
        .is_empty()
    {
        return Err(CliError::new(format!("invalid stack name: {name:?}")));
    }
    Ok(name)
}

/// The filter for a stack's objects.
fn of_stack(name: &str) -> String {
    json!({"label": {format!("{NAMESPACE_LABEL}={name}"): true}}).to_string()
}

/// The values of a flag that can be repeated, or have a list with commas.
fn flag_values(matches: &Matches, flag: &str) -> Vec<String> {
    let lists = matches.list(flag).iter().flat_map(|list| list.split(','));
    lists.map(str::to_owned).collect()
}

fn load_options(matches: &Matches) -> Result<LoadOptions, CliError> {
    let texts = |flag: &str| flag_values(matches, flag);
    let mut files = texts("compose-file");
    if files.is_empty() && crate::program::is_skep() {
        files = default_files(&crate::caller::working_dir()?, &texts("env-file"))?;
        files.iter().for_each(|file| eprintln!("Using {file}"));
    }
    Ok(LoadOptions {
        files,
        text: None,
        stack: None,
        ignores_dotenv: false,
        dialect: Dialect::from_flag(matches.text("dialect"))?,
        prefers_docker: !crate::program::is_skep(),
        falls_back: crate::program::is_skep(),
        no_interpolation: matches.flag("skip-interpolation"),
        profiles: texts("profile"),
        env_files: texts("env-file"),
        variables: String::new(),
        is_shown: false,
        builds: false,
        sops_keys: None,
    })
}

async fn config(_: &Context, matches: &Matches) -> Result<(), CliError> {
    let loaded = load(&LoadOptions {
        is_shown: true,
        ..load_options(matches)?
    })?;
    loaded
        .warnings
        .iter()
        .for_each(|warning| eprintln!("{warning}"));
    let text = crate::compose::print(&loaded)?;
    print!("{text}");
    Ok(())
}
