//! Builds earlier releases from the history of this repository.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::command::{remove_package_variables, repository, run};

pub const PREVIEW_3: &str = "be4ad317";
pub const VERSION_0_2: &str = "e76a3f7f";

/// Returns the path of the program.
pub fn build(commit: &str) -> Result<PathBuf> {
    let root = repository();
    let source = root.join("target").join(commit);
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
    inside("git", &["checkout", "--quiet", commit])
        .with_context(|| format!("the Git history must have the release {commit}"))?;
    inside("cargo", &["build", "--locked", "--package", "skep"])?;
    Ok(source.join("target/x86_64-unknown-linux-gnu/debug/skep"))
}
