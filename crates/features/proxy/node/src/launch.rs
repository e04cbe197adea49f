//! Starts the proxy process without privileges, and opens the sockets that it is given.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use skep_engine::network::PROXY_UID;
use socket2::{Domain, Socket, Type};

const ROLE: &str = "front-door";
const BACKLOG: i32 = 4_096;

pub(super) fn remove(socket: &Path) {
    match std::fs::remove_file(socket) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::debug!(%error, "removing the reverse proxy's socket failed");
        }
        _ => {}
    }
}

pub(super) fn start(socket: &Path) -> io::Result<()> {
    remove(socket);
    let listener = UnixListener::bind(socket)?;
    std::fs::set_permissions(socket, std::fs::Permissions::from_mode(0o600))?;
    let mut child = Command::new("/proc/self/exe")
        .arg(ROLE)
        // Shows in the process list which daemon it belongs to; a lab finds it by that.
        .arg(socket)
        .env_clear()
        .current_dir("/")
        .stdin(Stdio::from(OwnedFd::from(listener)))
        .stdout(Stdio::null())
        // This user has no privileges, and its connections are routed into the ingress network.
        .uid(PROXY_UID)
        .gid(PROXY_UID)
        .process_group(0)
        .spawn()?;
    // It exits after its last connection. It stays a zombie until it is waited for.
    let waiter = std::thread::Builder::new().name("proxy waiter".to_owned());
    let wait = move || match child.wait() {
        Ok(status) if !status.success() => {
            tracing::error!(pid = child.id(), reason = %status, "the reverse proxy process has failed");
        }
        _ => {}
    };
    waiter.spawn(wait).map(drop)
}

/// Kills the newest proxy process of this socket. One that hangs would keep its ports, and get a share of new connections.
/// Older ones have closed their ports, and finish their requests.
///
/// It is found by its arguments: an earlier daemon may have started it, and the socket's peer is that daemon.
pub(super) fn kill(socket: &Path) {
    let arguments = [
        b"\0",
        ROLE.as_bytes(),
        b"\0",
        socket.as_os_str().as_encoded_bytes(),
        b"\0",
    ]
    .concat();
    let is_proxy = |pid: &i32| {
        std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|it| it.ends_with(&arguments))
    };
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let Some(pid) = pids.filter(is_proxy).max_by_key(|pid| start_time(*pid)) else {
        return;
    };
    // Checked again with the handle open, because the pid may have been reused.
    if let Some(Ok(handle)) = Pid::from_raw(pid).map(|it| pidfd_open(it, PidfdFlags::empty()))
        && is_proxy(&pid)
        && pidfd_send_signal(handle, Signal::KILL).is_ok()
    {
        tracing::warn!(
            pid,
            "the reverse proxy process did not respond, and was killed"
        );
    }
}

/// In clock ticks since the boot.
fn start_time(pid: i32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, after_name) = stat.rsplit_once(") ")?;
    after_name.split(' ').nth(19)?.parse().ok()
}

/// Listens for both families, also while an older process of ours still does.
pub(super) fn listen(port: u16) -> io::Result<TcpListener> {
    let bind = |domain: Domain, address: SocketAddr| -> io::Result<TcpListener> {
        let socket = Socket::new(domain, Type::STREAM, None)?;
        if domain == Domain::IPV6 {
            socket.set_only_v6(false)?;
        }
        socket.set_reuse_address(true)?;
        socket.set_reuse_port(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(TcpListener::from(socket))
    };
    match bind(Domain::IPV6, (Ipv6Addr::UNSPECIFIED, port).into()) {
        // A host without IPv6.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            bind(Domain::IPV4, (Ipv4Addr::UNSPECIFIED, port).into())
        }
        bound => bound,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn an_older_proxy_that_finishes_its_requests_is_not_killed() {
        let socket = format!("/{}/proxy.sock", std::process::id());
        let start = || {
            let mut command = Command::new("sh");
            command.args(["-c", "echo; read line", ROLE, &socket]);
            let mut child = command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
            child
        };
        let mut old = start();
        // Start times count in ticks of 10 ms.
        std::thread::sleep(std::time::Duration::from_millis(30));
        let mut new = start();
        kill(Path::new(&socket));
        assert_eq!(new.wait().unwrap().signal(), Some(9));
        assert_eq!(old.wait().unwrap().signal(), None);
    }
}
