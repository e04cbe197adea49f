//! Sends the packets of an examination and receives those of other nodes. Blocks for the examination's
//! time window.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read as _};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt::RcvBufForce};
use skep_objects::skep_v1::ProbeHeard;
use socket2::{Domain, Protocol, Socket, Type};

use super::packet::{ProbePacket, filter};

/// Other nodes may start to listen a little later.
const FIRST_ROUND: Duration = Duration::from_millis(300);
const ROUND_INTERVAL: Duration = Duration::from_millis(30);
/// Each round has a small packet for each peer and port: enough to measure loss.
const ROUNDS: u8 = 50;
/// Ten full packets, so that loss is not taken for an MTU fault.
const ROUNDS_PER_FULL_PACKET: u8 = 5;
/// `IPPROTO_RAW`: packets are sent with their own IP header.
const RAW: i32 = 255;
const RECEIVE_BUFFER: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct ProbeExchange {
    pub(super) id: Vec<u8>,
    pub(super) node_id: String,
    pub(super) from: IpAddr,
    /// Whether an interface has that address; else it is translated on the way.
    pub(super) is_here: bool,
    pub(super) targets: Vec<IpAddr>,
    pub(super) ports: Vec<u16>,
    pub(super) packet_bytes: usize,
    pub(super) window: Duration,
}

/// The result of an examination.
#[derive(Debug, Default)]
pub(super) struct ProbeOutcome {
    pub(super) heard: Vec<ProbeHeard>,
    pub(super) failures: Vec<String>,
}

/// The packets of one node on one port.
#[derive(Debug, Default)]
struct Arrivals {
    small_rounds: BTreeSet<u8>,
    has_full: bool,
    source: String,
}

impl Arrivals {
    /// Only gaps count as loss, because the two nodes may not have started at the same time.
    fn report(self, node_id: String, port: u16) -> ProbeHeard {
        let rounds = self.small_rounds;
        let ends = rounds.first().zip(rounds.last());
        let sent = ends.map_or(0, |(first, last)| u32::from(*last - *first) + 1);
        ProbeHeard {
            node_id,
            port: port.into(),
            small: sent > 0,
            full: self.has_full,
            sent,
            lost: sent - u32::try_from(rounds.len()).unwrap_or(sent),
            source: self.source,
        }
    }
}

impl ProbeExchange {
    pub(super) fn run(self) -> io::Result<ProbeOutcome> {
        let domain = if self.from.is_ipv4() {
            Domain::IPV4
        } else {
            Domain::IPV6
        };
        let receiver = Socket::new(domain, Type::RAW, Some(Protocol::UDP))?;
        receiver.attach_filter(&filter(self.from.is_ipv4()))?;
        // Beyond the kernel's limit if permitted: an overflow would look like loss.
        if setsockopt(&receiver, RcvBufForce, &RECEIVE_BUFFER).is_err() {
            let _ = receiver.set_recv_buffer_size(RECEIVE_BUFFER);
        }
        let sender = Socket::new(domain, Type::RAW, Some(Protocol::from(RAW)))?;
        let start = Instant::now();
        let mut outcome = ProbeOutcome::default();
        let mut heard = BTreeMap::new();
        let due = |round: u8| FIRST_ROUND + ROUND_INTERVAL * u32::from(round);
        let mut rounds = (0..ROUNDS).peekable();
        loop {
            let passed = start.elapsed();
            if passed >= self.window {
                break;
            }
            if let Some(round) = rounds.next_if(|round| due(*round) <= passed) {
                outcome.failures = self.send(&sender, round);
            }
            let until = rounds.peek().copied().map_or(self.window, due);
            let wait = until.min(self.window).saturating_sub(passed);
            receiver.set_read_timeout(Some(wait.max(Duration::from_millis(1))))?;
            self.receive(&receiver, &mut heard)?;
        }
        for ((node_id, port), arrivals) in heard {
            outcome.heard.push(arrivals.report(node_id, port));
        }
        Ok(outcome)
    }

    /// Sends every peer the packets of a round on each port. Returns what the kernel refused.
    fn send(&self, socket: &Socket, round: u8) -> Vec<String> {
        let mut failures = Vec::new();
        for to in &self.targets {
            let from = self.source(*to);
            for (port, is_full) in self.ports.iter().flat_map(|p| [(*p, false), (*p, true)]) {
                if is_full && !round.is_multiple_of(ROUNDS_PER_FULL_PACKET) {
                    continue;
                }
                let said = ProbePacket {
                    id: self.id.clone(),
                    node_id: self.node_id.clone(),
                    is_full,
                    round,
                };
                let bytes = if is_full { self.packet_bytes } else { 0 };
                let packet = said.packet(from, *to, port, bytes);
                // Raw sockets of IPv6 take no port.
                let sent = socket.send_to(&packet, &SocketAddr::new(*to, 0).into());
                // A packet that is too large for the path is missed by its receiver, which reports that.
                if let Err(error) = sent
                    && error.raw_os_error() != Some(libc::EMSGSIZE)
                {
                    let size = packet.len();
                    failures.push(format!("send {size} bytes to {to}: {error}"));
                }
            }
        }
        failures
    }

    /// The source address of packets to another node.
    fn source(&self, to: IpAddr) -> IpAddr {
        if self.is_here {
            return self.from;
        }
        skep_net::source_towards(to).unwrap_or(self.from)
    }

    /// Receives one packet, if one arrives in time.
    fn receive(
        &self,
        mut socket: &Socket,
        heard: &mut BTreeMap<(String, u16), Arrivals>,
    ) -> io::Result<()> {
        let mut bytes = vec![0; super::MAX_MTU as usize];
        let length = match socket.read(&mut bytes) {
            Ok(length) => length,
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
                ) =>
            {
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let Some((port, said)) = ProbePacket::received(&bytes[..length], self.from.is_ipv4())
        else {
            return Ok(());
        };
        let is_ours = said.id == self.id && self.ports.contains(&port);
        if is_ours
            && (heard.len() < super::MAX_PROBES
                || heard.contains_key(&(said.node_id.clone(), port)))
        {
            let entry = heard.entry((said.node_id, port)).or_default();
            if said.is_full {
                entry.has_full = true;
            } else {
                entry.small_rounds.insert(said.round);
            }
            if self.from.is_ipv4()
                && let Ok(source) = <[u8; 4]>::try_from(&bytes[12..16])
            {
                entry.source = IpAddr::from(source).to_string();
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_gaps_count_as_loss() {
        let count = |rounds: &[u8]| {
            let arrivals = Arrivals {
                small_rounds: rounds.iter().copied().collect(),
                ..Arrivals::default()
            };
            let heard = arrivals.report(String::new(), 4789);
            (heard.sent, heard.lost)
        };
        assert_eq!(count(&[]), (0, 0));
        assert_eq!(count(&[0, 0, 0]), (1, 0));
        assert_eq!(count(&[20, 21, 24]), (5, 2));
    }
}
