//! The few packages that are installed on this machine itself. None has a service.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};

use crate::command::run;

/// Needed to install the test tools and list the sources: a file relative to a folder in `PATH`, and its package.
const FOR_TESTS: [(&str, &str); 4] = [
    ("mmdebstrap", "mmdebstrap"),
    (
        "../share/keyrings/debian-archive-keyring.gpg",
        "debian-archive-keyring",
    ),
    ("gpg", "gpg"),
    ("git", "git"),
];

/// The C library, linker and emulator for ARM64.
const FOR_ARM: [(&str, &str); 3] = [
    ("../aarch64-linux-gnu/lib/libc.a", "libc6-dev-arm64-cross"),
    ("aarch64-linux-gnu-gcc", "gcc-aarch64-linux-gnu"),
    ("qemu-aarch64", "qemu-user"),
];

pub fn install_for_tests() -> Result<()> {
    install_all(&FOR_TESTS)
}

pub fn install_for_arm() -> Result<()> {
    install_all(&FOR_ARM)
}

fn install_all(needed: &[(&str, &'static str)]) -> Result<()> {
    let missing: Vec<_> = needed
        .iter()
        .filter(|(program, _)| !is_installed(program))
        .map(|(_, package)| *package)
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    eprintln!("xtask: installing {}", missing.join(" "));
    if !is_installed("apt-get") {
        bail!(
            "the tests need {}: install them with this system's package manager",
            missing.join(", ")
        );
    }
    run(Command::new("apt-get").args(["update", "-qq"]))?;
    run(Command::new("apt-get")
        .args(["install", "-y", "-qq", "--no-install-recommends"])
        .args(&missing)
        .env("DEBIAN_FRONTEND", "noninteractive")
        // Ubuntu's needrestart would restart services.
        .env("NEEDRESTART_SUSPEND", "1"))
}

fn is_installed(program: &str) -> bool {
    let path = std::env::var("PATH").unwrap_or_default();
    path.split(':')
        .chain(["/usr/sbin", "/sbin"])
        .any(|dir| Path::new(dir).join(program).exists())
}
