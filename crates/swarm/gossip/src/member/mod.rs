//! [`Member`]: the sockets and the clock around [`Gossip`].

mod streams;

use std::collections::BTreeSet;
use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ring::rand::{SecureRandom, SystemRandom};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use self::streams::{StreamEvent, Streams};
use crate::announcer::OwnEndpoint;
use crate::frame::{GossipKey, Keyring, open_packet, seal_packet};
use crate::gossip::{AnnouncedEndpoint, Gossip, Identity, Output, ROUND};
use crate::joins::JOIN_TIMEOUT;

/// Where members listen, on UDP and TCP. The TCP port is also another service's, whose owner hands streams on.
pub const PORT: u16 = 7946;
/// How often members are looked for that are not known.
const SEARCH: Duration = Duration::from_secs(3);
/// Changes that are close in time are sent together.
const TELL_PAUSE: Duration = Duration::from_millis(20);
/// How long a leaving member repeats that it leaves.
const FAREWELL: Duration = Duration::from_millis(300);

#[derive(Debug, Clone)]
pub struct MemberConfig {
    pub node_id: String,
    pub address: IpAddr,
    /// Whether to ask other skep nodes for their state too, not only dockerd nodes: this node has no other source.
    pub asks_all: bool,
}

/// What a member has, and whom it looks for.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Part {
    pub keys: Vec<GossipKey>,
    /// Hosts where members may be.
    pub contacts: BTreeSet<IpAddr>,
    pub networks: BTreeSet<String>,
    pub endpoints: Vec<OwnEndpoint>,
}

/// All endpoints of a network, after a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkNews {
    pub network: String,
    pub endpoints: Vec<AnnouncedEndpoint>,
}

#[derive(Debug)]
pub struct Member {
    udp: UdpSocket,
    streams: mpsc::Receiver<TcpStream>,
    config: MemberConfig,
}

impl Member {
    /// Binds the UDP port. `streams` are what comes in at the TCP port.
    ///
    /// # Errors
    /// Another process has the port.
    pub async fn bind(
        config: MemberConfig,
        streams: mpsc::Receiver<TcpStream>,
    ) -> io::Result<Member> {
        // A router may translate the address to one of this host.
        let any = match config.address {
            IpAddr::V4(_) => IpAddr::from([0; 4]),
            IpAddr::V6(_) => IpAddr::from([0; 16]),
        };
        let udp = match UdpSocket::bind((config.address, PORT)).await {
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
                UdpSocket::bind((any, PORT)).await?
            }
            bound => bound?,
        };
        Ok(Member {
            udp,
            streams,
            config,
        })
    }

    /// Runs the member as `part` specifies. Notifies `news` of changed networks, if there is a receiver. When `leave`
    /// is cancelled, the member leaves for good; when the future is dropped, it is thought to restart.
    pub async fn run(
        mut self,
        mut part: watch::Receiver<Part>,
        news: Option<mpsc::Sender<NetworkNews>>,
        leave: CancellationToken,
    ) {
        let (events, mut inbox) = mpsc::channel(64);
        let now = Instant::now();
        let mut running = Running {
            gossip: Gossip::new(now, identity(&self.config)),
            streams: Streams::new(events),
            random: SystemRandom::new(),
            udp: self.udp,
            notifier: news.map(|news| Notifier::new(now, news)),
        };
        let first = part.borrow_and_update().clone();
        running.take_part(&first).await;
        let mut packet = vec![0; 1 << 16];
        let mut ticks = tokio::time::interval(ROUND);
        let mut searches = tokio::time::interval(SEARCH);
        loop {
            let tells_at = running.notifier.as_ref().and_then(Notifier::due);
            let tell = async {
                match tells_at {
                    Some(at) => tokio::time::sleep_until(at.into()).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                received = running.udp.recv_from(&mut packet) => {
                    // An error belongs to a packet sent before: nothing listened at its destination.
                    if let Ok((length, from)) = received
                        && let Some(messages) = open_packet(&running.streams.keys, &packet[..length])
                    {
                        running.gossip.packet(Instant::now(), from, &messages);
                    }
                }
                Some(stream) = self.streams.recv() => running.streams.serve(stream),
                Some(event) = inbox.recv() => running.hear(event),
                changed = part.changed() => {
                    let wanted = part.borrow_and_update().clone();
                    running.take_part(&wanted).await;
                    if changed.is_err() {
                        leave.cancelled().await;
                    }
                }
                _ = searches.tick() => {
                    let contacts = part.borrow().contacts.clone();
                    for contact in contacts {
                        running.gossip.join(Instant::now(), SocketAddr::new(contact, PORT));
                    }
                }
                _ = ticks.tick() => running.gossip.tick(Instant::now()),
                () = tell => {}
                () = leave.cancelled() => {
                    running.gossip.leave(Instant::now());
                    running.send().await;
                    tokio::time::sleep(FAREWELL).await;
                    return;
                }
            }
            running.send().await;
            running.tell();
        }
    }
}

fn identity(config: &MemberConfig) -> Identity {
    let time = SystemTime::now().duration_since(UNIX_EPOCH);
    let time = time.unwrap_or_default();
    Identity {
        node_id: config.node_id.clone(),
        address: SocketAddr::new(config.address, PORT),
        incarnation: u32::try_from(time.as_secs()).unwrap_or(u32::MAX),
        asks_all: config.asks_all,
        seed: u64::from(time.subsec_nanos()),
    }
}

struct Running {
    gossip: Gossip,
    streams: Streams,
    random: SystemRandom,
    udp: UdpSocket,
    notifier: Option<Notifier>,
}

impl Running {
    async fn take_part(&mut self, part: &Part) {
        self.streams.set_keys(Keyring::new(part.keys.clone()));
        let endpoints = part.endpoints.clone();
        self.gossip.set(Instant::now(), &part.networks, endpoints);
        self.send().await;
    }

    fn hear(&mut self, event: StreamEvent) {
        match event {
            StreamEvent::Asked { message, answer } => {
                let reply = self.gossip.stream(Instant::now(), &message);
                let _ = answer.send(reply);
            }
            StreamEvent::Ended {
                to,
                exchange,
                answer,
            } => {
                self.gossip
                    .ended(Instant::now(), to, exchange, answer.as_deref());
            }
        }
    }

    async fn send(&mut self) {
        for output in self.gossip.outputs() {
            let Some(nonce) = nonce(&self.random) else {
                return;
            };
            match output {
                Output::Packet { to, messages } => {
                    if let Some(packet) = seal_packet(&self.streams.keys, nonce, &messages) {
                        // Packets may be lost on any way, also on this one.
                        let _ = self.udp.send_to(&packet, to).await;
                    }
                }
                Output::Stream {
                    to,
                    message,
                    exchange,
                } => self.streams.open(to, nonce, &message, exchange),
            }
        }
    }

    fn tell(&mut self) {
        if let Some(notifier) = &mut self.notifier {
            notifier.tell(Instant::now(), &mut self.gossip);
        }
    }
}

fn nonce(random: &SystemRandom) -> Option<[u8; 12]> {
    let mut nonce = [0; 12];
    random.fill(&mut nonce).ok()?;
    Some(nonce)
}

/// Reports changed networks, the first time only after all members have sent their entries.
struct Notifier {
    started: Instant,
    news: mpsc::Sender<NetworkNews>,
    is_complete: bool,
    changed: BTreeSet<String>,
    next: Instant,
}

impl Notifier {
    fn new(now: Instant, news: mpsc::Sender<NetworkNews>) -> Notifier {
        Notifier {
            started: now,
            news,
            is_complete: false,
            changed: BTreeSet::new(),
            next: now,
        }
    }

    /// When there is something to tell.
    fn due(&self) -> Option<Instant> {
        (self.is_complete && !self.changed.is_empty()).then_some(self.next)
    }

    fn tell(&mut self, now: Instant, gossip: &mut Gossip) {
        self.changed.extend(gossip.changed_networks(now));
        let has_waited = now >= self.started + JOIN_TIMEOUT;
        self.is_complete |= gossip.has_others() && (has_waited || gossip.is_complete());
        if !self.is_complete || now < self.next || self.changed.is_empty() {
            return;
        }
        self.next = now + TELL_PAUSE;
        while let Some(network) = self.changed.pop_first() {
            let Ok(permit) = self.news.try_reserve() else {
                self.changed.insert(network);
                return;
            };
            let endpoints = gossip.endpoints(&network);
            permit.send(NetworkNews { network, endpoints });
        }
    }
}
