//! [`Guest`]: a host that tests its path to the managers' tunnels, without a tunnel of its own.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, SystemTime};

use boringtun::noise::{Packet, Tunn, TunnResult};
use boringtun::x25519::PublicKey;

use super::greeting::{GREETING, PortListener};
use super::key::NodeKey;

/// Room for a handshake.
const HANDSHAKE_BYTES: usize = 256;

#[derive(Debug)]
pub struct Guest {
    key: NodeKey,
    listener: PortListener,
    has_tunnel_port: bool,
    /// Each round sends from another port, because a firewall may drop the answers to one of them.
    round: usize,
    answered_by: BTreeSet<IpAddr>,
    is_greeted: bool,
}

impl Guest {
    /// Listens on the ports that this host's tunnel could have, with a new key.
    pub fn bind(address: IpAddr, ports: [u16; 2]) -> io::Result<Self> {
        let listener = PortListener::bind(address, &ports)?;
        Ok(Self {
            key: NodeKey::new(rand::random(), SystemTime::now()),
            has_tunnel_port: listener.ports().iter().any(|port| ports.contains(port)),
            listener,
            round: 0,
            answered_by: BTreeSet::new(),
            is_greeted: false,
        })
    }

    pub fn public_key(&self) -> Vec<u8> {
        self.key.public.as_bytes().to_vec()
    }

    /// False if other programs have both ports, so that no greeting can arrive.
    pub fn has_tunnel_port(&self) -> bool {
        self.has_tunnel_port
    }

    /// Begins a handshake with the tunnel that has this key.
    pub fn send_handshake(&self, key: &[u8], endpoint: SocketAddr) {
        let Ok(key) = <[u8; 32]>::try_from(key) else {
            return;
        };
        let mut session = Tunn::new(
            self.key.secret.clone(),
            PublicKey::from(key),
            None,
            None,
            0,
            None,
        );
        let mut buffer = [0; HANDSHAKE_BYTES];
        if let TunnResult::WriteToNetwork(bytes) =
            session.format_handshake_initiation(&mut buffer, true)
        {
            self.listener.send(self.round, bytes, endpoint);
        }
    }

    /// Ends a round. Returns whether a tunnel has answered, and a greeting has arrived if one is needed.
    pub async fn await_packets(&mut self, needs_greeting: bool, within: Duration) -> bool {
        self.round += 1;
        let complete = async {
            while !self.is_answered() || (needs_greeting && !self.is_greeted) {
                let datagram = self.listener.receive().await;
                // Only the path is tested, so the answer need not be authentic.
                if let Ok(Packet::HandshakeResponse(_)) =
                    Tunn::parse_incoming_packet(&datagram.bytes)
                {
                    self.answered_by.insert(datagram.from.ip());
                }
                self.is_greeted |= datagram.bytes == GREETING;
            }
        };
        tokio::time::timeout(within, complete).await.is_ok()
    }

    /// Whether a tunnel has answered.
    pub fn is_answered(&self) -> bool {
        !self.answered_by.is_empty()
    }

    pub fn is_answered_only_by(&self, address: IpAddr) -> bool {
        self.answered_by == BTreeSet::from([address])
    }
}
