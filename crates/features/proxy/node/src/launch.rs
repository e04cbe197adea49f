//! Starts the proxy process without privileges, and opens the sockets that it is given.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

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
        .envs(
            std::env::vars_os()
                .filter(|(name, _)| name == "SSL_CERT_FILE" || name == "SSL_CERT_DIR"),
        )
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

/// A proxy that hangs would keep its ports, and get a share of new connections.
pub(super) fn kill(socket: &Path) {
    if let Some(pid) = skep_runtime::helper_process::kill(ROLE, socket, socket) {
        tracing::warn!(
            pid,
            "the reverse proxy process did not respond, and was killed"
        );
    }
}

/// Listens for both families. If an older process of ours still listens, it gets no more connections.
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
        if let Err(error) = skep_runtime::prefer_second_listener(socket.as_fd()) {
            tracing::debug!(port, %error, "new connections are shared with the previous reverse proxy");
        }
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
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn the_newest_listener_gets_all_connections_in_each_upgrade() {
        let mut old = listen(0).unwrap();
        let port = old.local_addr().unwrap().port();
        let accepted_by = |listener: &TcpListener| {
            listener.set_nonblocking(true).unwrap();
            let connect = |_| TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
            let _clients: Vec<_> = (0..20).map(connect).collect();
            listener.incoming().take_while(Result::is_ok).count()
        };
        for _ in 0..3 {
            assert_eq!(accepted_by(&old), 20);
            let new = listen(port).unwrap();
            assert_eq!(accepted_by(&new), 20);
            old = new;
        }
    }
}
