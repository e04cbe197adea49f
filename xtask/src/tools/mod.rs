//! The test tools: a Debian 12 root file system with every program that tests start.
//!
//! Tests see it through a mount namespace ([`namespace`]). So they use the same versions on every distribution, and no
//! server or container engine is installed on the developer's machine.

mod bootstrap;
mod dockerd;
mod namespace;
mod plugins;
mod programs;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

pub use self::programs::NEXTEST_VERSION;
use crate::compiler::own_path;
use crate::debian;

/// Shared by all checkouts on a machine.
const CACHE: &str = "/var/cache/skep-test-tools";
/// In the namespace, the programs that are not from Debian 12. `skep_testkit::tool` has the same path.
const PREFIX: &str = "/usr/lib/skep-tests";

/// Whether this user can install and use the tools.
pub fn are_usable() -> bool {
    nix::unistd::geteuid().is_root()
}

/// Installs the pinned tools, unless they are up to date.
pub fn install() -> Result<()> {
    let _lock = lock()?;
    step("debian", &bootstrap::PACKAGES.join(" "), bootstrap::install)?;
    namespace::copy_network_settings()?;
    step("programs", &programs::versions(), || {
        namespace::within(programs::install)
    })?;
    step("plugins", "trixie", || {
        namespace::within(|| plugins::install("trixie", "cli-plugins"))
    })
}

/// Also installs dockerd, buildx and Compose of Debian sid. They cannot be pinned, so `cargo xtask test` uses none.
pub fn install_with_newest() -> Result<()> {
    install()?;
    let _lock = lock()?;
    step("newest", "sid", || {
        namespace::within(|| plugins::install("sid", "newest/cli-plugins"))?;
        namespace::within(dockerd::install)
    })
}

/// Unpacks rsync and an SSH server, which only a benchmark uses. Call it after [`install`].
pub fn install_rsync() -> Result<()> {
    let packages = ["rsync", "libpopt0", "openssh-server", "libwrap0"];
    let _lock = lock()?;
    step("rsync", &packages.join(" "), || {
        namespace::within(|| debian::unpack("bookworm", &packages, &path("rsync")))
    })
}

/// Unpacks wireguard-go and two load generators, which only a benchmark uses. Call it after [`install`].
pub fn install_tunnel_bench() -> Result<()> {
    let packages = [
        "wireguard-go",
        "wireguard-tools",
        "iperf3",
        "libiperf0",
        "libsctp1",
        "wrk",
        "libluajit-5.1-2",
    ];
    let _lock = lock()?;
    step("tunnel-bench", &packages.join(" "), || {
        namespace::within(|| debian::unpack("bookworm", &packages, &path("tunnel-bench")))
    })
}

/// Installs Nomad and Podman, which only a benchmark uses. Call it after [`install`].
pub fn install_peers() -> Result<()> {
    let packages = ["nomad==1.11.3", "podman==5.8.2"];
    let _lock = lock()?;
    step("peers", &packages.join(" "), || {
        namespace::within(|| programs::install_from_conda("peers", &packages))
    })
}

/// A path below [`PREFIX`], as it is in the namespace.
pub fn path(name: &str) -> PathBuf {
    Path::new(PREFIX).join(name)
}

/// The same path outside the namespace.
pub fn outer_path(name: &str) -> PathBuf {
    root().join(PREFIX.trim_start_matches('/')).join(name)
}

/// A command that runs in the namespace.
pub fn command(program: impl AsRef<OsStr>) -> Result<Command> {
    let mut command = Command::new(own_path()?);
    command.arg("exec").arg(program);
    Ok(command)
}

/// The argument that makes cargo or nextest start each test in a namespace of its own.
pub fn runner_argument() -> Result<String> {
    let xtask = own_path()?;
    let target = "target.x86_64-unknown-linux-gnu";
    Ok(format!("--config={target}.runner=[{xtask:?}, \"exec\"]"))
}

/// `cargo xtask exec`: replaces this process with a program in the namespace.
pub fn exec(args: &[String]) -> Result<()> {
    let (program, args) = args.split_first().context("exec needs a program")?;
    namespace::enter().context("use the test tools (as root, after `cargo xtask install`)")?;
    let mut command = namespace::command(program);
    // No name server answers a test host, and by default each lookup there would take ten seconds.
    command.env("RES_OPTIONS", "timeout:1 attempts:1");
    let error = command.args(args).exec();
    Err(error).with_context(|| format!("start {program}"))
}

fn root() -> PathBuf {
    Path::new(CACHE).join("root")
}

fn lock() -> Result<File> {
    ensure!(are_usable(), "the test tools need root");
    fs::create_dir_all(CACHE).with_context(|| format!("create {CACHE}"))?;
    // The tools get no security updates, so other users must not reach their setuid programs.
    fs::set_permissions(CACHE, fs::Permissions::from_mode(0o700))?;
    let file = File::create(Path::new(CACHE).join("lock"))?;
    file.lock()?;
    Ok(file)
}

/// Runs `install`, unless it has completed before with these versions.
fn step(name: &str, versions: &str, install: impl FnOnce() -> Result<()>) -> Result<()> {
    let stamp = root().join(format!("installed-{name}"));
    match fs::read_to_string(&stamp) {
        Ok(installed) if installed == versions => return Ok(()),
        Ok(_) => fs::remove_file(&stamp)?,
        Err(_) => {}
    }
    eprintln!("xtask: installing test tools into {CACHE}: {name}");
    install().with_context(|| format!("install test tools ({name})"))?;
    Ok(fs::write(stamp, versions)?)
}

fn remove_if_present(directory: &Path) -> Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory).with_context(|| format!("remove {}", directory.display()))?;
    }
    Ok(())
}
