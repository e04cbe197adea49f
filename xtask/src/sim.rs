//! `cargo xtask sim N`: the simulation of skep-store with many seeds, on all cores.

use std::process::Command;
use std::time::SystemTime;

use anyhow::{Context, Result, bail};

use crate::command::run as run_command;

/// Optimised, since thousands of runs cost more than one build.
const BUILD_ARGS: [&str; 7] = [
    "--release",
    "--package",
    "skep-store",
    "--features",
    "testing",
    "--test",
    "store",
];

/// Runs N new seeds. On failure, the test prints the seed and how to replay it.
pub fn run(args: &[String]) -> Result<()> {
    let count: u64 = match args.first() {
        Some(text) => text.parse().context("invalid number of seeds")?,
        None => 5_000,
    };
    let cargo = |verb: &[&str]| {
        let mut command = Command::new("cargo");
        command.args(verb).args(BUILD_ARGS);
        // As strict as a build of the tests.
        command.env("CARGO_PROFILE_RELEASE_DEBUG_ASSERTIONS", "true");
        command.env("CARGO_PROFILE_RELEASE_OVERFLOW_CHECKS", "true");
        command
    };
    run_command(&mut cargo(&["test", "--no-run"]))?;
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    let first = since.as_secs() * 1_000_000;
    let share = count.div_ceil(cores);
    let mut running = Vec::new();
    for core in 0..cores {
        let mut command = cargo(&["test", "--quiet"]);
        command.args(["--", "never_tried", "--nocapture"]);
        command.env("SKEP_FIRST_SEED", (first + core * share).to_string());
        command.env("SKEP_SEEDS", share.to_string());
        running.push(command.spawn().context("start cargo")?);
    }
    let ended: Vec<_> = running.iter_mut().map(std::process::Child::wait).collect();
    for status in ended {
        if !status?.success() {
            bail!("a seed failed: SKEP_SEED=<seed> cargo xtask full skep-store everything_at_once");
        }
    }
    Ok(())
}
