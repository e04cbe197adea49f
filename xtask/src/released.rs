//! Builds the previous release from the history of this repository.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::command::{remove_package_variables, repository, run};

/// The commit of 0.3.0, from which the tests of upgrades start.
const PREVIOUS_RELEASE: &str = "e649abcf";

/// Returns the path of the program.
pub fn build() -> Result<PathBuf> {
    let root = repository();
    let source = root.join("target").join(PREVIOUS_RELEASE);
    if !source.exists() {
        let clone = ["clone", "--quiet", "--no-checkout"];
        run(Command::new("git").args(clone).args([root, &source]))?;
    }
    let inside = |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        remove_package_variables(&mut command);
        command.env_remove("CARGO_TARGET_DIR");
        command.env("CARGO_INCREMENTAL", "0");
        run(command.args(args).current_dir(&source))
    };
    inside("git", &["checkout", "--quiet", PREVIOUS_RELEASE])
        .with_context(|| format!("the Git history must have the release {PREVIOUS_RELEASE}"))?;
    inside("cargo", &["build", "--locked", "--package", "skep"])?;
    Ok(source.join("target/x86_64-unknown-linux-gnu/debug/skep"))
}
