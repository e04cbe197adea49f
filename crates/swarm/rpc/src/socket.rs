//! The TCP sockets of connections between nodes.
//!
//! Their options make the kernel notice a broken link within three seconds, by segments and probes without
//! an answer. The peer's kernel answers even while its process is busy, so load does not look like
//! a failure. HTTP/2 pings would need the process, and dockerd's server closes connections that
//! send many.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

const KEEPALIVE_IDLE: Duration = Duration::from_secs(1);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(3);

const BACKLOG: u32 = 1024;
/// Such segments fit an MTU of 1280. A path that drops larger packets silently would make a join hang in the TLS handshake.
const MAX_SEGMENT_BYTES: u32 = 1220;

/// Binds a port. As in Docker, `0.0.0.0` stands for all addresses of both families.
pub async fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    // A kernel without IPv6 has no such socket.
    let both = (addr.ip() == Ipv4Addr::UNSPECIFIED).then(TcpSocket::new_v6);
    let (socket, addr) = match both {
        Some(Ok(socket)) => {
            SockRef::from(&socket).set_only_v6(false)?;
            (socket, (Ipv6Addr::UNSPECIFIED, addr.port()).into())
        }
        _ if addr.is_ipv4() => (TcpSocket::new_v4()?, addr),
        _ => (TcpSocket::new_v6()?, addr),
    };
    socket.set_reuseaddr(true)?;
    SockRef::from(&socket).set_tcp_mss(MAX_SEGMENT_BYTES)?;
    socket.bind(addr)?;
    socket.listen(BACKLOG)
}

/// The address as IPv4 if it is one. A socket for both families reports it in IPv6's form.
pub fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        ip if ip.is_ipv4() => SocketAddr::new(ip, addr.port()),
        _ => addr,
    }
}

pub(crate) fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let keepalive = TcpKeepalive::new()
        .with_time(KEEPALIVE_IDLE)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(2);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.set_tcp_user_timeout(Some(UNACKNOWLEDGED_TIMEOUT))
}
