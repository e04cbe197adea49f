//! `cargo xtask quick`, `test` and `full`. `docs/internals/testing.md` describes the tiers.

mod failures;
mod nextest;
mod selection;
mod sources;
mod tiers;

use std::process::Command;
use std::time::Instant;

use anyhow::{Result, anyhow};

use self::nextest::{Nextest, Tier};
use self::selection::Selection;
use crate::command::{cargo, repository, run};
use crate::compiler::{self, LINTED_VERSION, Purpose};
use crate::{arm, checks, released, tools};

pub fn quick(args: &[String]) -> Result<()> {
    run_part(Tier::Test, args)
}

pub fn test() -> Result<()> {
    run_whole(Tier::Test)
}

pub fn full(args: &[String]) -> Result<()> {
    if args.last().is_none_or(|it| it.contains("upgrade")) {
        released::build()?;
    }
    if !args.is_empty() {
        return run_part(Tier::Full, args);
    }
    run_whole(Tier::Full)?;
    // nextest does not run the examples in documentation comments.
    let mut examples = cargo(&["test", "--quiet", "--doc"]);
    compiler::set_wrapper(&mut examples, Purpose::Test)?;
    run(examples.args(Selection::all().arguments()))?;
    arm::test_if_installed()
}

/// `cargo xtask bench latency`.
pub fn latency() -> Result<()> {
    Nextest::install(Tier::Latency)?.run(&Selection::all())
}

fn run_part(tier: Tier, args: &[String]) -> Result<()> {
    let selection = Selection::parse(args, &sources::packages()?)?;
    let result = Nextest::install(tier)?.run(&selection);
    print_omissions();
    result
}

/// No build runs beside the tests, because it would make their daemons time out.
fn run_whole(tier: Tier) -> Result<()> {
    let mut times = Vec::new();
    let nextest = std::thread::scope(|scope| {
        // The installation mostly waits for downloads, or uses one core.
        let installation = scope.spawn(|| Nextest::install(tier));
        timed(&mut times, "Rust checks", checks::rust_sources)?;
        timed(&mut times, "build", build_all)?;
        let installed = timed(&mut times, "waiting for tools", || installation.join());
        installed.map_err(|_| anyhow!("the installation of the tools panicked"))?
    })?;
    timed(&mut times, "other checks", || {
        checks::other_sources()?;
        tiers::check(&nextest.list()?, &sources::packages()?)
    })?;
    // Otherwise the first fsync of a daemon would wait for the gigabytes that the build has written.
    run(Command::new("sync").arg("--file-system").arg(repository()))?;
    let result = timed(&mut times, "tests", || nextest.run(&Selection::all()));
    eprintln!("xtask: {}", times.join(", "));
    if tier == Tier::Test {
        eprintln!("xtask: `cargo xtask full` also runs the long and the random tests");
    } else if !nextest::has_sys_resource() {
        eprintln!("xtask: NOT RUN: the tests that need the capability SYS_RESOURCE");
    }
    print_omissions();
    result
}

/// Builds and lints what nextest will run.
fn build_all() -> Result<()> {
    let mut build = cargo(&["test", "--locked", "--no-run", "--timings"]);
    compiler::set_wrapper(&mut build, Purpose::Test)?;
    run(build.args(Selection::all().arguments()))
}

fn timed<T>(times: &mut Vec<String>, phase: &str, work: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let result = work();
    times.push(format!("{phase} {} s", start.elapsed().as_secs()));
    result
}

fn print_omissions() {
    if !compiler::can_lint() {
        eprintln!(
            "xtask: NOT RUN: rustfmt and clippy, which must be those of Rust {LINTED_VERSION}"
        );
    }
    if !tools::are_usable() {
        eprintln!(
            "xtask: NOT RUN without root: the checks of JavaScript, shell scripts and licences, and the tests that \
             need daemons, namespaces, mounts or other programs (profile `unprivileged` in .config/nextest.toml)"
        );
    }
}
