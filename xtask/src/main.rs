//! Developer commands. `cargo xtask` alone lists them: the index of what a developer can do.

mod arm;
mod bench;
mod clients;
mod compiler;
mod conda;
mod dashboard;
mod debian;
mod dependencies;
mod fuzz;
mod package;
mod packages;
mod peer;
mod plugins;
mod scripts;
mod sim;
mod soak;
mod suite;

use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};

const HELP: &str = "\
usage: cargo xtask COMMAND

  check            formatting, lints, documentation, dependencies, the edges between crates
  fmt              formats the Rust code and the dashboard's JavaScript
  test [FILTER]    everything CI runs: installs what the tests need, lints, then runs all of them
  bench [NAME...]  the figures of docs/figures.md, beside the newest dockerd that runs here
  arm              tests of what differs between processors, for ARM64, run by qemu-user
  sim [N]          N simulated quorums (5000) with seeds never tried before, on all cores
  soak [MINUTES]   a swarm under faults with new seeds, for 10 minutes; SKEP_SEED replays one,
                   and with --mixed the workers start with the last release
  fuzz [NAME] [S]  feeds parsers with bytes that lead to new places in them, S (60) seconds each;
                   tests/skep-fuzz names them, --keep keeps what was found in its corpus
  package          a .deb, an .rpm and a .tar.gz in target/package; --profile P (dist), --target T
  vm COMMAND       ordinary servers in QEMU, with the packages tried on them; without COMMAND: what there is
  advisories       looks the dependencies up in the list of known flaws, which it fetches from GitHub
  proto            regenerates the Rust code of the .proto files
  install          only installs what the tests need (Debian packages, as root; Python's and conda-forge's into target)
";

/// Fakes that tests of several crates share.
const FAKES: &str = "skep-agent/testing,skep-node/testing,skep-store/testing";

fn main() -> ExitCode {
    if let Some(code) = compiler::as_rustc() {
        return code;
    }
    let args: Vec<String> = std::env::args().skip(1).collect();
    let result = match args.first().map(String::as_str) {
        Some("check") => check(),
        Some("fmt") => format(),
        Some("test") => suite::test(&args[1..]),
        Some("fuzz") => fuzz::fuzz(&args[1..]),
        Some("bench") => bench::run(&args[1..]),
        Some("sim") => sim::run(&args[1..]),
        Some("soak") => install().and_then(|()| soak::run(&args[1..])),
        Some("arm") => arm::test(),
        Some("package") => package::package(&args[1..]),
        Some("vm") => package::vm(&args[1..]),
        Some("proto") => cargo(&["run", "--quiet", "--package", "skep-codegen"]),
        Some("advisories") => dependencies::advisories(),
        Some("install") => install(),
        _ => {
            print!("{HELP}");
            return if args.is_empty() {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            };
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn check() -> Result<()> {
    lint()?;
    dashboard::check()?;
    scripts::check()?;
    dependencies::check()?;
    run(Command::new("cargo")
        .args(["doc", "--workspace", "--no-deps", "--quiet"])
        .env("RUSTDOCFLAGS", "-D warnings"))?;
    cargo(&["test", "--quiet", "--package", "xtask"])
}

/// The formatter and clippy, over all code, tests too.
fn lint() -> Result<()> {
    cargo(&["fmt", "--all", "--check"])?;
    cargo(&[
        "clippy",
        "--quiet",
        "--workspace",
        "--all-targets",
        "--features",
        FAKES,
        "--",
        "-D",
        "warnings",
    ])
}

fn format() -> Result<()> {
    cargo(&["fmt", "--all"])?;
    dashboard::format()
}

/// What the tests need beyond cargo.
fn install() -> Result<()> {
    packages::install()?;
    clients::install()?;
    conda::install()?;
    // Tests of the move from Docker start it, and what it cannot do the installed one can.
    peer::fetch()?.context(
        "no dockerd of Debian sid or trixie runs here, and tests of the migration need one",
    )?;
    plugins::install()
}

fn cargo(args: &[&str]) -> Result<()> {
    run(Command::new("cargo").args(args))
}

/// Runs a command to its end; its failure is ours.
fn run(command: &mut Command) -> Result<()> {
    // Cargo tells this program which package it is of. Build scripts would take that for a change, and most crates
    // would be recompiled after each command of another kind.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
    let status = command
        .status()
        .with_context(|| format!("start {command:?}"))?;
    if !status.success() {
        bail!("{command:?} ended with {status}");
    }
    Ok(())
}
