//! Starts a helper process that outlives the daemon, and kills one that does not respond on its socket.
//!
//! An earlier daemon may have started it, so it is not a child, and the socket's peer credentials name that daemon.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::sys::proc::start_time;

/// Replaces the socket with one that only this user may connect to.
pub fn listen(socket: &Path) -> io::Result<UnixListener> {
    let _ = std::fs::remove_file(socket);
    let listener = UnixListener::bind(socket)?;
    std::fs::set_permissions(socket, std::fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// Runs this program in the root cgroup, with the listener as its standard input.
pub fn spawn(
    role: &str,
    argument: &Path,
    listener: UnixListener,
    stdout: Stdio,
    on_failure: impl FnOnce(ExitStatus) + Send + 'static,
) -> io::Result<()> {
    let mut child = Command::new("/proc/self/exe")
        .arg0("skep")
        .arg(role)
        .arg(argument)
        .env_clear()
        .current_dir("/")
        .stdin(OwnedFd::from(listener))
        .stdout(stdout)
        .process_group(0)
        .spawn()?;
    crate::cgroup::move_to_root(child.id());
    // The kernel keeps its pid until the process is reaped.
    let waiter = std::thread::Builder::new().name("helper exit".to_owned());
    waiter.spawn(move || match child.wait() {
        Ok(status) if !status.success() => on_failure(status),
        _ => {}
    })?;
    Ok(())
}

/// Kills the newest process that has these two arguments and sees the same file at `socket`. Returns its pid.
///
/// Older ones were replaced, and may still finish their work. A daemon in another mount namespace may use the same paths.
#[must_use]
pub fn kill(role: &str, argument: &Path, socket: &Path) -> Option<i32> {
    let argument = argument.as_os_str().as_encoded_bytes();
    let arguments = [b"\0", role.as_bytes(), b"\0", argument, b"\0"].concat();
    let own = file_id("self", socket)?;
    let is_helper = |pid: &i32| {
        std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|it| it.ends_with(&arguments))
            && file_id(&pid.to_string(), socket) == Some(own)
    };
    let entries = std::fs::read_dir("/proc").ok()?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let pid = pids.filter(is_helper).max_by_key(|pid| start_time(*pid))?;
    let handle = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
    // Checked again with the handle open, because the pid may have been reused.
    (is_helper(&pid) && pidfd_send_signal(handle, Signal::KILL).is_ok()).then_some(pid)
}

/// The device and inode that a process finds at a path.
fn file_id(process: &str, path: &Path) -> Option<(u64, u64)> {
    // Absolute links on the way, such as `/var/run`, would lead back to this process's root.
    let path = path.canonicalize().ok()?;
    let root = Path::new("/proc").join(process).join("root");
    let file = root.join(path.strip_prefix("/").ok()?).metadata().ok()?;
    Some((file.dev(), file.ino()))
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::unix::process::ExitStatusExt as _;
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_older_helper_and_that_of_another_daemon_are_not_killed() {
        let dir = std::env::temp_dir().join(format!("skep-helper-{}", std::process::id()));
        let socket = dir.join("socket");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(&socket, "").unwrap();
        let start = |setup: &str| {
            // Start times count in ticks of 10 ms.
            std::thread::sleep(Duration::from_millis(30));
            let mut command = Command::new("unshare");
            command.args([
                "--mount",
                "sh",
                "-c",
                &format!("{setup} echo; read line"),
                "role",
            ]);
            command
                .arg(&socket)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped());
            let mut child = command.spawn().unwrap();
            child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
            child
        };
        let other_daemon = r#"mount -t tmpfs tmpfs "${1%/*}" && : >"$1" &&"#;
        let children = [start(""), start(""), start(other_daemon)];
        assert!(kill("role", &socket, &socket).is_some());
        let signals = children.map(|mut child| child.wait().unwrap().signal());
        assert_eq!(signals, [None, Some(9), None]);
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
