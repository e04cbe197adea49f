//! Coverage-guided fuzzing with the stable compiler.
//!
//! Only skep's crates are instrumented with LLVM's edge counters. Dependencies are reused from other builds
//! ([`compiler`](crate::compiler)).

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
        // The fuzzer scans a million counters after each input.
        .args(["--config", "profile.dev.package.skep-fuzz.opt-level=3"])
        // Dependencies get the same features as in a test build, so its artifacts are reused.
        .args(["build", "--quiet", "--workspace"])
        .args(["--example", "fuzz"]);
    compiler::set_wrapper(&mut build, Purpose::Fuzz)?;
    run(&mut build)?;
    let fuzzer = compiler::own_path()?
        .with_file_name("examples")
        .join("fuzz");
    run(Command::new(fuzzer).args(args))
}
