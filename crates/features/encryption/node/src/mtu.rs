//! Measures the largest packet that fits a direct path.
//!
//! A router may fragment a large packet, refuse it with an ICMP error, or drop it silently. So the result is the smaller
//! of the largest ping that is answered, and of the path MTU that the host knows.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use futures::future::join_all;
use rustix::net::sockopt::{ip_mtu, ipv6_mtu};
use skep_objects::encryption::{MAX_TUNNEL_MTU, MIN_TUNNEL_MTU};

use crate::pinger::Pinger;

/// The kernel's WireGuard pads packets to a multiple of this.
const STEP_BYTES: u32 = 16;
const ETHERNET_MTU: u32 = 1500;
/// WireGuard's header and authentication tag.
const WIREGUARD_BYTES: u32 = 32;

/// A socket that sends the largest datagrams that the host's route to an endpoint allows, and forbids fragments.
#[derive(Debug)]
pub(crate) struct FullSizeSender {
    socket: UdpSocket,
    is_ipv4: bool,
}

impl FullSizeSender {
    pub fn connect(endpoint: SocketAddr) -> io::Result<Self> {
        let is_ipv4 = endpoint.is_ipv4();
        let any: IpAddr = if is_ipv4 {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = UdpSocket::bind((any, 0))?;
        socket.set_nonblocking(true)?;
        socket.connect(endpoint)?;
        Ok(Self { socket, is_ipv4 })
    }

    /// The largest payload, as far as the host knows the path.
    fn max_payload(&self) -> io::Result<u32> {
        let (mtu, ip_and_udp_bytes) = if self.is_ipv4 {
            (ip_mtu(&self.socket)?, 28)
        } else {
            (ipv6_mtu(&self.socket)?, 48)
        };
        Ok(mtu.min(ETHERNET_MTU).saturating_sub(ip_and_udp_bytes))
    }

    /// Sends this content, followed by zeros.
    pub fn send(&self, content: &[u8]) -> io::Result<()> {
        let mut datagram = content.to_vec();
        datagram.resize(self.max_payload()? as usize, 0);
        self.socket.send(&datagram).map(drop)
    }
}

/// The MTU inside the tunnel towards `address`, whose host has the tunnel's port at `endpoint`. No size above
/// `largest` is tried. `None` if no ping is answered.
pub(crate) async fn measure(
    pinger: &Pinger,
    address: Ipv6Addr,
    endpoint: SocketAddr,
    largest: u32,
) -> Option<u32> {
    // The other tunnel ignores this datagram. A router's error about it lowers the host's path MTU.
    let _ = FullSizeSender::connect(endpoint).and_then(|sender| sender.send(&[]));
    let mut answered = None;
    // Usually the largest size passes. Otherwise all others are tried at once.
    for sizes in [largest..=largest, MIN_TUNNEL_MTU..=largest] {
        let sizes = sizes.step_by(STEP_BYTES as usize);
        let probes =
            sizes.map(|size| async move { pinger.probe(address, size).await.map(|_| size) });
        answered = join_all(probes).await.into_iter().flatten().max();
        if answered.is_some() {
            break;
        }
    }
    let known = FullSizeSender::connect(endpoint).and_then(|sender| sender.max_payload());
    Some(answered?.min(known.map_or(MAX_TUNNEL_MTU, tunnel_mtu)))
}

fn tunnel_mtu(max_payload: u32) -> u32 {
    let packet = max_payload.saturating_sub(WIREGUARD_BYTES);
    (packet - packet % STEP_BYTES).max(MIN_TUNNEL_MTU)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_padded_packet_fits_the_path() {
        // Ethernet, PPPoE, and inside Tailscale.
        assert_eq!(
            [1500, 1492, 1280].map(|mtu| tunnel_mtu(mtu - 28)),
            [1440, 1424, 1216]
        );
    }
}
