//! `cargo xtask test`: builds, lints and runs all tests.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, anyhow, ensure};

use crate::compiler::{self, Purpose};
use crate::{FAKES, arm, cargo, dashboard, dependencies, install, run, scripts};

const WORKSPACE: [&str; 3] = ["--workspace", "--features", FAKES];
/// The tests that start daemons, as a filter of nextest.
const HOST_TESTS: &str = "package(=skep) and kind(test)";

pub fn test(filter: &[String]) -> Result<()> {
    install()?;
    let nextest = Command::new("cargo")
        .args(["nextest", "--version"])
        .output();
    let has_nextest = nextest.is_ok_and(|it| it.status.success());
    let runner: &[&str] = if has_nextest {
        &["nextest", "run"]
    } else {
        &["test"]
    };
    if !filter.is_empty() {
        // First, so that tests which start the program find it fresh.
        run(build(Command::new("cargo")).arg("--all-targets"))?;
        return run(tests(runner).args(WORKSPACE).args(filter));
    }
    cargo(&["fmt", "--all", "--check"])?;
    dashboard::check()?;
    scripts::check()?;
    dependencies::check()?;
    if has_nextest {
        host_tests_first()?;
    } else {
        run(linting(build(Command::new("cargo")))?.arg("--all-targets"))?;
        run(linting(tests(runner))?.args(WORKSPACE))?;
    }
    arm::test_if_at_hand()
}

/// Tests with daemons wait much of their time. The other tests are built meanwhile, at the lowest priority.
fn host_tests_first() -> Result<()> {
    let targets = host_test_targets()?;
    run(linting(build(Command::new("cargo")))?
        .arg("--bins")
        .args(&targets))?;
    // With this list nextest does not wait for cargo's lock.
    let binaries = compiler::own_path()?.with_file_name("host-tests.json");
    let mut list = linting(Command::new("cargo"))?;
    list.args([
        "nextest",
        "list",
        "--list-type=binaries-only",
        "--message-format=json",
    ]);
    run(list
        .args(WORKSPACE)
        .args(&targets)
        .stdout(File::create(&binaries)?))?;

    let mut niced = Command::new("nice");
    niced.args(["-n", "19", "cargo"]);
    let mut others = linting(build(niced))?;
    others.args(["--all-targets", "--quiet"]);
    let others = std::thread::spawn(move || run(&mut others));
    let nextest = || tests(&["nextest", "run"]);
    let hosts = run_keeping_failures(
        nextest()
            .args(["-E", HOST_TESTS, "--binaries-metadata"])
            .arg(&binaries),
    );
    others
        .join()
        .map_err(|_| anyhow!("the thread of the build panicked"))??;
    let rest = format!("not ({HOST_TESTS})");
    let rest = run(linting(nextest())?.args(WORKSPACE).args(["-E", &rest]));
    hosts.and(rest)
}

/// Runs nextest. The error repeats the names and panic messages of failed tests, which thousands of lines may follow.
fn run_keeping_failures(nextest: &mut Command) -> Result<()> {
    let mut child = nextest.stderr(Stdio::piped()).spawn()?;
    let output = BufReader::new(child.stderr.take().context("read nextest's output")?);
    let (mut kept, mut lines_to_keep) = (String::new(), 0);
    for line in output.split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        eprintln!("{line}");
        let first = line.split_whitespace().next().unwrap_or_default();
        if line.contains("panicked at") {
            lines_to_keep = 4;
        } else if matches!(first, "FAIL" | "TIMEOUT" | "Summary") || first.starts_with("SIG") {
            lines_to_keep = 1;
        }
        if lines_to_keep > 0 {
            lines_to_keep -= 1;
            kept.extend(line.chars().take(600).chain(['\n']));
        }
    }
    ensure!(
        child.wait()?.success(),
        "tests with daemons failed:\n{kept}"
    );
    Ok(())
}

/// Cargo's flags for the integration tests of the package `skep`.
fn host_test_targets() -> Result<Vec<String>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/skep/tests");
    let mut targets = Vec::new();
    for entry in folder.read_dir().context("list the tests of skep")? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "rs") || path.join("main.rs").exists() {
            targets.extend(
                path.file_stem()
                    .map(|name| format!("--test={}", name.display())),
            );
        }
    }
    Ok(targets)
}

fn build(mut cargo: Command) -> Command {
    cargo.arg("build").args(WORKSPACE);
    cargo
}

fn tests(runner: &[&str]) -> Command {
    let mut cargo = Command::new("cargo");
    cargo.args(runner).arg("--no-fail-fast");
    // Many tests wait for something else than a processor. A flag of the caller's counts more.
    let processors = std::thread::available_parallelism().map_or(1, |count| count.get());
    cargo.env("NEXTEST_TEST_THREADS", (3 * processors).to_string());
    cargo
}

/// Has clippy compile the workspace's crates: what it warns of is an error.
fn linting(mut cargo: Command) -> Result<Command> {
    compiler::stand_in(&mut cargo, Purpose::Lint)?;
    Ok(cargo)
}
