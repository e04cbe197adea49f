//! The command line without the daemon, for macOS. A release installs it as `skep`.

use std::process::ExitCode;

fn main() -> ExitCode {
    let args = std::env::args_os().map(|it| it.to_string_lossy().into_owned());
    skep_cli::main_without_daemon(&Vec::from_iter(args))
}
