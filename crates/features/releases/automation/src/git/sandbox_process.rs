//! The process that deploys one checkout. It has no privileges, and its root directory has only these:
//!
//! ```text
//! /repository   the checkout
//! /daemon.sock  the leader's API
//! /tmp
//! ```
//!
//! It reads a `GitDeployment` as one line, and exits when its input ends. Its output is the log, and its standard error has only the final error.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::ExitCode;

use rustix::process::{Gid, Signal, Uid};
use skep_cli::GitDeployment;

/// The first argument of the process.
pub const ROLE: &str = "git-deploy";
pub(super) const REPOSITORY: &str = "repository";
pub(super) const SOCKET: &str = "daemon.sock";
/// `nobody`.
pub(super) const UNPRIVILEGED_ID: u32 = 65534;
/// The exit code if the commit itself is at fault. After any other failure it is tried again.
pub(super) const REFUSED: u8 = 2;

/// `root` becomes the root directory.
pub fn main(root: &Path) -> ExitCode {
    let (deployment, mut errors) = match enter(root) {
        Ok(entered) => entered,
        Err(error) => {
            eprintln!("enter the checkout: {error}");
            return ExitCode::FAILURE;
        }
    };
    // The input ends if the daemon is killed.
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        let _ = rustix::process::kill_process(rustix::process::getpid(), Signal::KILL);
    });
    let root = Path::new("/");
    let Err(error) = deployment.run(&root.join(REPOSITORY), &root.join(SOCKET)) else {
        return ExitCode::SUCCESS;
    };
    let _ = errors.write_all(error.reason().as_bytes());
    let is_interrupted = matches!(error.status, Some(502..=504))
        || error.kind == skep_client::CliErrorKind::ConnectionLost;
    if is_interrupted {
        ExitCode::FAILURE
    } else {
        REFUSED.into()
    }
}

/// Must be called while the process has one thread. Also returns the original standard error.
fn enter(root: &Path) -> io::Result<(GitDeployment, File)> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let deployment = serde_json::from_str(&line)?;
    // In a static program, the first random number opens `/dev/urandom`, which then stays open.
    rand::random::<u8>();
    rustix::process::chroot(root)?;
    rustix::process::chdir("/")?;
    let (user, group) = (
        Uid::from_raw(UNPRIVILEGED_ID),
        Gid::from_raw(UNPRIVILEGED_ID),
    );
    rustix::thread::set_thread_groups(&[])?;
    rustix::thread::set_thread_res_gid(group, group, group)?;
    rustix::thread::set_thread_res_uid(user, user, user)?;
    // Other processes of this user must not read the stack's key.
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    let errors = File::from(rustix::io::fcntl_dupfd_cloexec(io::stderr(), 3)?);
    rustix::stdio::dup2_stderr(io::stdout())?;
    Ok((deployment, errors))
}
