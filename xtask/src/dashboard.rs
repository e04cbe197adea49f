//! The dashboard's JavaScript: its types, which are written as comments, and its format.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::{clients, run};

fn assets() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/clients/dashboard/assets")
}

/// Fails where a type is wrong or a file is not formatted.
pub fn check() -> Result<()> {
    run(Command::new("tsc").arg("--project").arg(assets()))
        .context("check the dashboard's types (Debian: node-typescript; cargo xtask install)")?;
    run(formatter().arg("--check")).context(
        "check the dashboard's format (cargo xtask fmt formats it; cargo xtask install brings oxfmt)",
    )
}

pub fn format() -> Result<()> {
    run(&mut formatter()).context("format the dashboard (cargo xtask install brings oxfmt)")
}

/// Its settings are in the folder, `.oxfmtrc.json`.
fn formatter() -> Command {
    let mut command = Command::new(clients::program("oxfmt"));
    command.current_dir(assets());
    command
}
