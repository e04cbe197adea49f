//! Lints the shell scripts that the program runs on servers.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::run;

const SCRIPTS: [&str; 2] = [
    "crates/clients/cli/src/cmd/servers/setup.sh",
    "crates/features/upgrade/node/src/upgrade.sh",
];

pub fn check() -> Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    run(Command::new("shellcheck")
        .current_dir(root)
        .arg("--shell=sh")
        .args(SCRIPTS))
    .context("lint the shell scripts (cargo xtask install brings shellcheck)")
}
