//! The mount namespace in which the test tools replace this machine's programs and configuration.
//!
//! The repository, home directories, `/dev`, `/proc` and `/sys` stay as they are. `/run` is empty, so no test reaches an
//! installed Docker, containerd, systemd or firewalld.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, anyhow};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::{PREFIX, root};

/// Not all of `/usr`: Rust or the repository may be in `/usr/local` or `/usr/src`.
const REPLACED: [&str; 8] = [
    "etc",
    "usr/bin",
    "usr/sbin",
    "usr/include",
    "usr/lib",
    "usr/lib64",
    "usr/libexec",
    "usr/share",
];
/// Where `skep-lab` records its labs. It is shared, so that a lab can clean up after a killed one.
const LABS: &str = "run/skep-labs";
const NETWORK_SETTINGS: [&str; 4] = [
    "etc/resolv.conf",
    "etc/hosts",
    "etc/pip.conf",
    "etc/ssl/certs/ca-certificates.crt",
];

/// Moves this thread into a new namespace.
pub fn enter() -> Result<()> {
    let (none, outer, tools) = (None::<&str>, Path::new("/"), root());
    unshare(CloneFlags::CLONE_NEWNS).context("create a mount namespace")?;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
    let run = tools.join("run");
    mount(
        Some("tmpfs"),
        &run,
        Some("tmpfs"),
        MsFlags::empty(),
        Some("mode=755"),
    )?;
    fs::create_dir_all(outer.join(LABS))?;
    fs::create_dir(tools.join(LABS))?;
    bind(&outer.join(LABS), &tools.join(LABS))?;
    mount(Some(&run), "/run", none, MsFlags::MS_MOVE, none)?;
    REPLACED
        .iter()
        .try_for_each(|name| bind(&tools.join(name), &outer.join(name)))
}

/// Runs `work` on a thread that is in the namespace.
pub fn within(work: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    std::thread::scope(|scope| scope.spawn(|| enter().and_then(|()| work())).join())
        .map_err(|_| anyhow!("the installation panicked"))?
}

/// A command for a thread that is in the namespace.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let rust = Path::new(env!("CARGO")).with_file_name("");
    let mut command = Command::new(program);
    command.env(
        "PATH",
        format!(
            "{PREFIX}/bin:/usr/sbin:/usr/bin:{PREFIX}/conda/bin:{}",
            rust.display()
        ),
    );
    // `/tmp` is a tmpfs on Debian 13, and replicated volumes need a disk.
    command.env("TMPDIR", "/var/tmp").env("LC_ALL", "C.UTF-8");
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"DOCKER_") {
            command.env_remove(name);
        }
    }
    command
}

/// Lets programs in the namespace reach package registries as this machine does.
pub fn copy_network_settings() -> Result<()> {
    for name in NETWORK_SETTINGS {
        let (outer, inner) = (Path::new("/").join(name), root().join(name));
        // Tests of another checkout may be reading it.
        if outer.exists() && fs::read(&outer).ok() != fs::read(&inner).ok() {
            fs::copy(&outer, inner).with_context(|| format!("copy /{name}"))?;
        }
    }
    Ok(())
}

fn bind(source: &Path, target: &Path) -> Result<()> {
    mount(
        Some(source),
        target,
        None::<&str>,
        MsFlags::MS_BIND,
        None::<&str>,
    )
    .with_context(|| format!("mount {} at {}", source.display(), target.display()))
}
