//! This program in the place of the compiler: cargo calls it for the crates of the workspace alone, so
//! that these are compiled in a way of their own and everything else is shared with other builds.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::OnceLock;

use anyhow::{Context as _, Result};

use crate::command::{cargo, output};
use crate::fuzz::COUNTERS;

/// The Rust whose formatter and lints the sources follow. Those of another version fail no run.
pub const LINTED_VERSION: &str = "1.95";

/// What the workspace's crates are compiled for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// With counters of edges.
    Fuzz,
    /// By clippy's own compiler, which checks while it compiles: `cargo clippy` would read all crates
    /// a second time.
    Lint,
}

impl Purpose {
    const ALL: [Self; 2] = [Self::Fuzz, Self::Lint];

    /// The name by which cargo calls this program. Cargo tells builds apart by it: under one name for
    /// both, it would take crates without counters for those with them.
    fn name(self) -> &'static str {
        match self {
            Self::Fuzz => "xtask-fuzz",
            Self::Lint => "xtask-lint",
        }
    }
}

pub fn own_path() -> Result<PathBuf> {
    let own = std::env::current_exe().context("find this program")?;
    // Cargo puts a new xtask into its place when it builds one; the kernel then calls the old "(deleted)".
    Ok(own.to_string_lossy().replace(" (deleted)", "").into())
}

/// Whether this is the Rust of [`LINTED_VERSION`], with clippy and rustfmt.
pub fn can_lint() -> bool {
    static CAN_LINT: OnceLock<bool> = OnceLock::new();
    *CAN_LINT.get_or_init(|| {
        let version = |tool| output(&mut cargo(&[tool, "--version"]));
        // Clippy 0.1.95 belongs to Rust 1.95.
        let wanted = format!("clippy 0.{LINTED_VERSION}");
        version("clippy").is_ok_and(|it| it.starts_with(&wanted)) && version("fmt").is_ok()
    })
}

/// Has `cargo` call this program in the place of rustc.
pub fn stand_in(cargo: &mut Command, purpose: Purpose) -> Result<()> {
    if purpose == Purpose::Lint && !can_lint() {
        return Ok(());
    }
    let own = own_path()?;
    let link = own.with_file_name(purpose.name());
    match std::os::unix::fs::symlink(own.file_name().unwrap_or_default(), &link) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            return Err(error).with_context(|| format!("make {}", link.display()));
        }
        _ => {}
    }
    cargo.env("RUSTC_WORKSPACE_WRAPPER", link);
    Ok(())
}

/// Where this program was called in the place of rustc: calls it. Cargo's first argument is its path.
pub fn as_rustc() -> Option<ExitCode> {
    let called = std::env::args_os().next()?;
    let called = Path::new(&called).file_name()?;
    let purpose = Purpose::ALL
        .into_iter()
        .find(|purpose| purpose.name() == called)?;
    let mut args = std::env::args_os().skip(1);
    let rustc = args.next()?;
    let mut args: Vec<OsString> = args.collect();
    let mut command = match purpose {
        Purpose::Fuzz => {
            let mut command = Command::new(rustc);
            // Build scripts and macros run on this machine while others are compiled; no target is
            // named for them.
            if args.iter().any(|arg| arg == "--target") {
                command.args(COUNTERS);
            }
            // The last one counts. What a panic says has its line all the same.
            args.push("-Cdebuginfo=0".into());
            command
        }
        Purpose::Lint => {
            let mut command = Command::new("clippy-driver");
            command.arg(rustc).arg("-Dwarnings");
            command
        }
    };
    let status = command.args(args).status();
    if let Err(error) = &status {
        let program = command.get_program().display();
        eprintln!(
            "xtask: start {program}: {error} (rustup component add clippy brings clippy-driver)"
        );
    }
    let code = status.ok().and_then(|status| status.code());
    Some(ExitCode::from(
        code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1),
    ))
}
