//! `build`: the client's side of an image build, over BuildKit's protocol.
//!
//! - [`source`]: where the context and the Dockerfile are.
//! - [`request`]: flags as attributes of the build.
//! - [`output`]: where results go.
//! - [`session`]: what the daemon may ask for while it builds: files, secrets, credentials.
//! - [`run`]: the two connections.
//! - [`progress`]: what the user sees.

mod output;
mod progress;
mod request;
mod run;
mod secrets;
mod session;
mod source;

use std::collections::BTreeMap;

use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Arity, Command, command, parse};

/// Flags that the classic builder had and no result depends on, and those that are refused by name.
const FLAGS: &str = "--add-host list\n--allow list\n--annotation list\n--attest list\n--build-arg list
--build-context list\n--cache-from list\n--cache-to list\n--cgroup-parent string\n--compress @hidden
-f, --file string\n--force-rm @hidden\n--iidfile string\n--label list\n--load\n--metadata-file string
--network string\n--no-cache\n--no-cache-filter list\n-o, --output list\n--platform list
--progress string=auto\n--provenance string\n--pull\n--push\n-q, --quiet\n--rm=true @hidden\n--sbom string
--secret list\n--shm-size bytes\n--ssh list\n-t, --tag list\n--target string\n--ulimit list
--cpu-period int64 @hidden\n--cpu-quota int64 @hidden\n-c, --cpu-shares int64 @hidden
--cpuset-cpus string @hidden\n--cpuset-mems string @hidden\n--isolation string @hidden
-m, --memory bytes @hidden\n--memory-swap bytes @hidden\n--security-opt list @hidden\n--squash @hidden";

pub(super) const COMMANDS: &[Command] = &[
    command(
        "image build",
        &["build", "builder build"],
        "[OPTIONS] PATH | URL | -",
        "Run a Dockerfile to make an image",
        Arity::Exactly(1),
        FLAGS,
        |c, m| Box::pin(run::build(c, m, BTreeMap::new())),
    ),
    command(
        "builder prune",
        &[],
        "",
        "Delete cached build steps",
        Arity::None,
        "-a, --all\n--filter filter\n-f, --force\n--keep-storage bytes",
        |c, m| Box::pin(super::prune::builds(c, m)),
    ),
];

/// Runs `build` for another command.
pub(super) async fn with_arguments(
    context: &Context,
    arguments: &[String],
    secrets: BTreeMap<String, Vec<u8>>,
    quiet: bool,
) -> Result<(), CliError> {
    let words = [&[format!("--quiet={quiet}")], arguments].concat();
    let matches =
        parse(&COMMANDS[0], "build", &words).map_err(|error| CliError::new(error.to_string()))?;
    run::build(context, &matches, secrets).await
}
