//! Sends the packets of an examination and receives those of other nodes. Blocks for the examination's
//! time window.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read as _};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use skep_objects::skep_v1::ProbeHeard;
use socket2::{Domain, Protocol, Socket, Type};

use super::packet::{ProbePacket, filter};

/// The times at which packets are sent. They are repeated, because other nodes may start a little later
/// and a single packet may be lost.
const ROUNDS: [Duration; 3] = [
    Duration::from_millis(300),
    Duration::from_millis(900),
    Duration::from_millis(1500),
];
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

impl ProbeExchange {
    pub(super) fn run(self) -> io::Result<ProbeOutcome> {
        let domain = if self.from.is_ipv4() {
            Domain::IPV4
        } else {
            Domain::IPV6
        };
        let receiver = Socket::new(domain, Type::RAW, Some(Protocol::UDP))?;
        receiver.attach_filter(&filter(self.from.is_ipv4()))?;
        // The kernel caps the value at its own limit.
        let _ = receiver.set_recv_buffer_size(RECEIVE_BUFFER);
        let sender = Socket::new(domain, Type::RAW, Some(Protocol::from(RAW)))?;
        let start = Instant::now();
        let mut outcome = ProbeOutcome::default();
        let mut heard = BTreeMap::new();
        let mut rounds = ROUNDS.into_iter().peekable();
        loop {
            let passed = start.elapsed();
            if passed >= self.window {
                break;
            }
            if rounds.next_if(|due| *due <= passed).is_some() {
                outcome.failures = self.send(&sender);
            }
            let until = rounds.peek().copied().unwrap_or(self.window);
            let wait = until.min(self.window).saturating_sub(passed);
            receiver.set_read_timeout(Some(wait.max(Duration::from_millis(1))))?;
            self.receive(&receiver, &mut heard)?;
        }
        outcome.heard = heard.into_values().collect();
        Ok(outcome)
    }

    /// Sends every peer a small packet and a full-size one on each port. Returns what the kernel refused.
    fn send(&self, socket: &Socket) -> Vec<String> {
        let mut failures = Vec::new();
        for to in &self.targets {
            let from = self.source(*to);
            for (port, is_full) in self.ports.iter().flat_map(|p| [(*p, false), (*p, true)]) {
                let said = ProbePacket {
                    id: self.id.clone(),
                    node_id: self.node_id.clone(),
                    is_full,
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
        heard: &mut BTreeMap<(String, u16), ProbeHeard>,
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
            let entry = heard
                .entry((said.node_id.clone(), port))
                .or_insert_with(|| ProbeHeard {
                    node_id: said.node_id,
                    port: port.into(),
                    ..ProbeHeard::default()
                });
            entry.full |= said.is_full;
            entry.small |= !said.is_full;
        }
        Ok(())
    }
}
