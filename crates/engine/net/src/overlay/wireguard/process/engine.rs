//! WireGuard in userspace: packets between the tunnel device, the peers' sessions and the socket.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use boringtun::noise::handshake::parse_handshake_anon;
use boringtun::noise::rate_limiter::RateLimiter;
use boringtun::noise::{Packet, Tunn, TunnResult};
use parking_lot::RwLock;
use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use rustix::io::Errno;

use super::batch::{Batch, join_incoming, receive, send_datagram};
use super::peer::{Peer, number_of};
use super::peers::Peers;
use crate::overlay::wireguard::key::NodeKey;
use crate::overlay::wireguard::setup::{PeerEndpoints, WantedPeers};

/// How often sessions look at their timers.
const TIMER_INTERVAL: Duration = Duration::from_secs(1);
/// Idle peers do so only at every such tick, which erases their expired keys.
const TICKS_PER_SWEEP: u32 = 120;
/// Handshakes a second before cookies are asked for. All nodes of a swarm greet a new one at once.
const MAX_HANDSHAKES: u64 = 1000;
/// Room for a packet with WireGuard's overhead.
const BUFFER: usize = 65536;
/// Room for a handshake or a keepalive.
const SMALL_BUFFER: usize = 256;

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
    device: OwnedFd,
    socket: UdpSocket,
    peers: RwLock<Peers>,
    is_stopped: AtomicBool,
    /// An eventfd that wakes the thread that waits for the device.
    stop_event: OwnedFd,
}

/// A running tunnel, with a thread for each direction. It ends when dropped.
pub(super) struct Engine {
    shared: Arc<TunnelState>,
    threads: Vec<JoinHandle<()>>,
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        let _ = rustix::io::write(&self.shared.stop_event, &1_u64.to_ne_bytes());
        // This fails for a socket that is not connected, but wakes its reader.
        let _ = rustix::net::shutdown(&self.shared.socket, rustix::net::Shutdown::Read);
        for thread in self.threads.drain(..) {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

impl Engine {
    /// Serves a non-blocking tunnel device over a blocking socket.
    pub fn start(
        key: NodeKey,
        device: OwnedFd,
        socket: UdpSocket,
        on_device_loss: impl FnOnce() + Send + 'static,
    ) -> io::Result<Engine> {
        join_incoming(&socket);
        let shared = Arc::new(TunnelState {
            own: RwLock::new(vec![OwnKey::new(key)]),
            device,
            socket,
            peers: RwLock::default(),
            is_stopped: AtomicBool::new(false),
            stop_event: eventfd(0, EventfdFlags::CLOEXEC)?,
        });
        let mut engine = Engine {
            shared,
            threads: Vec::new(),
        };
        engine.spawn("tunnel out", |state| {
            if state.outbound().is_err() {
                on_device_loss();
            }
        })?;
        engine.spawn("tunnel in", TunnelState::inbound)?;
        engine.spawn("tunnel timers", TunnelState::timers)?;
        Ok(engine)
    }

    fn spawn(
        &mut self,
        name: &str,
        run: impl FnOnce(&TunnelState) + Send + 'static,
    ) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let builder = std::thread::Builder::new().name(name.to_owned());
        self.threads.push(builder.spawn(move || run(&shared))?);
        Ok(())
    }

    /// Exchanges packets with exactly these nodes; sessions with those that remain are kept.
    pub fn set_peers(&self, wanted: &WantedPeers) {
        if let Some(own) = self.shared.newest() {
            self.shared.peers.write().set(wanted, &own.key);
            // New keys need their handshakes now.
            self.shared.run_timers(|_| true);
        }
    }

    /// Sends a peer a handshake at this endpoint.
    pub fn reconnect(&self, address: Ipv6Addr, endpoint: SocketAddr) {
        let peer = self.shared.find(|peers| peers.by_address.get(&address));
        let (Some(peer), Some(own)) = (peer, self.shared.newest()) else {
            return;
        };
        if peer.wake() {
            self.shared.tick(&peer, &own.key);
        }
        if let Some(handshake) = peer.handshake(&own.key, &mut [0; SMALL_BUFFER]) {
            send_datagram(&self.shared.socket, handshake, endpoint);
        }
    }

    pub fn endpoints(&self) -> PeerEndpoints {
        let peers = self.shared.peers.read();
        let all = peers.by_address.iter();
        all.map(|(address, peer)| (*address, peer.endpoint()))
            .collect()
    }

    /// Others may begin sessions with this key from now on, and with those before.
    pub fn add_key(&self, key: NodeKey) {
        let mut own = self.shared.own.write();
        if own
            .last()
            .is_none_or(|newest| newest.key.public != key.public)
        {
            own.push(OwnKey::new(key));
        }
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

    fn is_running(&self) -> bool {
        !self.is_stopped.load(Ordering::Relaxed)
    }

    /// Takes the device's packets as long as there are any, and sends them together. Fails if the device is removed.
    fn outbound(&self) -> Result<(), Errno> {
        let mut packet = vec![0; BUFFER];
        let mut batch = Batch::default();
        while self.is_running() {
            match rustix::io::read(&self.device, &mut packet[..]) {
                Ok(length) => self.encapsulate(&packet[..length], &mut batch),
                Err(Errno::AGAIN | Errno::INTR) => {
                    batch.send(&self.socket);
                    let mut awaited =
                        [&self.device, &self.stop_event].map(|fd| PollFd::new(fd, PollFlags::IN));
                    let _ = poll(&mut awaited, None);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn encapsulate(&self, packet: &[u8], batch: &mut Batch) {
        let Some(IpAddr::V6(to)) = Tunn::dst_address(packet) else {
            return;
        };
        let (peers, own) = (self.peers.read(), self.own.read());
        let (Some(peer), Some(own)) = (peers.owner_of(to), own.last()) else {
            return;
        };
        if peer.wake() {
            self.tick(peer, &own.key);
        }
        if batch.is_full(packet.len()) {
            batch.send(&self.socket);
        }
        let sealed = peer.encapsulate(&own.key, packet, batch.free_space());
        if let Some(length) = sealed.map(<[u8]>::len) {
            batch.push(peer.endpoint(), length);
        }
    }

    fn inbound(&self) {
        let mut packet = vec![0; BUFFER];
        let mut out = vec![0; BUFFER + SMALL_BUFFER];
        while self.is_running() {
            let Ok(received) = receive(&self.socket, &mut packet) else {
                continue;
            };
            for datagram in packet[..received.len].chunks(received.size) {
                self.receive_datagram(datagram, received.from, &mut out);
            }
        }
    }

    fn receive_datagram(&self, datagram: &[u8], from: SocketAddr, out: &mut [u8]) {
        let Some((peer, index)) = self.sender_of(datagram, from, out) else {
            return;
        };
        if peer.wake()
            && let Some(own) = self.newest()
        {
            self.tick(&peer, &own.key);
        }
        let mut input = datagram;
        loop {
            match peer.decapsulate(index, from, input, out) {
                TunnResult::WriteToNetwork(bytes) => send_datagram(&self.socket, bytes, from),
                // The keepalive that completes a handshake.
                TunnResult::Done if !input.is_empty() => {}
                TunnResult::WriteToTunnelV6(bytes, source) => {
                    return self.deliver(&peer, source, bytes);
                }
                TunnResult::WriteToTunnelV4(..) | TunnResult::Done | TunnResult::Err(_) => return,
            }
            // Packets may have waited for the session.
            input = &[];
        }
    }

    /// A node may only send from its allowed IPs. A full device drops the packet.
    fn deliver(&self, sender: &Peer, source: Ipv6Addr, packet: &[u8]) {
        let owner = self.peers.read().owner_of(source).map(|peer| peer.number);
        if owner == Some(sender.number) {
            let _ = rustix::io::write(&self.device, packet);
        }
    }

    /// Finds the sender of a packet. Under load, a handshake is answered with a cookie instead.
    fn sender_of(&self, packet: &[u8], from: SocketAddr, out: &mut [u8]) -> Option<Sender> {
        // A handshake names by its checksum the key that it is meant for.
        let (own, parsed) = self.own.read().iter().rev().find_map(|own| {
            let verified = own.limiter.verify_packet(Some(from.ip()), packet, out);
            if let Err(TunnResult::WriteToNetwork(cookie)) = &verified {
                send_datagram(&self.socket, cookie, from);
            }
            Some((Arc::clone(own), verified.ok()?))
        })?;
        self.sender_of_parsed(&own.key, parsed)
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

    fn timers(&self) {
        let mut ticks = (1..=TICKS_PER_SWEEP).cycle();
        while self.is_running() {
            std::thread::park_timeout(TIMER_INTERVAL);
            self.own
                .read()
                .iter()
                .for_each(|own| own.limiter.reset_count());
            let is_sweep = ticks.next() == Some(TICKS_PER_SWEEP);
            self.run_timers(|peer| peer.count_tick() || is_sweep);
        }
    }

    fn run_timers(&self, is_due: impl Fn(&Peer) -> bool) {
        let Some(own) = self.newest() else { return };
        let peers = self.peers.read();
        for peer in peers.by_address.values().filter(|peer| is_due(peer)) {
            self.tick(peer, &own.key);
        }
    }

    fn tick(&self, peer: &Peer, own: &NodeKey) {
        let send = |bytes: &[u8]| send_datagram(&self.socket, bytes, peer.endpoint());
        peer.tick(own, &mut [0; SMALL_BUFFER], send);
    }
}
