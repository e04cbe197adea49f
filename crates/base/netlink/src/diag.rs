//! Lists the TCP sockets of a namespace: [sock_diag(7)](https://man7.org/linux/man-pages/man7/sock_diag.7.html).
//! For connections the kernel reads its table for the whole machine, but several times faster than for `/proc/net/tcp`.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use crate::{Message, NetlinkError, Protocol, Reply, Socket, Subsystem};

const BY_FAMILY: u16 = 20;
const INET: u8 = 2;
const INET6: u8 = 10;
const LISTEN: u32 = 1 << 10;
/// Established, SYN received, and closed by the other end only.
const OPEN: u32 = 1 << 1 | 1 << 3 | 1 << 8;
/// `struct inet_diag_sockid`.
const SOCKET_ID_BYTES: usize = 48;

/// A socket of the namespace that it was opened in. It keeps that namespace alive.
#[derive(Debug)]
pub struct DiagSocket(Socket);

impl DiagSocket {
    /// Opens a socket in the calling thread's network namespace.
    pub fn open() -> Result<Self, NetlinkError> {
        Socket::open(Subsystem::Diag).map(Self)
    }

    /// The addresses that TCP sockets listen on.
    pub fn listeners(&mut self) -> Result<Vec<SocketAddr>, NetlinkError> {
        Ok([self.list(INET, LISTEN)?, self.list(INET6, LISTEN)?].concat())
    }

    /// The local addresses of open TCP connections, including those in their handshake. Each socket family costs a
    /// scan, so one that listens on loopback at most is left out.
    pub fn connections(&mut self) -> Result<Vec<SocketAddr>, NetlinkError> {
        let mut found = Vec::new();
        for family in [INET, INET6] {
            if self
                .list(family, LISTEN)?
                .iter()
                .any(|it| !it.ip().is_loopback())
            {
                found.extend(self.list(family, OPEN)?);
            }
        }
        Ok(found)
    }

    fn list(&mut self, family: u8, states: u32) -> Result<Vec<SocketAddr>, NetlinkError> {
        let mut request = vec![family, Protocol::Tcp.number(), 0, 0];
        request.extend(states.to_ne_bytes());
        request.extend([0; SOCKET_ID_BYTES]);
        let replies = self.0.dump(Message::new(BY_FAMILY, 0).fixed(&request))?;
        Ok(replies.iter().filter_map(local_address).collect())
    }
}

/// Reads `struct inet_diag_msg`.
pub(super) fn local_address(reply: &Reply) -> Option<SocketAddr> {
    let port = u16::from_be(reply.u16_at(4)?);
    let mut octets = [0; 16];
    for (at, octet) in octets.iter_mut().enumerate() {
        *octet = reply.u8_at(8 + at)?;
    }
    let ip = match reply.u8_at(0)? {
        INET => IpAddr::from(*octets.first_chunk::<4>()?),
        _ => Ipv6Addr::from(octets).to_canonical(),
    };
    Some(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;
    use crate::testing::{in_new_netns, shell};

    #[test]
    fn listeners_and_connections_of_both_families_are_listed_apart() {
        in_new_netns(|| {
            shell("ip link set lo up");
            let mut diag = DiagSocket::open().unwrap();
            assert_eq!(diag.listeners().unwrap(), []);
            let addresses = ["127.0.0.1:80", "[::]:8080"].map(|it| it.parse().unwrap());
            let _listeners = addresses.map(|it: SocketAddr| TcpListener::bind(it).unwrap());
            assert_eq!(diag.connections().unwrap(), []);
            let client = TcpStream::connect("127.0.0.1:8080").unwrap();
            let ends = [client.local_addr(), client.peer_addr()].map(Result::unwrap);
            assert_eq!(diag.connections().unwrap(), ends[1..]);
            assert_eq!(diag.listeners().unwrap(), addresses);
            let _reachable = TcpListener::bind("0.0.0.0:81").unwrap();
            assert_eq!(diag.connections().unwrap(), ends);
        });
    }
}
