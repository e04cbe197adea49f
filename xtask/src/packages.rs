//! What the tests need beyond cargo, from Debian.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};

use crate::run;

/// A program that tests start, and the package that brings it.
const NEEDED: [(&str, &str); 32] = [
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("curl", "curl"),
    ("busybox", "busybox-static"),
    ("nginx", "nginx-light"),
    // A load balancer in front of the reverse proxy.
    ("haproxy", "haproxy"),
    ("docker-registry", "docker-registry"),
    ("skopeo", "skopeo"),
    ("runc", "runc"),
    ("nsenter", "util-linux"),
    ("conntrack", "conntrack"),
    ("iptables", "iptables"),
    ("mkfs.ext4", "e2fsprogs"),
    ("kill", "procps"),
    // A peer for the tests: it is started by them, in namespaces of their own.
    ("dockerd", "docker.io"),
    ("prometheus", "prometheus"),
    ("python3", "python3-venv"),
    ("npm", "npm"),
    ("docker-compose", "docker-compose"),
    ("restic", "restic"),
    // It is in no folder of programs.
    ("../lib/openssh/sftp-server", "openssh-sftp-server"),
    ("pg_ctlcluster", "postgresql"),
    ("openssl", "openssl"),
    // A name server that accepts RFC 2136 updates.
    ("knotd", "knot"),
    // For the soak test: an ACME CA, and a volume plugin.
    ("pebble", "pebble"),
    ("rclone", "rclone"),
    ("fusermount", "fuse3"),
    ("script", "bsdutils"),
    // The dashboard: a browser that is driven, and the types of its modules.
    ("chromium", "chromium"),
    ("chromedriver", "chromium-driver"),
    ("tsc", "node-typescript"),
    // The linter of shell scripts.
    ("shellcheck", "shellcheck"),
];

/// What programs for ARM64 are linked and run with.
const FOR_ARM: [(&str, &str); 3] = [
    ("../aarch64-linux-gnu/lib/libc.a", "libc6-dev-arm64-cross"),
    ("aarch64-linux-gnu-gcc", "gcc-aarch64-linux-gnu"),
    ("qemu-aarch64", "qemu-user"),
];

/// Installs the packages that are missing.
pub fn install() -> Result<()> {
    install_all(&NEEDED)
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
            "the tests need {}: install what holds them with this system's package manager",
            missing.join(", ")
        );
    }
    run(Command::new("apt-get").args(["update", "-qq"]))?;
    // Services of these packages (nginx, the registry, dockerd) are not to be started.
    run(Command::new("apt-get")
        .args(["install", "-y", "-qq", "--no-install-recommends"])
        .args(&missing)
        .env("DEBIAN_FRONTEND", "noninteractive")
        .env("RUNLEVEL", "1"))
}

pub fn is_installed(program: &str) -> bool {
    let path = std::env::var("PATH").unwrap_or_default();
    path.split(':')
        .chain(["/usr/sbin", "/sbin"])
        .any(|dir| Path::new(dir).join(program).exists())
}
