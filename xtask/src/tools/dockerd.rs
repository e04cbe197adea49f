//! Unpacks the newest dockerd that runs on Debian 12, for benchmarks and the tests of `skep adopt`.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, bail};

use crate::debian;

/// Debian's releases, newest first.
const RELEASES: [&str; 2] = ["sid", "trixie"];
const PACKAGES: [&str; 3] = ["docker.io", "containerd", "runc"];
/// Each program's path in the packages, and the name that dockerd expects.
const PROGRAMS: [(&str, &str); 5] = [
    ("usr/sbin/dockerd", "dockerd"),
    ("usr/bin/containerd", "containerd"),
    ("usr/bin/containerd-shim-runc-v2", "containerd-shim-runc-v2"),
    ("usr/sbin/runc", "runc"),
    ("usr/sbin/docker-proxy", "docker-proxy"),
];

pub fn install() -> Result<()> {
    let folder = super::path("docker-engine");
    for release in RELEASES {
        eprintln!("xtask: fetching the dockerd of Debian {release}");
        let unpacked = folder.with_extension("packages");
        debian::unpack(release, &PACKAGES, &unpacked)?;
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder)?;
        for (from, name) in PROGRAMS {
            let program = unpacked.join(from);
            // If runc needs newer libraries than this system has, the installed one is used.
            if runs(&program) {
                std::fs::copy(&program, folder.join(name))?;
            }
        }
        std::fs::remove_dir_all(&unpacked)?;
        if runs(&folder.join("dockerd")) && runs(&folder.join("containerd")) {
            return Ok(());
        }
    }
    bail!("no dockerd of Debian {} runs here", RELEASES.join(" or "))
}

/// Whether the program finds its libraries here.
fn runs(program: &Path) -> bool {
    let is_program =
        std::fs::metadata(program).is_ok_and(|file| file.permissions().mode() & 1 != 0);
    let mut version = Command::new(program);
    version.arg("-v").stdin(Stdio::null());
    version.stdout(Stdio::null()).stderr(Stdio::null());
    is_program && version.status().is_ok_and(|status| status.success())
}
