//! Checks of the sources and the documentation, which need no build of the product.

use std::process::Command;

use anyhow::{Context as _, Result};

use crate::command::{cargo, repository, run};
use crate::compiler::{self, Purpose};
use crate::tools;

const DASHBOARD: &str = "crates/clients/dashboard/assets";
/// The shell scripts that set servers up, and upgrade them.
const SCRIPTS: [&str; 8] = [
    "packaging/files/download.sh",
    "packaging/files/get.sh",
    "crates/clients/cli/src/cmd/servers/setup.sh",
    "crates/base/client/src/upgrade/upgrade.sh",
    "crates/features/backup/node/src/database/mariadb.sh",
    "crates/features/backup/node/src/database/postgres.sh",
    "crates/features/backup/node/src/database/redis.sh",
    "crates/features/backup/node/src/database/sqlite.sh",
];

/// `cargo xtask check`: also runs clippy by itself, and rustdoc.
pub fn all() -> Result<()> {
    tools::install()?;
    rust_sources()?;
    other_sources()?;
    run(cargo(&["clippy", "--quiet", "--workspace", "--all-targets"]).args(["--", "-Dwarnings"]))?;
    run(cargo(&["doc", "--workspace", "--no-deps", "--quiet"]).env("RUSTDOCFLAGS", "-D warnings"))
}

/// The format, if this Rust can check it, and the rules in `xtask/tests`.
pub fn rust_sources() -> Result<()> {
    if compiler::can_lint() {
        run(&mut cargo(&["fmt", "--all", "--check"])).context("`cargo xtask fmt` fixes this")?;
    }
    let mut rules = cargo(&["test", "--quiet", "--package", "xtask"]);
    compiler::set_wrapper(&mut rules, Purpose::Test)?;
    run(&mut rules)
}

/// JavaScript, shell scripts, workflows and licences. These need the test tools, and so root.
pub fn other_sources() -> Result<()> {
    if !tools::are_usable() {
        return Ok(());
    }
    run(&mut in_dashboard("clients/node_modules/.bin/tsc")?)
        .context("check the dashboard's types")?;
    run(in_dashboard("clients/bin/oxfmt")?.arg("--check"))
        .context("`cargo xtask fmt` fixes this")?;
    let mut shellcheck = tools::command("shellcheck")?;
    run(shellcheck
        .current_dir(repository())
        .arg("--shell=sh")
        .args(SCRIPTS))?;
    run(tools::command(tools::path("conda/bin/actionlint"))?.current_dir(repository()))?;
    // Some crates name their licence only in a file.
    run(cargo_deny().args(["--allow", "no-license-field", "bans", "licenses", "sources"]))
}

/// The advisory database is on GitHub, which not every machine can reach, so only this command fetches it.
pub fn advisories() -> Result<()> {
    tools::install()?;
    run(cargo_deny().arg("advisories"))
}

pub fn format() -> Result<()> {
    run(&mut cargo(&["fmt", "--all"]))?;
    if !tools::are_usable() {
        eprintln!("xtask: NOT RUN without root: the formatter of the dashboard's JavaScript");
        return Ok(());
    }
    tools::install()?;
    run(&mut in_dashboard("clients/bin/oxfmt")?)
}

/// The settings of these tools are in the dashboard's folder.
fn in_dashboard(tool: &str) -> Result<Command> {
    let mut command = tools::command(tools::path(tool))?;
    command.current_dir(repository().join(DASHBOARD));
    Ok(command)
}

fn cargo_deny() -> Command {
    let mut command = Command::new(tools::outer_path("clients/bin/cargo-deny"));
    command.current_dir(repository()).arg("check");
    command
}
