//! Tests the path to another host with two kinds of ICMP echo: a small one, and one that fills an Ethernet
//! frame like a full packet of an overlay network.

use std::io::{self, ErrorKind, Read as _};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, SockAddr, Socket, Type};

use crate::checksum::checksum;

const ECHO_TIMEOUT: Duration = Duration::from_millis(800);
/// Copies of each echo, so that loss is not taken for a dead path or an MTU fault.
const COPIES: usize = 5;
const HEADER_BYTES: usize = 8;
/// The size of a full frame of an overlay network.
const FULL_FRAME_BYTES: usize = 1500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Answers {
    pub(super) small: Option<Duration>,
    pub(super) full: Option<Duration>,
}

/// Tests the path to a host. Blocks for up to two deadlines.
pub(super) fn ping(to: IpAddr) -> io::Result<Answers> {
    let ip_header = if to.is_ipv4() { 20 } else { 40 };
    let small = echo(to, 32)?;
    let full = match small {
        Some(_) => echo(to, FULL_FRAME_BYTES - ip_header - HEADER_BYTES)?,
        None => None,
    };
    Ok(Answers { small, full })
}

fn echo(to: IpAddr, payload: usize) -> io::Result<Option<Duration>> {
    let (domain, protocol, kind, reply) = match to {
        IpAddr::V4(_) => (Domain::IPV4, Protocol::ICMPV4, 8, 0),
        IpAddr::V6(_) => (Domain::IPV6, Protocol::ICMPV6, 128, 129),
    };
    let socket = Socket::new(domain, Type::RAW, Some(protocol))?;
    let id: u16 = rand::random();
    let mut packet = vec![0; HEADER_BYTES + payload];
    packet[0] = kind;
    packet[4..6].copy_from_slice(&id.to_be_bytes());
    // The kernel computes the ICMPv6 checksum itself.
    let sum = checksum(&packet);
    packet[2..4].copy_from_slice(&sum.to_be_bytes());
    let start = Instant::now();
    let address = SockAddr::from(SocketAddr::new(to, 0));
    match (0..COPIES).try_for_each(|_| socket.send_to(&packet, &address).map(drop)) {
        Ok(()) => {}
        // The packet exceeds the MTU of the interface or the known path MTU.
        Err(error) if error.raw_os_error() == Some(libc::EMSGSIZE) => return Ok(None),
        Err(error) if is_no_way(&error) => return Ok(None),
        Err(error) => return Err(error),
    }
    let mut bytes = [0; 2048];
    loop {
        let Some(left) = ECHO_TIMEOUT
            .checked_sub(start.elapsed())
            .filter(|d| !d.is_zero())
        else {
            return Ok(None);
        };
        socket.set_read_timeout(Some(left))?;
        let length = match (&socket).read(&mut bytes) {
            Ok(length) => length,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return Ok(None);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) if is_no_way(&error) => return Ok(None),
            Err(error) => return Err(error),
        };
        // An IPv4 packet comes with its header, which names the sender.
        let bytes = &bytes[..length];
        let (message, is_from) = match to {
            IpAddr::V4(to) => (bytes.get(20..), bytes.get(12..16) == Some(&to.octets()[..])),
            IpAddr::V6(_) => (Some(bytes), true),
        };
        let is_ours = message.is_some_and(|m| {
            m.first() == Some(&reply) && m.get(4..6) == Some(id.to_be_bytes().as_slice())
        });
        if is_ours && is_from {
            return Ok(Some(start.elapsed()));
        }
    }
}

fn is_no_way(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable | ErrorKind::ConnectionRefused
    )
}
