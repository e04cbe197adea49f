//! The other nodes, and the sessions with each.
//!
//! There is one session for each pair of keys in use: usually one, and two while a node replaces its
//! key. Packets are sent with the newest session that both sides have, and accepted from all of them.
//! So no packet is lost during a change of keys, however long the nodes take to learn of it.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use boringtun::noise::{Packet, Tunn, TunnResult};
use boringtun::x25519::PublicKey;
use parking_lot::{Mutex, MutexGuard};

use crate::overlay::wireguard::key::NodeKey;
use crate::overlay::wireguard::setup::WantedPeer;

/// The age at which a session is not used to send any more: a little before WireGuard's "reject after".
const SESSION_MAX_AGE: Duration = Duration::from_secs(170);
/// The age at which a session of newer keys has shown that it works.
const SESSION_SETTLED_AGE: Duration = Duration::from_secs(30);
/// A peer is idle after so many ticks without a packet. WireGuard's timers answer a packet within 15 s.
const TICKS_UNTIL_IDLE: u32 = 20;
/// Bits of an index that number the sessions of one node; WireGuard leaves 24 in all.
const SESSION_BITS: u32 = 6;
const INDEX_BITS: u32 = 24;

/// How many nodes can be told apart.
pub(super) const MAX_NODES: u32 = 1 << (INDEX_BITS - SESSION_BITS);

/// The node's number out of a receiver's index on the wire.
pub(super) fn number_of(receiver: u32) -> u32 {
    receiver >> 8 >> SESSION_BITS
}

/// A node that packets are exchanged with.
pub(super) struct Peer {
    /// The part of a session's index that names the node.
    pub number: u32,
    /// The source of its last authenticated packet, which differs behind NAT.
    endpoint: Mutex<SocketAddr>,
    sessions: Mutex<Sessions>,
    /// Since its last packet.
    quiet_ticks: AtomicU32,
}

struct Sessions {
    /// The key that the managers published last.
    published: [u8; 32],
    /// The endpoint that the node advertises.
    advertised: SocketAddr,
    /// Zero for none.
    keepalive_interval: Duration,
    /// The newest last.
    all: Vec<Session>,
    next: u32,
    keepalive_due: Instant,
}

struct Session {
    own: [u8; 32],
    theirs: [u8; 32],
    /// Of the 24 bits.
    index: u32,
    tunnel: Tunn,
    /// To be begun without waiting for a packet to send.
    is_due: bool,
}

impl Session {
    /// How long ago both sides had it.
    fn age(&self) -> Option<Duration> {
        self.tunnel.time_since_last_handshake()
    }

    /// Whether the peer sends with this session, and so needs no earlier one.
    fn is_settled(&self) -> bool {
        let (age, _, received, ..) = self.tunnel.stats();
        received > 0 && age.is_some_and(|age| age > SESSION_SETTLED_AGE && age < SESSION_MAX_AGE)
    }
}

impl Peer {
    pub fn new(number: u32, settings: &WantedPeer, own: &NodeKey) -> Peer {
        let mut sessions = Sessions {
            published: settings.key,
            advertised: settings.advertised,
            keepalive_interval: Duration::ZERO,
            all: Vec::new(),
            next: 0,
            keepalive_due: Instant::now(),
        };
        sessions.add(number, own, settings.key, false);
        Peer {
            number,
            endpoint: Mutex::new(settings.advertised),
            sessions: Mutex::new(sessions),
            quiet_ticks: AtomicU32::new(0),
        }
    }

    /// Counts a tick. Returns whether the peer is in use, so that its timers have to run.
    pub fn count_tick(&self) -> bool {
        let is_in_use = self.quiet_ticks.load(Ordering::Relaxed) < TICKS_UNTIL_IDLE;
        if is_in_use {
            self.quiet_ticks.fetch_add(1, Ordering::Relaxed);
        }
        is_in_use
    }

    /// Notes a packet. Returns whether the peer was idle: its timers have to catch up first, or an expired session would be used.
    pub fn wake(&self) -> bool {
        let quiet_ticks = self.quiet_ticks.load(Ordering::Relaxed);
        if quiet_ticks > 0 {
            self.quiet_ticks.store(0, Ordering::Relaxed);
        }
        quiet_ticks >= TICKS_UNTIL_IDLE
    }

    /// Where packets for the node are sent.
    pub fn endpoint(&self) -> SocketAddr {
        *self.endpoint.lock()
    }

    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock()
    }

    /// At least one session: a new one with this key of ours, if all were retired.
    fn sessions_with(&self, key: &NodeKey) -> MutexGuard<'_, Sessions> {
        let mut sessions = self.sessions();
        if sessions.all.is_empty() {
            let published = sessions.published;
            sessions.add(self.number, key, published, false);
        }
        sessions
    }

    /// The node's keys that are in use.
    pub fn keys(&self) -> Vec<[u8; 32]> {
        let sessions = self.sessions();
        let mut keys: Vec<[u8; 32]> = sessions.all.iter().map(|s| s.theirs).collect();
        keys.push(sessions.published);
        keys
    }

    /// Takes over what the managers published of the node.
    pub fn update(&self, settings: &WantedPeer, own: &NodeKey) {
        let mut sessions = self.sessions();
        if sessions.published != settings.key {
            sessions.published = settings.key;
            sessions.add(self.number, own, settings.key, true);
        }
        if sessions.advertised != settings.advertised {
            sessions.advertised = settings.advertised;
            *self.endpoint.lock() = settings.advertised;
        }
        sessions.keepalive_interval = Duration::from_secs(settings.keepalive_seconds.into());
    }

    /// Begins a new handshake with the newest keys. The current session goes on meanwhile.
    pub fn handshake<'a>(&self, own: &NodeKey, out: &'a mut [u8]) -> Option<&'a [u8]> {
        let mut sessions = self.sessions_with(own);
        match sessions
            .all
            .last_mut()?
            .tunnel
            .format_handshake_initiation(out, true)
        {
            TunnResult::WriteToNetwork(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Returns the index of the session between this key of ours and one of the node's, which is made if need be.
    /// A key that was replaced, and is in no session any more, gets none.
    pub fn session_for(&self, own: &NodeKey, theirs: [u8; 32]) -> Option<u32> {
        let mut sessions = self.sessions();
        let same = |s: &&Session| s.own == *own.public.as_bytes() && s.theirs == theirs;
        if let Some(session) = sessions.all.iter().find(same) {
            return Some(session.index);
        }
        let is_known =
            sessions.published == theirs || sessions.all.iter().any(|s| s.theirs == theirs);
        is_known.then(|| sessions.add(self.number, own, theirs, false))
    }

    /// Drops the sessions with keys of ours that are not among these.
    pub fn retain(&self, own: &[[u8; 32]]) {
        self.sessions().all.retain(|s| own.contains(&s.own));
    }

    /// Wraps a packet up.
    pub fn encapsulate<'a>(
        &self,
        key: &NodeKey,
        packet: &[u8],
        out: &'a mut [u8],
    ) -> Option<&'a [u8]> {
        let mut sessions = self.sessions_with(key);
        let is_ready = |s: &Session| s.age().is_some_and(|age| age < SESSION_MAX_AGE);
        // The usual single session needs no look at the clock.
        let chosen = match sessions.all.len() - 1 {
            0 => 0,
            last => sessions.all.iter().rposition(is_ready).unwrap_or(last),
        };
        match sessions.all[chosen].tunnel.encapsulate(packet, out) {
            TunnResult::WriteToNetwork(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Takes a packet of the session with this index, of the 24 bits.
    pub fn decapsulate<'a>(
        &self,
        index: u32,
        from: SocketAddr,
        input: &[u8],
        out: &'a mut [u8],
    ) -> TunnResult<'a> {
        let mut sessions = self.sessions();
        let Some(session) = sessions.all.iter_mut().find(|s| s.index == index) else {
            return TunnResult::Done;
        };
        let result = session.tunnel.decapsulate(Some(from.ip()), input, out);
        // A cookie proves nothing about the sender, and neither does a handshake that is answered with one.
        let is_cookie = |bytes: &[u8]| {
            matches!(
                Tunn::parse_incoming_packet(bytes),
                Ok(Packet::PacketCookieReply(_))
            )
        };
        let is_authenticated = match &result {
            TunnResult::Err(_) => false,
            TunnResult::WriteToNetwork(answer) => !is_cookie(answer),
            _ => !is_cookie(input),
        };
        if is_authenticated && !input.is_empty() {
            *self.endpoint.lock() = from;
        }
        result
    }

    /// Runs the sessions' timers and sends what is due.
    pub fn tick(&self, key: &NodeKey, out: &mut [u8], send: impl Fn(&[u8])) {
        let mut sessions = self.sessions_with(key);
        for session in &mut sessions.all {
            let due = std::mem::take(&mut session.is_due);
            let first = due.then(|| session.tunnel.format_handshake_initiation(out, false));
            if let Some(TunnResult::WriteToNetwork(bytes)) = first {
                send(bytes);
            }
            if let TunnResult::WriteToNetwork(bytes) = session.tunnel.update_timers(out) {
                send(bytes);
            }
        }
        if let Some(bytes) = sessions.keepalive(out) {
            send(bytes);
        }
        // A handshake for new keys needs its timers too, in case it is lost.
        if !sessions.keepalive_interval.is_zero() || sessions.all.len() > 1 {
            self.wake();
        }
        if sessions.all.last().is_some_and(Session::is_settled) {
            let older = sessions.all.len() - 1;
            sessions.all.drain(..older);
        }
    }
}

impl Sessions {
    /// An empty packet if one is due, or the handshake that must come first.
    fn keepalive<'a>(&mut self, out: &'a mut [u8]) -> Option<&'a [u8]> {
        let now = Instant::now();
        if self.keepalive_interval.is_zero() || now < self.keepalive_due {
            return None;
        }
        self.keepalive_due = now + self.keepalive_interval;
        match self.all.last_mut()?.tunnel.encapsulate(&[], out) {
            TunnResult::WriteToNetwork(bytes) => Some(bytes),
            _ => None,
        }
    }

    fn add(&mut self, number: u32, key: &NodeKey, theirs: [u8; 32], is_due: bool) -> u32 {
        let index = (number << SESSION_BITS) | (self.next % (1 << SESSION_BITS));
        self.next = self.next.wrapping_add(1);
        let (secret, public) = (key.secret.clone(), PublicKey::from(theirs));
        self.all.push(Session {
            own: *key.public.as_bytes(),
            theirs,
            index,
            tunnel: Tunn::new(secret, public, None, None, index, None),
            is_due,
        });
        index
    }
}
