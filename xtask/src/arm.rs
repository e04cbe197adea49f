//! Cross-compilation for ARM64, and `cargo xtask arm`: the architecture-specific tests, run by `qemu-user`.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::command::run;
use crate::debian::{self, Archive};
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
/// Debian's newer Rust, which its browsers are built with, for both architectures.
const COMPILER: [&str; 3] = [
    "rustc-web",
    "libstd-rust-web-dev:amd64",
    "libstd-rust-web-dev:arm64",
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

/// Configures cargo to cross-compile for ARM64, unless this machine is one. If the target is not installed
/// (`rustup target add`), downloads Debian's compiler and standard library.
pub fn prepare(cargo: &mut Command) -> Result<()> {
    if cfg!(target_arch = "aarch64") {
        return Ok(());
    }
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
    if !has_library()? {
        cargo.env("RUSTC", debian_compiler()?);
    }
    Ok(())
}

fn has_library() -> Result<bool> {
    let rustc = Command::new("rustc").args(["--print", "sysroot"]).output();
    let sysroot = String::from_utf8(rustc.context("start rustc")?.stdout)?;
    let libraries = Path::new(sysroot.trim()).join("lib/rustlib");
    Ok(libraries.join(TARGET).join("lib").is_dir())
}

/// Downloads the compiler into `target` once, and returns its path.
fn debian_compiler() -> Result<PathBuf> {
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target");
    let folder = target.canonicalize()?.join("debian-rust");
    let program = folder.join("rustc");
    if program.exists() {
        return Ok(program);
    }
    eprintln!("xtask: fetching Debian's Rust: this one has no library for ARM64");
    let archive = Archive {
        release: &debian::release()?,
        architectures: &["amd64", "arm64"],
    };
    // libc must match this machine's dynamic loader.
    let is_library = |name: &str| name.starts_with("lib") && !name.starts_with("libc6");
    archive.unpack(&COMPILER, is_library, &folder)?;
    let at = folder.display();
    let libraries = format!("{at}/usr/lib/x86_64-linux-gnu:{at}/lib/x86_64-linux-gnu");
    let script = format!(
        "#!/bin/sh\nLD_LIBRARY_PATH='{libraries}' exec '{at}/usr/bin/rustc' --sysroot '{at}/usr' \"$@\"\n"
    );
    let unfinished = folder.join("rustc.part");
    std::fs::write(&unfinished, script)?;
    std::fs::set_permissions(&unfinished, std::fs::Permissions::from_mode(0o755))?;
    std::fs::rename(&unfinished, &program)?;
    Ok(program)
}
