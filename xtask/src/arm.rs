//! Cross-compilation for ARM64, and `cargo xtask arm`: the architecture-specific tests, run by `qemu-user`.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::command::run;
use crate::packages;

pub const TARGET: &str = "aarch64-unknown-linux-gnu";
/// Crates whose unit tests can run under emulation.
const CRATES: [&str; 3] = ["skep-objects", "skep-runtime", "skep-template"];
/// Tests of system calls that `qemu-user` does not have: `openat2` and `bpf`.
const SKIPPED: [&str; 3] = [
    "links_never_leave_the_root",
    "a_part_is_within_or_refused",
    "the_kernel_takes_the_program",
];

pub fn test() -> Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--target", TARGET, "--lib"]);
    cargo.args(CRATES.iter().flat_map(|name| ["--package", name]));
    cargo.arg("--");
    cargo.args(SKIPPED.iter().flat_map(|name| ["--skip", name]));
    prepare(&mut cargo)?;
    run(&mut cargo)
}

/// Runs the tests if the ARM64 standard library is installed. Otherwise reports them as skipped.
pub fn test_if_installed() -> Result<()> {
    if has_library()? {
        return test();
    }
    eprintln!("xtask: NOT RUN: the tests for ARM64 (`cargo xtask arm`)");
    Ok(())
}

/// Configures cargo to cross-compile for ARM64, unless this machine is one.
pub fn prepare(cargo: &mut Command) -> Result<()> {
    if cfg!(target_arch = "aarch64") {
        return Ok(());
    }
    require_library()?;
    packages::install_for_arm()?;
    for (setting, program) in [
        ("LINKER", "aarch64-linux-gnu-gcc"),
        ("RUNNER", "qemu-aarch64"),
    ] {
        cargo.env(
            format!("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_{setting}"),
            program,
        );
    }
    Ok(())
}

/// Fails unless the standard library for ARM64 is installed.
pub fn require_library() -> Result<()> {
    ensure!(
        has_library()?,
        "this Rust has no standard library for ARM64: run `rustup target add {TARGET}`"
    );
    Ok(())
}

fn has_library() -> Result<bool> {
    let rustc = Command::new("rustc").args(["--print", "sysroot"]).output();
    let sysroot = String::from_utf8(rustc.context("start rustc")?.stdout)?;
    let libraries = Path::new(sysroot.trim()).join("lib/rustlib");
    Ok(libraries.join(TARGET).join("lib").is_dir())
}
