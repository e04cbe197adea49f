//! `cargo xtask soak`: runs `crates/skep/tests/soak` with one new seed after the other.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};

use crate::command::{cargo, run as run_command};
use crate::compiler::{self, Purpose};
use crate::{released, tools};

/// The steps of each seed, unless `SKEP_STEPS` says otherwise.
const STEPS: &str = "20";

/// Stops at the first seed that fails. With `SKEP_SEED`, runs only that one.
pub fn run(args: &[String]) -> Result<()> {
    let (flags, numbers): (Vec<_>, Vec<_>) = args.iter().partition(|it| *it == "--mixed");
    let minutes: u64 = match numbers.first() {
        Some(text) => text.parse().context("invalid number of minutes")?,
        None => 10,
    };
    let steps = std::env::var("SKEP_STEPS").unwrap_or_else(|_| STEPS.to_owned());
    tools::install()?;
    let old = flags.first().map(|_| released::build());
    let old = old.transpose()?;
    let soak = |seed: &str| {
        let mut command = cargo(&["test", "--quiet", "--workspace", &tools::runner_argument()?]);
        compiler::set_wrapper(&mut command, Purpose::Test)?;
        command.args(["--test", "daemons", "--", "--nocapture", "under_faults"]);
        command.arg("--test-threads=1");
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
