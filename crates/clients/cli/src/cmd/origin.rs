//! Who makes a release, and from which commit.

use std::path::Path;
use std::process::{Command, Stdio};

use skep_objects::release::Origin;

use crate::caller;

/// `dir` is the project's directory. What cannot be found out stays empty.
pub(super) fn of_caller(dir: Option<&Path>, message: &str) -> Origin {
    let names = ["SKEP_USER", "SUDO_USER", "USER", "LOGNAME", "USERNAME"];
    let user = names.into_iter().find_map(caller::env);
    let uid = || format!("uid {}", rustix::process::getuid().as_raw());
    Origin {
        user: user.unwrap_or_else(uid),
        commit: dir.and_then(commit).unwrap_or_default(),
        message: message.to_owned(),
    }
}

fn commit(dir: &Path) -> Option<String> {
    let described = git(
        dir,
        &[
            "describe",
            "--always",
            "--dirty",
            "--abbrev=12",
            "--exclude=*",
        ],
    )?;
    Some(String::from_utf8(described).ok()?.trim().to_owned())
}

/// The output, unless Git is missing, the directory is no checkout, or the command fails.
pub(super) fn git(dir: &Path, arguments: &[&str]) -> Option<Vec<u8>> {
    let mut command = Command::new("git");
    let command = command.arg("-C").arg(dir).args(arguments);
    let output = command.stdin(Stdio::null()).output().ok()?;
    output.status.success().then_some(output.stdout)
}
