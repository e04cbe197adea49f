//! A stand-in for `ssh`, by which `ssh://host2` reaches that host of a lab as a server with skep installed and no firewall.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::Result;

/// The hosts share one file system, so it replaces the paths in the command. `ssh.log` beside it has a line for each call.
/// The first `DROPPED_LOGINS` calls fail, and those to `SLOW_HOST` take 5 s. `ALIVE_INTERVAL` is the user's setting.
/// `SSH_SERVER` is the server's program. `ssh.unshared` has a line for each call that shares no connection.
const SSH: &str = r#"[ "$1" != -G ] || exec echo "serveraliveinterval ${ALIVE_INTERVAL:-0}"
case $* in *ControlPath*) ;; *) echo call >>"$0.unshared" ;; esac
while [ "$1" != -- ]; do shift; done
export host=$(dirname "$0")/../$2
echo "$2" >>"$0.log"
[ "$(wc -l <"$0.log")" -gt "${DROPPED_LOGINS:-0}" ] || { echo kex_exchange_identification: Connection reset by peer >&2; exit 255; }
[ "$2" != "${SLOW_HOST:-}" ] || sleep 5
shift 2
exec sh -c "$(printf %s "$*" | sed "s|/run/skep/skep.sock|$host/skep.sock|g; s|/var/lib/skep|$host/data|g; s|/run/systemd/system|/|; s|cat /proc/.PPID/comm|echo ${SSH_SERVER:-sshd}|")""#;

/// Renames the host in its daemon's UTS namespace. It always succeeds, because the set-up would otherwise rename this machine.
const HOSTNAMECTL: &str = r#"nsenter --uts --target "$(cat "$host/skep.pid")" sh -c 'echo "$0" >/proc/sys/kernel/hostname' "$2"; true"#;

/// Writes the programs to a folder of the lab. Returns the line of a shell script that puts them on the search path.
///
/// # Errors
/// The folder cannot be written.
pub fn install(lab: &Path, skep: &Path) -> Result<String> {
    let dir = lab.join("ssh");
    fs::create_dir_all(&dir)?;
    let skep = format!("exec {} \"$@\"", skep.display());
    for (name, script) in [
        ("ssh", SSH),
        ("skep", &skep),
        (
            "systemctl",
            "[ $1 != show ] || echo ${MAIN_PID:-1}; [ $1 != is-active ]",
        ),
        ("ufw", "false"),
        ("hostnamectl", HOSTNAMECTL),
    ] {
        fs::write(dir.join(name), format!("#!/bin/sh\n{script}\n"))?;
        fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o755))?;
    }
    Ok(format!("export PATH={}:$PATH", dir.display()))
}
