//! Finds out which ports a firewall lets in. A greeting is a plain datagram that the receiver has not asked for.
//!
//! The tunnel's own packets prove nothing: when two nodes send to each other from the same port, each firewall takes the
//! other's packets for answers, until the path has been idle for a while.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use futures::future::select_all;
use tokio::net::UdpSocket;

/// No message of WireGuard begins like this, so an open tunnel ignores it.
pub(super) const GREETING: &[u8] = b"skep greeting";
/// Room for a greeting, or the answer to a handshake.
const MAX_DATAGRAM_BYTES: usize = 128;

/// Sockets on the ports that a tunnel could have.
#[derive(Debug)]
pub struct PortListener {
    /// With their ports, the preferred one first. There is at least one.
    sockets: Vec<(u16, UdpSocket)>,
}

/// What has arrived on one of them.
pub(super) struct Datagram {
    pub port: u16,
    pub from: SocketAddr,
    pub bytes: Vec<u8>,
}

impl PortListener {
    /// Binds those of the ports that are free, or else any port. `address` may be one that a router translates.
    pub fn bind(address: IpAddr, ports: &[u16]) -> io::Result<Self> {
        let mut sockets: Vec<_> = ports.iter().flat_map(|port| bind(address, *port)).collect();
        if sockets.is_empty() {
            sockets.push(bind(address, 0)?);
        }
        Ok(Self { sockets })
    }

    /// The ports that it has bound, the preferred one first.
    pub fn ports(&self) -> Vec<u16> {
        self.sockets.iter().map(|(port, _)| *port).collect()
    }

    /// Waits for a greeting, and returns its port. It can be cancelled.
    pub async fn greeted_port(&self) -> u16 {
        loop {
            let datagram = self.receive().await;
            if datagram.bytes == GREETING {
                return datagram.port;
            }
        }
    }

    pub(super) async fn receive(&self) -> Datagram {
        let receivers = self.sockets.iter().map(|(port, socket)| {
            Box::pin(async move {
                let mut buffer = [0; MAX_DATAGRAM_BYTES];
                loop {
                    // An error is the ICMP answer to an earlier datagram.
                    if let Ok((length, from)) = socket.recv_from(&mut buffer).await {
                        let bytes = buffer[..length].to_vec();
                        return Datagram {
                            port: *port,
                            from,
                            bytes,
                        };
                    }
                }
            })
        });
        select_all(receivers).await.0
    }

    /// Sends from the socket whose turn it is. A datagram that cannot be sent counts as lost.
    pub(super) fn send(&self, turn: usize, bytes: &[u8], to: SocketAddr) {
        let (_, socket) = &self.sockets[turn % self.sockets.len()];
        let _ = rustix::net::sendto(socket, bytes, rustix::net::SendFlags::DONTWAIT, &to);
    }
}

/// Greets a host on these ports, from a new one. A greeting that cannot be sent counts as lost.
pub fn greet(address: IpAddr, ports: [u16; 2]) {
    if let Ok(socket) = std::net::UdpSocket::bind((any_address(address), 0)) {
        for port in ports {
            let to = SocketAddr::new(address, port);
            let _ = rustix::net::sendto(&socket, GREETING, rustix::net::SendFlags::DONTWAIT, &to);
        }
    }
}

fn bind(address: IpAddr, port: u16) -> io::Result<(u16, UdpSocket)> {
    let socket = match std::net::UdpSocket::bind((address, port)) {
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            std::net::UdpSocket::bind((any_address(address), port))?
        }
        bound => bound?,
    };
    socket.set_nonblocking(true)?;
    Ok((socket.local_addr()?.port(), UdpSocket::from_std(socket)?))
}

fn any_address(like: IpAddr) -> IpAddr {
    match like {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}
