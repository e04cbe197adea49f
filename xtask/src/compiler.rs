//! xtask as `RUSTC_WORKSPACE_WRAPPER`: workspace crates get extra flags, while dependencies are shared with other
//! builds.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::OnceLock;

use anyhow::{Context as _, Result};

use crate::command::{cargo, output};
use crate::fuzz::COUNTERS;

/// The Rust version for rustfmt and clippy. With another version they are skipped.
pub const LINTED_VERSION: &str = "1.95";

/// What the workspace's crates are compiled for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// With edge coverage counters.
    Fuzz,
    /// With `clippy-driver`, which lints while it compiles. `cargo clippy` would need a second pass.
    Lint,
}

impl Purpose {
    const ALL: [Self; 2] = [Self::Fuzz, Self::Lint];

    /// The wrapper's file name. It is part of cargo's fingerprint, so it keeps the two builds apart.
    fn name(self) -> &'static str {
        match self {
            Self::Fuzz => "xtask-fuzz",
            Self::Lint => "xtask-lint",
        }
    }
}

pub fn own_path() -> Result<PathBuf> {
    let own = std::env::current_exe().context("find this program")?;
    // After cargo has rebuilt xtask, the kernel appends "(deleted)" to the path.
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

/// Makes `cargo` use this program as its rustc wrapper.
pub fn set_wrapper(cargo: &mut Command, purpose: Purpose) -> Result<()> {
    if purpose == Purpose::Lint && !can_lint() {
        return Ok(());
    }
    let own = own_path()?;
    let link = own.with_file_name(purpose.name());
    match std::os::unix::fs::symlink(own.file_name().unwrap_or_default(), &link) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            return Err(error).with_context(|| format!("create {}", link.display()));
        }
        _ => {}
    }
    cargo.env("RUSTC_WORKSPACE_WRAPPER", link);
    Ok(())
}

/// Runs the compiler if this program was invoked as the wrapper. The first argument is rustc's path.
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
            // Build scripts and procedural macros have no `--target`, and are not instrumented.
            if args.iter().any(|arg| arg == "--target") {
                command.args(COUNTERS);
            }
            // Overrides cargo's flag. Panic messages still have line numbers.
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
            "xtask: start {program}: {error} (rustup component add clippy installs clippy-driver)"
        );
    }
    let code = status.ok().and_then(|status| status.code());
    Some(ExitCode::from(
        code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1),
    ))
}
