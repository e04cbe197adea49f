//! xtask as a wrapper of rustc, which gives the workspace's crates extra flags.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::OnceLock;

use anyhow::{Context as _, Result};

use crate::command::{cargo, output, repository};
use crate::fuzz::COUNTERS;

/// The Rust version for rustfmt and clippy. With another version they are skipped.
pub const LINTED_VERSION: &str = "1.100";

/// Set for the wrapper if [`can_lint`] holds, so that it need not ask for each crate.
const LINT_VARIABLE: &str = "XTASK_LINT";

/// What the workspace's crates are compiled for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// With edge coverage counters.
    Fuzz,
    /// For tests. `clippy-driver` lints while it compiles, where `cargo clippy` would need a second pass.
    Test,
    /// The same after an edit. Incremental compilation makes the next builds faster, and a first build slower.
    TestIncrementally,
}

impl Purpose {
    const ALL: [Self; 3] = [Self::Fuzz, Self::Test, Self::TestIncrementally];

    /// The wrapper's file name, by which it knows its purpose.
    fn name(self) -> &'static str {
        match self {
            Self::Fuzz => "xtask-fuzz",
            Self::Test => "xtask-test",
            Self::TestIncrementally => "xtask-test-incrementally",
        }
    }

    /// Cargo keeps what a workspace wrapper compiles apart from other builds. It does not for a general wrapper, so
    /// tests share their build with `cargo run`.
    fn cargo_variable(self) -> &'static str {
        match self {
            Self::Fuzz => "RUSTC_WORKSPACE_WRAPPER",
            Self::Test | Self::TestIncrementally => "RUSTC_WRAPPER",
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
        // Clippy 0.1.100 belongs to Rust 1.100.
        let wanted = format!("clippy 0.{LINTED_VERSION}");
        version("clippy").is_ok_and(|it| it.starts_with(&wanted)) && version("fmt").is_ok()
    })
}

/// Makes `cargo` use this program as its rustc wrapper.
pub fn set_wrapper(cargo: &mut Command, purpose: Purpose) -> Result<()> {
    let own = own_path()?;
    let link = own.with_file_name(purpose.name());
    match std::os::unix::fs::symlink(own.file_name().unwrap_or_default(), &link) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            return Err(error).with_context(|| format!("create {}", link.display()));
        }
        _ => {}
    }
    cargo.env(purpose.cargo_variable(), link);
    if can_lint() {
        cargo.env(LINT_VARIABLE, "1");
    }
    Ok(())
}

/// Runs the compiler if this program was invoked as the wrapper. The first argument is rustc's path.
pub fn as_rustc() -> Option<ExitCode> {
    let mut args = std::env::args_os();
    let called = PathBuf::from(args.next()?);
    let purpose = Purpose::ALL
        .into_iter()
        .find(|purpose| called.ends_with(purpose.name()))?;
    let mut line: Vec<OsString> = args.collect();
    if is_compiling_workspace_crate() {
        let should_lint = std::env::var_os(LINT_VARIABLE).is_some();
        line = command_line(purpose, should_lint, line);
    }
    let (program, args) = line.split_first()?;
    let error = Command::new(program).args(args).exec();
    eprintln!(
        "xtask: start {}: {error} (rustup component add clippy installs clippy-driver)",
        program.display()
    );
    Some(ExitCode::FAILURE)
}

/// Cargo compiles the workspace's crates from its root, and other crates from their own folders. It names no manifest
/// when it only queries the compiler.
fn is_compiling_workspace_crate() -> bool {
    std::env::var_os("CARGO_MANIFEST_DIR").is_some()
        && std::env::current_dir().is_ok_and(|folder| folder == repository())
}

/// Adds to cargo's command line for a crate of the workspace.
fn command_line(purpose: Purpose, should_lint: bool, mut line: Vec<OsString>) -> Vec<OsString> {
    if purpose == Purpose::Fuzz {
        // Build scripts and procedural macros have no `--target`, and are not instrumented.
        if value_of(&line, "--target").is_some() {
            line.extend(COUNTERS.iter().map(OsString::from));
        }
        // Overrides cargo's flag. Panic messages still have line numbers.
        line.push("-Cdebuginfo=0".into());
        return line;
    }
    if purpose == Purpose::TestIncrementally
        && let Some(out_dir) = value_of(&line, "--out-dir")
    {
        let cache = Path::new(&out_dir).with_file_name("incremental");
        line.extend([
            "-C".into(),
            format!("incremental={}", cache.display()).into(),
        ]);
    }
    if should_lint {
        // A library is compiled a second time with its unit tests, and clippy sees all of its code then.
        let is_library = value_of(&line, "--crate-type").is_some_and(|kind| kind == "lib");
        if !is_library {
            line.insert(0, "clippy-driver".into());
        }
        line.push("-Dwarnings".into());
    }
    line
}

fn value_of(line: &[OsString], flag: &str) -> Option<OsString> {
    line.iter().skip_while(|word| *word != flag).nth(1).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrapped(purpose: Purpose, should_lint: bool, line: &str) -> OsString {
        let line = line.split(' ').map(OsString::from).collect();
        command_line(purpose, should_lint, line).join(" ".as_ref())
    }

    #[test]
    fn clippy_compiles_all_but_libraries_and_warnings_fail_both() {
        let linted = |line| wrapped(Purpose::Test, true, line);
        assert_eq!(
            linted("rustc --test"),
            "clippy-driver rustc --test -Dwarnings"
        );
        assert_eq!(
            linted("rustc --crate-type bin"),
            "clippy-driver rustc --crate-type bin -Dwarnings"
        );
        assert_eq!(
            linted("rustc --crate-type lib"),
            "rustc --crate-type lib -Dwarnings"
        );
    }

    #[test]
    fn only_a_build_after_an_edit_is_incremental() {
        let line = "rustc --out-dir build/skep/1f/out";
        assert_eq!(wrapped(Purpose::Test, false, line), line);
        assert_eq!(
            wrapped(Purpose::TestIncrementally, false, line),
            "rustc --out-dir build/skep/1f/out -C incremental=build/skep/1f/incremental"
        );
    }
}
