//! WireGuard in the kernel, over generic netlink: the commands and attributes of
//! [`linux/wireguard.h`](https://git.kernel.org/pub/scm/linux/kernel/git/torvalds/linux.git/tree/include/uapi/linux/wireguard.h).

use std::net::{IpAddr, SocketAddr};

use super::wire::{Message, address_family};
use super::{NetlinkError, Reply, Socket, Subsystem};
use crate::Cidr;

/// The family by which families are found: `GENL_ID_CTRL`, `CTRL_CMD_GETFAMILY`.
const CONTROL: u16 = 0x10;
const GET_FAMILY: u8 = 3;
const FAMILY_ID: u16 = 1;
const FAMILY_NAME: u16 = 2;
const NAME: &str = "wireguard";
/// `struct genlmsghdr`.
const HEADER: usize = 4;
const VERSION: u8 = 1;
const GET_DEVICE: u8 = 0;
const SET_DEVICE: u8 = 1;
// WGDEVICE_A_*
const IFNAME: u16 = 2;
const PRIVATE_KEY: u16 = 3;
const LISTEN_PORT: u16 = 6;
const PEERS: u16 = 8;
// WGPEER_A_*
const PUBLIC_KEY: u16 = 1;
const PEER_FLAGS: u16 = 3;
const ENDPOINT: u16 = 4;
const PERSISTENT_KEEPALIVE: u16 = 5;
const ALLOWED_IPS: u16 = 9;
const REMOVE_ME: u32 = 1;
const REPLACE_ALLOWED_IPS: u32 = 2;
// WGALLOWEDIP_A_*
const FAMILY: u16 = 1;
const ADDRESS: u16 = 2;
const MASK: u16 = 3;
/// Peers in one message: an attribute is 64 KB at most.
const PEERS_PER_MESSAGE: usize = 256;

/// A peer as the kernel is to have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    pub key: [u8; 32],
    /// `None` keeps the endpoint that the kernel has.
    pub endpoint: Option<SocketAddr>,
    /// The peer's allowed IPs: the only source addresses that it may use, and the destinations that lead to it.
    pub allowed: Vec<Cidr>,
    /// How often it gets an empty packet, which keeps NAT open for its packets; 0 for never.
    pub keepalive_seconds: u16,
}

/// The public key of a peer, and where its packets are sent.
pub type PeerEndpoint = ([u8; 32], Option<SocketAddr>);

/// The kernel's WireGuard, in the namespace it was opened in.
#[derive(Debug)]
pub struct WireGuardSocket {
    socket: Socket,
    family: u16,
}

impl WireGuardSocket {
    /// Opens a socket in the calling thread's namespace; none where the kernel has no WireGuard.
    pub fn open() -> Result<Option<Self>, NetlinkError> {
        let mut socket = Socket::open(Subsystem::Generic)?;
        let family = match socket.get(ask_family()) {
            Ok(reply) => reply.attrs(HEADER).find(FAMILY_ID).and_then(|a| a.u16()),
            Err(e) if e.missing() => return Ok(None),
            Err(e) => return Err(e),
        };
        Ok(family.map(|family| Self { socket, family }))
    }

    /// Gives a device its key and port. Its sessions continue if these are unchanged.
    pub fn set_device(
        &mut self,
        name: &str,
        secret: &[u8; 32],
        port: u16,
    ) -> Result<(), NetlinkError> {
        self.socket.request(device(self.family, name, secret, port))
    }

    /// The peers that a device has.
    pub fn peers(&mut self, name: &str) -> Result<Vec<PeerEndpoint>, NetlinkError> {
        let mut request = Message::new(self.family, 0).fixed(&header(GET_DEVICE));
        request.put_str(IFNAME, name);
        let replies = self.socket.dump(request)?;
        Ok(replies.iter().flat_map(peers_in).collect())
    }

    /// Sets peers of a device, and removes those of these keys.
    pub fn change_peers(
        &mut self,
        name: &str,
        set: &[Peer],
        removed: &[[u8; 32]],
    ) -> Result<(), NetlinkError> {
        let gone = removed
            .chunks(PEERS_PER_MESSAGE)
            .map(|c| peers_gone(self.family, name, c));
        let new = set
            .chunks(PEERS_PER_MESSAGE)
            .map(|c| peers(self.family, name, c));
        // An address belongs to one peer, so its previous owner is removed first.
        let messages: Vec<Message> = gone.chain(new).collect();
        self.socket.requests(messages).into_iter().collect()
    }
}

fn header(command: u8) -> [u8; HEADER] {
    [command, VERSION, 0, 0]
}

fn ask_family() -> Message {
    let mut m = Message::new(CONTROL, 0).fixed(&header(GET_FAMILY));
    m.put_str(FAMILY_NAME, NAME);
    m
}

fn of_device(family: u16, name: &str) -> Message {
    let mut m = Message::new(family, 0).fixed(&header(SET_DEVICE));
    m.put_str(IFNAME, name);
    m
}

fn device(family: u16, name: &str, secret: &[u8; 32], port: u16) -> Message {
    let mut m = of_device(family, name);
    m.put(PRIVATE_KEY, secret);
    m.put(LISTEN_PORT, &port.to_ne_bytes());
    m
}

fn peers(family: u16, name: &str, peers: &[Peer]) -> Message {
    let mut m = of_device(family, name);
    m.nest(PEERS, |m| {
        for peer in peers {
            m.nest(0, |m| {
                m.put(PUBLIC_KEY, &peer.key);
                m.put_u32(PEER_FLAGS, REPLACE_ALLOWED_IPS);
                if let Some(endpoint) = peer.endpoint {
                    m.put(ENDPOINT, &socket_address(endpoint));
                }
                m.put(PERSISTENT_KEEPALIVE, &peer.keepalive_seconds.to_ne_bytes());
                m.nest(ALLOWED_IPS, |m| {
                    for allowed in &peer.allowed {
                        m.nest(0, |m| put_allowed(m, *allowed));
                    }
                });
            });
        }
    });
    m
}

fn peers_gone(family: u16, name: &str, keys: &[[u8; 32]]) -> Message {
    let mut m = of_device(family, name);
    m.nest(PEERS, |m| {
        for key in keys {
            m.nest(0, |m| {
                m.put(PUBLIC_KEY, key);
                m.put_u32(PEER_FLAGS, REMOVE_ME);
            });
        }
    });
    m
}

fn put_allowed(m: &mut Message, allowed: Cidr) {
    let family = address_family(allowed.addr);
    m.put(FAMILY, &family.to_ne_bytes());
    m.put_ip(ADDRESS, allowed.addr);
    m.put_u8(MASK, allowed.prefix);
}

/// `struct sockaddr_in` or `struct sockaddr_in6`.
fn socket_address(address: SocketAddr) -> Vec<u8> {
    let mut out = address_family(address.ip()).to_ne_bytes().to_vec();
    out.extend(address.port().to_be_bytes());
    match address {
        SocketAddr::V4(v4) => {
            out.extend(v4.ip().octets());
            out.extend([0; 8]);
        }
        SocketAddr::V6(v6) => {
            out.extend(v6.flowinfo().to_be_bytes());
            out.extend(v6.ip().octets());
            out.extend(v6.scope_id().to_ne_bytes());
        }
    }
    out
}

fn peers_in(reply: &Reply) -> Vec<PeerEndpoint> {
    let list = reply.attrs(HEADER).find(PEERS);
    let peers = list.iter().flat_map(|list| list.nested());
    let read = peers.filter_map(|peer| {
        let key = peer.nested().find(PUBLIC_KEY)?.value.try_into().ok()?;
        let endpoint = peer.nested().find(ENDPOINT);
        Some((
            key,
            endpoint.and_then(|attr| read_socket_address(attr.value)),
        ))
    });
    read.collect()
}

fn read_socket_address(bytes: &[u8]) -> Option<SocketAddr> {
    let port = u16::from_be_bytes(bytes.get(2..4)?.try_into().ok()?);
    let is_ipv6 = bytes.len() >= size_of::<libc::sockaddr_in6>();
    let ip = if is_ipv6 {
        IpAddr::from(<[u8; 16]>::try_from(bytes.get(8..24)?).ok()?)
    } else {
        IpAddr::from(<[u8; 4]>::try_from(bytes.get(4..8)?).ok()?)
    };
    Some(SocketAddr::new(ip, port))
}

#[cfg(test)]
#[cfg(target_endian = "little")]
mod tests {
    use super::*;

    /// The bytes after netlink's own header, as groups of hexadecimal digits.
    fn check(message: Message, expect: &[&str]) {
        let bytes = message.finish(7).unwrap();
        let hex: String = bytes[16..].iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, expect.concat().replace(' ', ""));
    }

    #[test]
    fn a_family_is_asked_for_by_name() {
        check(
            ask_family(),
            &["03010000", "0e00 0200 776972656775617264 00 0000"],
        );
    }

    #[test]
    fn a_device_gets_its_key_and_port() {
        check(
            device(0x1c, "wg-a", &[0xaa; 32], 4790),
            &[
                "01010000",
                "0900 0200 77672d61 00 000000",
                "2400 0300",
                &"aa".repeat(32),
                "0600 0600 b612 0000",
            ],
        );
    }

    #[test]
    fn a_peer_has_a_key_a_place_and_one_address() {
        let peer = Peer {
            key: [0xbb; 32],
            endpoint: "192.0.2.2:4790".parse().ok(),
            allowed: vec!["fd53:6b70::1/128".parse().unwrap()],
            keepalive_seconds: 25,
        };
        check(
            peers(0x1c, "wg-a", &[peer]),
            &[
                "01010000",
                "0900 0200 77672d61 00 000000",
                // Peers, the first of them: 36 + 8 + 20 + 8 + 44 bytes, and headers of four.
                "7c00 0880",
                "7800 0080",
                "2400 0100",
                &"bb".repeat(32),
                "0800 0300 02000000",
                "1400 0400 0200 12b6 c0000202 0000000000000000",
                "0600 0500 1900 0000",
                "2c00 0980",
                "2800 0080",
                "0600 0100 0a00 0000",
                "1400 0200 fd536b70000000000000000000000001",
                "0500 0300 80 000000",
            ],
        );
    }

    #[test]
    fn a_peer_over_ipv6_is_a_longer_address() {
        let address = socket_address("[2001:db8::2]:4790".parse().unwrap());
        assert_eq!(address.len(), 28);
        assert_eq!(address[..4], [10, 0, 0x12, 0xb6]);
        assert_eq!(address[8..10], [0x20, 0x01]);
    }

    #[test]
    fn an_endpoint_is_read_as_it_is_written() {
        for text in ["192.0.2.2:4790", "[2001:db8::2]:40000"] {
            let address = text.parse().unwrap();
            assert_eq!(read_socket_address(&socket_address(address)), Some(address));
        }
        assert_eq!(read_socket_address(&[2, 0, 1]), None);
    }

    #[test]
    fn a_peer_that_is_gone_is_named_by_its_key() {
        check(
            peers_gone(0x1c, "wg-a", &[[0xcc; 32]]),
            &[
                "01010000",
                "0900 0200 77672d61 00 000000",
                "3400 0880",
                "3000 0080",
                "2400 0100",
                &"cc".repeat(32),
                "0800 0300 01000000",
            ],
        );
    }

    #[test]
    fn the_kernel_says_whether_it_has_wireguard() {
        // Either answer is right: that it is an answer shows that the question was.
        WireGuardSocket::open().unwrap();
    }
}
