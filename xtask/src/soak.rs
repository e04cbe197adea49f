//! `cargo xtask soak`: runs `crates/skep/tests/soak` with one new seed after the other.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};

use crate::command::{cargo, repository, run as run_command};
use crate::compiler::{self, Purpose};
use crate::tools;

/// The steps of each seed, unless `SKEP_STEPS` says otherwise.
const STEPS: &str = "20";

/// The release that workers start with in a mixed swarm.
const OLD_RELEASE: &str = "be4ad317";

/// Builds that release from the history of this repository. Returns the path of its program.
fn build_old_release() -> Result<PathBuf> {
    let root = repository();
    let source = root.join("target").join(OLD_RELEASE);
    if !source.exists() {
        let clone = ["clone", "--quiet", "--no-checkout"];
        run_command(Command::new("git").args(clone).args([root, &source]))?;
    }
    let inside = |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        run_command(
            command
                .args(args)
                .current_dir(&source)
                .env_remove("CARGO_TARGET_DIR"),
        )
    };
    inside("git", &["checkout", "--quiet", OLD_RELEASE])?;
    inside("cargo", &["build", "--locked", "--package", "skep"])?;
    Ok(source.join("target/x86_64-unknown-linux-gnu/debug/skep"))
}

/// Stops at the first seed that fails. With `SKEP_SEED`, runs only that one.
pub fn run(args: &[String]) -> Result<()> {
    let (flags, numbers): (Vec<_>, Vec<_>) = args.iter().partition(|it| *it == "--mixed");
    let minutes: u64 = match numbers.first() {
        Some(text) => text.parse().context("invalid number of minutes")?,
        None => 10,
    };
    let steps = std::env::var("SKEP_STEPS").unwrap_or_else(|_| STEPS.to_owned());
    tools::install()?;
    let old = (!flags.is_empty()).then(build_old_release).transpose()?;
    let soak = |seed: &str| {
        let mut command = cargo(&["test", "--quiet", "--workspace", &tools::runner_argument()?]);
        compiler::set_wrapper(&mut command, Purpose::Lint)?;
        command.args(["--test", "daemons", "--", "--nocapture", "under_faults"]);
        command.envs(old.iter().map(|program| ("SKEP_OLD", program)));
        run_command(command.env("SKEP_SEED", seed).env("SKEP_STEPS", &steps))
    };
    if let Ok(seed) = std::env::var("SKEP_SEED") {
        return soak(&seed);
    }
    let end = Instant::now() + Duration::from_secs(minutes * 60);
    while Instant::now() < end {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
        soak(&now.as_secs().to_string())?;
    }
    Ok(())
}
