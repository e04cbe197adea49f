//! Builds and runs tests with nextest. Its profiles, in `.config/nextest.toml`, define the tiers.

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::SystemTime;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use super::failures::Failures;
use super::selection::{FEATURES, Selection};
use crate::command::{cargo, output, remove_package_variables, repository, run};
use crate::compiler::{self, Purpose};
use crate::tools::{self, NEXTEST_VERSION};

/// The seed of tests that take a new one in each run of `full`.
const RUN_SEED: &str = "SKEP_RUN_SEED";
/// nextest's exit code for an empty selection.
const NO_TESTS_RUN: i32 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    Test,
    Full,
    /// The tests that measure a speed, as a benchmark.
    Latency,
}

pub struct Nextest {
    program: PathBuf,
    tier: Tier,
}

impl Tier {
    /// Many tests wait for most of their time. The configuration says how many of these threads a test takes.
    fn threads_per_core(self) -> usize {
        match self {
            Self::Test | Self::Latency => 3,
            Self::Full => 6,
        }
    }
}

impl Nextest {
    /// Installs what the tier needs.
    pub fn install(tier: Tier) -> Result<Self> {
        match tier {
            Tier::Latency => tools::install()?,
            Tier::Full => tools::install_with_newest()?,
            Tier::Test if tools::are_usable() => tools::install()?,
            Tier::Test => {}
        }
        let mut program = tools::outer_path("conda/bin/cargo-nextest");
        if !program.exists() {
            program = install_without_root()?;
        }
        Ok(Self { program, tier })
    }

    /// nextest's list of all tests.
    pub fn list(&self) -> Result<Value> {
        let mut list = self.command("list", &Selection::all())?;
        list.args(["--message-format=json", "--ignore-default-filter"]);
        Ok(serde_json::from_str(&output(&mut list)?)?)
    }

    /// The error has each failed test, its message, and the command that repeats it.
    pub fn run(&self, selection: &Selection) -> Result<()> {
        if self.tier == Tier::Full {
            build_packaging()?;
        }
        let mut nextest = self.command("run", selection)?;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        nextest.arg(format!(
            "--test-threads={}",
            cores * self.tier.threads_per_core()
        ));
        if tools::are_usable() {
            nextest.arg(tools::runner_argument()?);
        }
        if self.tier == Tier::Full && has_sys_resource() {
            nextest.arg("--run-ignored=all");
        }
        if self.tier == Tier::Test {
            // The long simulations run only their first seeds.
            nextest.env("SKEP_SEED_PERCENT", "20");
        }
        let (seed, repeat) = match self.tier {
            Tier::Test => ("1".to_owned(), "cargo xtask quick".to_owned()),
            Tier::Full | Tier::Latency => {
                let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs().to_string();
                let seed = std::env::var(RUN_SEED).unwrap_or(now);
                (seed.clone(), format!("{RUN_SEED}={seed} cargo xtask full"))
            }
        };
        nextest.env(RUN_SEED, &seed).env("PROPTEST_RNG_SEED", &seed);
        let mut child = nextest.stderr(Stdio::piped()).spawn()?;
        let mut failures = Failures::default();
        for line in
            BufReader::new(child.stderr.take().context("read nextest's output")?).split(b'\n')
        {
            let line = String::from_utf8_lossy(&line?).into_owned();
            eprintln!("{line}");
            failures.read(&line);
        }
        let status = child.wait()?;
        if status.code() == Some(NO_TESTS_RUN) && self.tier == Tier::Test {
            bail!("no such test in this tier: try `cargo xtask full` with the same arguments");
        }
        ensure!(
            status.success(),
            "nextest ended with {status}{}",
            failures.report(&repeat)
        );
        Ok(())
    }

    fn command(&self, verb: &str, selection: &Selection) -> Result<Command> {
        let profile = match self.tier {
            Tier::Full => "full",
            Tier::Latency => "latency",
            Tier::Test if tools::are_usable() => "test",
            Tier::Test => "unprivileged",
        };
        let mut command = Command::new(&self.program);
        command.args([
            "nextest",
            verb,
            "--locked",
            "--color=never",
            "--profile",
            profile,
        ]);
        command
            .args(selection.arguments())
            .current_dir(repository());
        remove_package_variables(&mut command);
        let purpose = if selection.is_all() {
            Purpose::Test
        } else {
            Purpose::TestIncrementally
        };
        compiler::set_wrapper(&mut command, purpose)?;
        Ok(command)
    }
}

/// A test of another crate runs this program, so nextest does not build it.
fn build_packaging() -> Result<()> {
    let mut build = cargo(&["build", "--locked", "--package=skep-packaging", FEATURES]);
    // With `--tests`, the dependencies have the features with which they are already built.
    build.args(["--bins", "--tests"]);
    remove_package_variables(&mut build);
    compiler::set_wrapper(&mut build, Purpose::Test)?;
    run(&mut build)
}

/// Whether this process has `CAP_SYS_RESOURCE`, which the tests marked `ignore` need.
pub fn has_sys_resource() -> bool {
    const CAP_SYS_RESOURCE: u64 = 1 << 24;
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let set = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    set.and_then(|set| u64::from_str_radix(set.trim(), 16).ok())
        .is_some_and(|set| set & CAP_SYS_RESOURCE != 0)
}

/// Uses the user's nextest, or compiles one into `target`.
fn install_without_root() -> Result<PathBuf> {
    if Command::new("cargo-nextest")
        .arg("--version")
        .output()
        .is_ok()
    {
        return Ok("cargo-nextest".into());
    }
    let root = repository().join("target/cargo-nextest");
    run(
        cargo(&["install", "--locked", "--debug", "--no-default-features"])
            .args([
                "--features=default-no-update",
                "--config=profile.dev.debug=false",
            ])
            .arg(format!("cargo-nextest@{NEXTEST_VERSION}"))
            .arg("--root")
            .arg(&root),
    )?;
    Ok(root.join("bin/cargo-nextest"))
}
