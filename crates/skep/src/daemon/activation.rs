//! Sockets that systemd opened for the daemon (`LISTEN_FDS`). Clients that connect while the daemon starts, or is
//! upgraded, wait there instead of being refused.

use std::os::fd::OwnedFd;
use std::path::Path;

use tokio::net::{TcpListener, UnixListener};

use super::listener::{ListenError, Listener, acceptor, io};
use crate::settings::config::TlsConfig;

/// The first descriptor that is passed.
const FIRST: i32 = 3;

/// All of them; none if the daemon was started otherwise.
pub fn activated_listeners(tls: &TlsConfig) -> Result<Vec<Listener>, ListenError> {
    (FIRST..FIRST + count())
        .map(|fd| listener(fd, tls))
        .collect()
}

/// Those that `fd://` names: all, or the one of a number.
pub fn named(which: &str, tls: &TlsConfig) -> Result<Vec<Listener>, ListenError> {
    if count() < 1 {
        return Err(ListenError::NotActivated);
    }
    match which.trim_matches(['*', '/']) {
        "" => activated_listeners(tls),
        number => {
            let address = || ListenError::Address(format!("fd://{which}"));
            let number = number.parse().map_err(|_| address())?;
            Ok(vec![listener(number, tls)?])
        }
    }
}

/// How many were passed to this process.
fn count() -> i32 {
    let number = |name| std::env::var(name).ok()?.parse::<u32>().ok();
    let is_ours = number("LISTEN_PID") == Some(std::process::id());
    let count = number("LISTEN_FDS").filter(|_| is_ours);
    count
        .and_then(|count| i32::try_from(count).ok())
        .unwrap_or(0)
}

fn listener(number: i32, tls: &TlsConfig) -> Result<Listener, ListenError> {
    let address = format!("fd://{number}");
    let fd = own_descriptor(number).map_err(|errno| io(&address)(errno.into()))?;
    let domain = rustix::net::sockopt::socket_domain(&fd);
    if domain.map_err(|errno| io(&address)(errno.into()))? == rustix::net::AddressFamily::UNIX {
        let socket = std::os::unix::net::UnixListener::from(fd);
        socket.set_nonblocking(true).map_err(io(&address))?;
        return Ok(Listener::Unix(
            UnixListener::from_std(socket).map_err(io(&address))?,
            None,
        ));
    }
    let socket = std::net::TcpListener::from(fd);
    socket.set_nonblocking(true).map_err(io(&address))?;
    let tls = acceptor(&address, tls)?;
    Ok(Listener::Tcp(
        TcpListener::from_std(socket).map_err(io(&address))?,
        tls,
    ))
}

/// An owned copy of a descriptor, taken through our own pidfd: a bare number cannot be owned without
/// unsafe code. The one that was passed is closed, or shims would inherit it and keep the socket open.
fn own_descriptor(number: i32) -> rustix::io::Result<OwnedFd> {
    use rustix::process::{PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};
    let own = pidfd_open(getpid(), PidfdFlags::empty())?;
    let fd = pidfd_getfd(own, number, PidfdGetfdFlags::empty())?;
    // It was open a moment ago.
    let _ = nix::unistd::close(number);
    Ok(fd)
}

/// Whether a process listens at a path, according to `/proc/net/unix`.
pub fn listens(sockets: &str, path: &Path) -> bool {
    /// The flag of sockets that accept connections.
    const ACCEPTS: &str = "00010000";
    sockets.lines().any(|line| {
        let mut words = line.split_whitespace();
        words.nth(3) == Some(ACCEPTS) && words.nth(3).map(Path::new) == Some(path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sockets_that_accept_are_served() {
        let sockets = "Num       RefCount Protocol Flags    Type St Inode Path\n\
            0000000000000000: 00000002 00000000 00010000 0001 01 5038 /run/docker.sock\n\
            0000000000000000: 00000003 00000000 00000000 0001 03 5039 /run/other.sock\n";
        assert!(listens(sockets, Path::new("/run/docker.sock")));
        assert!(!listens(sockets, Path::new("/run/other.sock")));
        assert!(!listens(sockets, Path::new("/run/skep.sock")));
    }
}
