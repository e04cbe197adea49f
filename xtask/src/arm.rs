//! ARM64 from other machines: the compiler for it, and `cargo xtask arm`, the tests of what differs between
//! processors, run by `qemu-user`.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::command::run;
use crate::debian::{self, Archive};
use crate::packages;

pub const TARGET: &str = "aarch64-unknown-linux-gnu";
/// Crates that need no more of a machine than a processor.
const CRATES: [&str; 3] = ["skep-objects", "skep-runtime", "skep-template"];
/// Tests of system calls that `qemu-user` does not have: `openat2` and `bpf`.
const LEFT_OUT: [&str; 3] = [
    "links_never_leave_the_root",
    "a_part_is_within_or_refused",
    "the_kernel_takes_the_program",
];
/// Debian's newer Rust, which its browsers are built with, for both processors.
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
    cargo.args(LEFT_OUT.iter().flat_map(|name| ["--skip", name]));
    prepare(&mut cargo)?;
    run(&mut cargo)
}

/// The same as a part of all tests, where that takes no other compiler: it says what it leaves out.
pub fn test_if_at_hand() -> Result<()> {
    if has_library()? {
        return test();
    }
    eprintln!("xtask: NOT RUN: the tests for ARM64 (`cargo xtask arm`)");
    Ok(())
}

/// Has cargo find all that it needs to build for ARM64. Where Rust has no standard library for it
/// (`rustup target add` brings that), Debian's compiler is fetched, with a library of its own.
pub fn prepare(cargo: &mut Command) -> Result<()> {
    packages::install_for_arm()?;
    if !has_library()? {
        cargo.env("RUSTC", debian_s_compiler()?);
    }
    Ok(())
}

fn has_library() -> Result<bool> {
    let rustc = Command::new("rustc").args(["--print", "sysroot"]).output();
    let sysroot = String::from_utf8(rustc.context("start rustc")?.stdout)?;
    let libraries = Path::new(sysroot.trim()).join("lib/rustlib");
    Ok(libraries.join(TARGET).join("lib").is_dir())
}

/// Its path; fetched once, into the folder of what was built.
fn debian_s_compiler() -> Result<PathBuf> {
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
    // This machine's own C library goes with its own loader.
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
