//! The command that `ssh://` runs on a server, which selects the daemon there.

use std::sync::atomic::{AtomicBool, Ordering};

const SKEP_SOCKET: &str = "/run/skep/skep.sock";
/// Tests whether skep is installed, not whether it answers: a `prune` must not reach Docker because skep is stopped.
const DOCKER_UNLESS_SKEP: &str = "[ -e $s ] || [ $p = skep ] || exec docker system dial-stdio; ";

static PREFERS_SKEP: AtomicBool = AtomicBool::new(false);

/// Makes `ssh://` reach skep on servers that have it. Otherwise it runs the same command as Docker's CLI.
pub fn prefer_skep_over_ssh() {
    PREFERS_SKEP.store(true, Ordering::Relaxed);
}

/// The command line for the server's login shell. `socket` is the path in the URL.
pub(crate) fn remote_command(socket: Option<&str>) -> Vec<String> {
    match PREFERS_SKEP.load(Ordering::Relaxed) {
        true => skep_command(socket),
        false => docker_command(socket),
    }
}

fn docker_command(socket: Option<&str>) -> Vec<String> {
    let mut all = vec!["docker".to_owned()];
    if let Some(socket) = socket {
        all.extend(["--host".to_owned(), format!("unix://{socket}")]);
    }
    all.extend(["system", "dial-stdio"].map(str::to_owned));
    all
}

/// The script prints nothing of its own, so a key with a forced `dial-stdio` command works too.
fn skep_command(socket: Option<&str>) -> Vec<String> {
    let fallback = match socket {
        None => DOCKER_UNLESS_SKEP,
        Some(SKEP_SOCKET) => "",
        Some(_) => return docker_command(socket),
    };
    vec![format!(
        "sh -c 's={SKEP_SOCKET} p=skep u=; command -v skep >/dev/null || p=docker; {fallback}\
         if [ -e $s ]; then [ -w $s ] || u=\"sudo -n\"; fi; exec $u $p --host unix://$s system dial-stdio'"
    )]
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    use super::{SKEP_SOCKET, skep_command};

    const NOBODY: u32 = 65534;
    /// A shell writes the programs: a file that this process has open for writing cannot be executed.
    const INSTALL: &str =
        r#"for p in $0; do printf '#!/bin/sh\necho %s "$@"; exit 1\n' $p >$p; chmod 755 $p; done"#;

    /// Runs the command without root. Each program prints its arguments and fails. `mode` is that of skep's socket.
    fn check(programs: &str, mode: Option<u32>, socket: Option<&str>, expected: &str) {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        fs::set_permissions(dir, fs::Permissions::from_mode(0o755)).unwrap();
        symlink("/bin/sh", dir.join("sh")).unwrap();
        let mut install = Command::new("/bin/sh");
        install.current_dir(dir).args(["-c", INSTALL, programs]);
        assert!(install.status().unwrap().success());
        if let Some(mode) = mode {
            fs::write(dir.join("skep.sock"), "").unwrap();
            fs::set_permissions(dir.join("skep.sock"), fs::Permissions::from_mode(mode)).unwrap();
        }
        let line = skep_command(socket)
            .join(" ")
            .replace(SKEP_SOCKET, "skep.sock");
        let mut shell = Command::new("/bin/sh");
        shell.current_dir(dir).env("PATH", dir).args(["-c", &line]);
        if dir.metadata().unwrap().uid() == 0 {
            shell.uid(NOBODY);
        }
        let calls = String::from_utf8(shell.output().unwrap().stdout).unwrap();
        assert_eq!(calls, format!("{expected} system dial-stdio\n"));
    }

    #[test]
    fn a_server_with_skep_never_falls_back_to_docker() {
        let (all, skep) = ("skep docker sudo", "skep --host unix://skep.sock");
        for socket in [None, Some(SKEP_SOCKET)] {
            check(all, Some(0o666), socket, skep);
            check(all, None, socket, skep);
            check(all, Some(0o444), socket, &format!("sudo -n {skep}"));
            check(
                "docker",
                Some(0o666),
                socket,
                "docker --host unix://skep.sock",
            );
        }
    }

    #[test]
    fn a_server_without_skep_is_reached_through_docker() {
        check("docker sudo", None, None, "docker");
    }

    #[test]
    fn a_socket_in_the_url_is_always_used() {
        check(
            "skep docker",
            Some(0o666),
            Some("/x.sock"),
            "docker --host unix:///x.sock",
        );
        check(
            "docker",
            None,
            Some(SKEP_SOCKET),
            "docker --host unix://skep.sock",
        );
    }
}
