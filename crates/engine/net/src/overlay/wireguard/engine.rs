//! WireGuard in userspace: packets between the tunnel device, the peers' sessions and the socket.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use boringtun::noise::handshake::parse_handshake_anon;
use boringtun::noise::rate_limiter::RateLimiter;
use boringtun::noise::{Packet, Tunn, TunnResult};
use parking_lot::RwLock;
use skep_async::boxed;
use tokio::io::unix::AsyncFd;
use tokio::net::UdpSocket;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use super::batch::{Batch, join_incoming, receive};
use super::key::NodeKey;
use super::peer::{Peer, number_of};
use super::peers::{Peers, WantedPeers};

/// How often sessions look at their timers.
const TIMER_INTERVAL: Duration = Duration::from_millis(250);
/// Handshakes a second before cookies are asked for.
const MAX_HANDSHAKES: u64 = 100;
/// Room for a packet with WireGuard's overhead.
const BUFFER: usize = 65536;

/// A key of this node that others may begin sessions with.
struct OwnKey {
    key: NodeKey,
    limiter: RateLimiter,
}

impl OwnKey {
    fn new(key: NodeKey) -> Arc<OwnKey> {
        let limiter = RateLimiter::new(&key.public, MAX_HANDSHAKES);
        Arc::new(OwnKey { key, limiter })
    }
}

struct TunnelState {
    /// The newest last; there is always one.
    own: RwLock<Vec<Arc<OwnKey>>>,
    device: AsyncFd<OwnedFd>,
    socket: UdpSocket,
    peers: RwLock<Peers>,
}

/// A running tunnel; it ends when dropped.
pub(super) struct Engine {
    shared: Arc<TunnelState>,
    tasks: Vec<AbortHandle>,
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

impl Engine {
    /// Serves a tunnel device over a socket; both are non-blocking.
    pub fn start(
        runtime: &Handle,
        key: NodeKey,
        device: OwnedFd,
        socket: std::net::UdpSocket,
    ) -> io::Result<Engine> {
        let _guard = runtime.enter();
        // Its replacement is unsafe because of types that change their descriptor, which an `OwnedFd` does not.
        #[allow(deprecated, reason = "sound for an OwnedFd")]
        let device = AsyncFd::new(device)?;
        let socket = UdpSocket::from_std(socket)?;
        join_incoming(&socket);
        let shared = Arc::new(TunnelState {
            own: RwLock::new(vec![OwnKey::new(key)]),
            device,
            socket,
            peers: RwLock::default(),
        });
        let tasks = vec![
            runtime
                .spawn(boxed(shared.clone().outbound()))
                .abort_handle(),
            runtime
                .spawn(boxed(shared.clone().inbound()))
                .abort_handle(),
            runtime.spawn(boxed(shared.clone().timers())).abort_handle(),
        ];
        Ok(Engine { shared, tasks })
    }

    /// Exchanges packets with exactly these nodes; sessions with those that remain are kept.
    pub fn set_peers(&self, wanted: &WantedPeers) {
        let Some(own) = self.shared.newest() else {
            return;
        };
        self.shared.peers.write().set(wanted, &own.key);
    }

    /// Others may begin sessions with this key from now on, and with those before.
    pub fn add_key(&self, key: NodeKey) {
        let mut own = self.shared.own.write();
        own.push(OwnKey::new(key));
    }

    /// Refuses all keys before the newest, and ends their sessions.
    pub fn retire_keys(&self) {
        let kept = {
            let mut own = self.shared.own.write();
            let older = own.len().saturating_sub(1);
            own.drain(..older);
            own.iter()
                .map(|own| *own.key.public.as_bytes())
                .collect::<Vec<_>>()
        };
        let peers = self.shared.peers.read();
        peers
            .by_address
            .values()
            .for_each(|peer| peer.retain(&kept));
    }
}

/// A peer, and the index of the session that its packet belongs to.
type Sender = (Arc<Peer>, u32);

impl TunnelState {
    fn find(&self, f: impl FnOnce(&Peers) -> Option<&Arc<Peer>>) -> Option<Arc<Peer>> {
        f(&self.peers.read()).cloned()
    }

    fn newest(&self) -> Option<Arc<OwnKey>> {
        let own = self.own.read();
        own.last().cloned()
    }

    /// Packets of the device are taken as long as there are any, and sent together.
    async fn outbound(self: Arc<Self>) {
        let (mut packet, mut out) = (vec![0; BUFFER], vec![0; BUFFER + 256]);
        let mut batch = Batch::default();
        loop {
            let Ok(mut ready) = self.device.readable().await else {
                return;
            };
            loop {
                let read =
                    ready.try_io(|device| Ok(rustix::io::read(device.get_ref(), &mut packet)?));
                match read {
                    Ok(Ok(n)) => self.encapsulate(&packet[..n], &mut out, &mut batch),
                    Ok(Err(_)) => return,
                    // Nothing more for now.
                    Err(_) => break,
                }
                if batch.is_full() {
                    break;
                }
            }
            batch.send(&self.socket).await;
        }
    }

    fn encapsulate(&self, packet: &[u8], out: &mut [u8], batch: &mut Batch) {
        let Some(IpAddr::V6(to)) = Tunn::dst_address(packet) else {
            return;
        };
        let (Some(peer), Some(own)) = (self.find(|p| p.by_address.get(&to)), self.newest()) else {
            return;
        };
        if let Some(bytes) = peer.encapsulate(&own.key, packet, out) {
            batch.push(peer.endpoint(), bytes);
        }
    }

    /// What is lost is sent again by the protocols inside the tunnel, as on any network.
    async fn send(&self, bytes: Option<Vec<u8>>, to: SocketAddr) {
        if let Some(bytes) = bytes {
            let _ = self.socket.send_to(&bytes, to).await;
        }
    }

    async fn inbound(self: Arc<Self>) {
        let (mut packet, mut out) = (vec![0; BUFFER], vec![0; BUFFER + 256]);
        loop {
            let Ok(received) = receive(&self.socket, &mut packet).await else {
                continue;
            };
            for datagram in packet[..received.len].chunks(received.size) {
                self.receive_datagram(datagram, received.from, &mut out)
                    .await;
            }
        }
    }

    async fn receive_datagram(&self, datagram: &[u8], from: SocketAddr, out: &mut [u8]) {
        let (sender, cookie) = self.sender_of(datagram, from, out);
        self.send(cookie, from).await;
        let Some((peer, index)) = sender else { return };
        let mut input = datagram;
        // Once the packet is taken, the session may have queued ones to send.
        while let Some(bytes) = self.decapsulate(&peer, index, from, input, out) {
            self.send(Some(bytes), from).await;
            input = &[];
        }
    }

    /// Finds the sender of a packet, or under load a cookie to answer with.
    fn sender_of(
        &self,
        packet: &[u8],
        from: SocketAddr,
        out: &mut [u8],
    ) -> (Option<Sender>, Option<Vec<u8>>) {
        let own = self.own.read().clone();
        // A handshake names by its checksum the key that it is meant for.
        for own in own.iter().rev() {
            match own.limiter.verify_packet(Some(from.ip()), packet, out) {
                Ok(parsed) => return (self.sender_of_parsed(&own.key, parsed), None),
                Err(TunnResult::WriteToNetwork(cookie)) => return (None, Some(cookie.to_vec())),
                Err(_) => {}
            }
        }
        (None, None)
    }

    fn sender_of_parsed(&self, own: &NodeKey, parsed: Packet<'_>) -> Option<Sender> {
        let by_index = |receiver: u32| {
            let peer = self.find(|p| p.by_number.get(&number_of(receiver)))?;
            Some((peer, receiver >> 8))
        };
        match parsed {
            Packet::HandshakeInit(init) => {
                let half = parse_handshake_anon(&own.secret, &own.public, &init).ok()?;
                let theirs = half.peer_static_public;
                let peer = self.find(|p| p.by_key.get(&theirs))?;
                let index = peer.session_for(own, theirs)?;
                Some((peer, index))
            }
            Packet::HandshakeResponse(p) => by_index(p.receiver_idx),
            Packet::PacketCookieReply(p) => by_index(p.receiver_idx),
            Packet::PacketData(p) => by_index(p.receiver_idx),
        }
    }

    /// Takes a packet. If it returns bytes to send, it is to be called again afterwards.
    fn decapsulate(
        &self,
        peer: &Peer,
        index: u32,
        from: SocketAddr,
        input: &[u8],
        out: &mut [u8],
    ) -> Option<Vec<u8>> {
        match peer.decapsulate(index, from, input, out) {
            TunnResult::WriteToNetwork(bytes) => Some(bytes.to_vec()),
            TunnResult::WriteToTunnelV6(bytes, source) => {
                // A node may only send from its own address. A full device drops the packet.
                if source == peer.address {
                    let _ = rustix::io::write(self.device.get_ref(), bytes);
                }
                None
            }
            TunnResult::WriteToTunnelV4(..) | TunnResult::Done | TunnResult::Err(_) => None,
        }
    }

    async fn timers(self: Arc<Self>) {
        let mut tick = tokio::time::interval(TIMER_INTERVAL);
        let mut out = vec![0; 2048];
        loop {
            tick.tick().await;
            {
                let own = self.own.read();
                own.iter().for_each(|own| own.limiter.reset_count());
            }
            let peers: Vec<Arc<Peer>> = {
                let peers = self.peers.read();
                peers.by_address.values().cloned().collect()
            };
            let Some(own) = self.newest() else { return };
            let mut sent = Vec::new();
            for peer in peers {
                peer.tick(&own.key, &mut out, |bytes| {
                    sent.push((bytes, peer.endpoint()))
                });
            }
            for (bytes, to) in sent {
                self.send(Some(bytes), to).await;
            }
        }
    }
}
