//! Fuzzing guided by coverage, with the stable compiler.
//!
//! skep's own crates are compiled with LLVM's counters of edges; what they depend on is not, and is
//! taken as it is from other builds ([`compiler`](crate::compiler)).

use std::process::Command;

use anyhow::Result;

use crate::command::run;
use crate::compiler::{self, Purpose};

/// A byte for each edge. `skep-fuzz` has the function that receives their location.
pub const COUNTERS: [&str; 3] = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=3",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
];

pub fn fuzz(args: &[String]) -> Result<()> {
    let mut build = Command::new("cargo");
    build
        // It looks at a million counters after each input.
        .args(["--config", "profile.dev.package.skep-fuzz.opt-level=3"])
        // Of the whole workspace, with what tests need: so the crates that skep depends on have the
        // features that they have in a build of the tests, and are taken from there.
        .args(["build", "--quiet", "--workspace"])
        .args(["--example", "fuzz"])
        // Built once for a run, by and large: what would speed up the next build is not worth its room.
        .env("CARGO_INCREMENTAL", "0");
    compiler::stand_in(&mut build, Purpose::Fuzz)?;
    run(&mut build)?;
    let fuzzer = compiler::own_path()?
        .with_file_name("examples")
        .join("fuzz");
    run(Command::new(fuzzer).args(args))
}
