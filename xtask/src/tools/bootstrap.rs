//! Creates the Debian 12 root file system of the test tools.

use std::process::Command;

use anyhow::Result;

use super::{remove_if_present, root};
use crate::command::{output, run};
use crate::{debian, packages};

/// A change of this list reinstalls all tools.
pub const PACKAGES: [&str; 7] = [
    // System utilities.
    "iproute2 nftables iptables conntrack e2fsprogs mount procps fuse3 curl openssl git xz-utils bzip2 zstd",
    "ca-certificates netbase tzdata openssh-client openssh-sftp-server python3-venv gcc libc6-dev",
    // The contents of images.
    "busybox-static nginx-light postgresql mariadb-server-core mariadb-client redis-server sqlite3",
    // Container tools.
    "docker.io runc docker-compose docker-registry skopeo",
    // Other peers: a load balancer, metrics, backups, a name server and an ACME CA.
    "haproxy prometheus restic rclone knot pebble",
    // The dashboard's tests.
    "chromium chromium-driver fonts-dejavu-core",
    "shellcheck",
];

/// Without its update suites, Debian 12 changes only with a point release.
const WITHOUT_UPDATES: &str = r#"sed -i '/bookworm-/d' "$1/etc/apt/sources.list""#;

/// mmdebstrap starts no service of a package.
pub fn install() -> Result<()> {
    packages::install_for_tests()?;
    remove_if_present(&root())?;
    // apt's settings for downloads on this machine, such as a proxy.
    let settings = output(Command::new("apt-config").args(["dump", "--no-empty", "Acquire"]))?;
    let settings = settings
        .lines()
        .filter(|it| it.contains("::http") || it.contains("::Check-"));
    run(Command::new("mmdebstrap")
        .args(settings.map(|setting| format!("--aptopt={setting}")))
        .args(["--quiet", "--variant=apt", "--skip=chroot/mount/dev"])
        .arg(format!("--setup-hook={WITHOUT_UPDATES}"))
        .arg("--dpkgopt=force-unsafe-io")
        .arg("--dpkgopt=path-exclude=/usr/share/doc/*")
        .arg("--dpkgopt=path-exclude=/usr/share/locale/*")
        .arg(format!("--include={}", PACKAGES.join(" ")))
        .arg("bookworm")
        .arg(root())
        .args(debian::mirror()))
}
