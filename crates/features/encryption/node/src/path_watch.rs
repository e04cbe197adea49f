//! Probes the paths to one node, and reports the chosen one whenever it changes.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use skep_async::spawn_blocking;
use skep_net::{SwarmTunnel, tunnel_address};
use skep_objects::skep_v1::{TunnelMode, TunnelPath, tunnel_path::State};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::{Instant, sleep, timeout_at};

use crate::choice::{Answers, Path, PathChoice};
use crate::mtu;
use crate::mtu_schedule::MtuSchedule;
use crate::orders::{Orders, PROBE_INTERVAL, PeerFacts};
use crate::pinger::{MIN_PACKET_BYTES, Pinger};

/// After something has changed, so many endpoints are tried without a pause.
const QUICK_ATTEMPTS: usize = 6;
/// The pause between later attempts. The kernel's WireGuard sends no more handshakes than this.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(5);
/// How often a node is probed that is down and does not answer.
const DOWN_PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// When a swarm with more nodes is switched, each node tests one path at a time.
const MAX_UNPACED_NODES: usize = 16;
/// It then pauses so many times as long as the test took. So busy hosts slow down, and the managers keep their quorum.
const PACE_FACTOR: u32 = 20;
const MAX_PACE_PAUSE: Duration = Duration::from_secs(2);

/// What the watches of all nodes share.
#[derive(Debug)]
pub(crate) struct WatchContext {
    pub own_id: String,
    pub tunnel: SwarmTunnel,
    pub pinger: Pinger,
    /// The address at which this node has joined, if it does not reach the managers' own.
    pub translated_manager: Option<IpAddr>,
    /// Held by the path whose turn it is, while tests are paced.
    pub pace: Mutex<()>,
    /// The orders that the tunnel follows.
    pub orders: watch::Sender<Orders>,
    /// Takes a node's id, and its path.
    pub results: mpsc::UnboundedSender<(String, PathResult)>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct PathResult {
    pub path: TunnelPath,
    /// Of the direct path, if that has ever worked.
    pub mtu: Option<u32>,
    /// The last of the leader's checks that this result answers.
    pub check: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    Scheduled,
    /// A user looks at the paths. That does not change the MTU, or the fault would vanish for whoever investigates it.
    Requested,
}

pub(crate) struct PathWatch {
    context: Arc<WatchContext>,
    node_id: String,
    choice: PathChoice,
    facts: PeerFacts,
    result: PathResult,
    mtu: MtuSchedule,
    /// The endpoints that were tried since the last change, and when the next one may be.
    attempts: usize,
    next_attempt: Instant,
}

impl PathWatch {
    pub fn new(context: Arc<WatchContext>, node_id: String, relay: Option<String>) -> Self {
        Self {
            context,
            node_id,
            choice: PathChoice::new(relay),
            facts: PeerFacts::default(),
            result: PathResult::default(),
            mtu: MtuSchedule::new(Instant::now()),
            attempts: 0,
            next_attempt: Instant::now(),
        }
    }

    /// Runs until it is dropped.
    pub async fn run(mut self) {
        let mut orders = self.context.orders.subscribe();
        let mut next_round = Instant::now();
        loop {
            let started = Instant::now();
            let (facts, check, mut idle_interval) = {
                let orders = orders.borrow_and_update();
                (
                    self.facts_in(&orders),
                    orders.check,
                    orders.idle_probe_interval(),
                )
            };
            if facts != self.facts {
                // Earlier attempts and measurements say nothing any more.
                self.facts = facts;
                self.attempts = 0;
                self.next_attempt = started;
                self.mtu.restart(started);
                next_round = started;
                // Spreads a node's paths over the interval, so that a change of its own link is found early.
                idle_interval = idle_interval.mul_f64(rand::random()).max(PROBE_INTERVAL);
            }
            if started >= next_round {
                self.run_scheduled_round(check).await;
                next_round = started + self.interval(idle_interval);
            } else {
                self.run_round(Round::Requested, check).await;
                next_round = next_round.min(started + self.interval(idle_interval));
            }
            let has_news =
                |orders: &Orders| orders.check != check || self.facts_in(orders) != self.facts;
            let _ = timeout_at(next_round, orders.wait_for(has_news)).await;
        }
    }

    fn facts_in(&self, orders: &Orders) -> PeerFacts {
        orders
            .facts(
                &self.context.own_id,
                &self.node_id,
                self.context.translated_manager,
            )
            .unwrap_or_default()
    }

    async fn run_scheduled_round(&mut self, check: u64) {
        let context = Arc::clone(&self.context);
        let is_large_switch = {
            let orders = context.orders.borrow();
            orders.settings.mode() == TunnelMode::Accepting
                && orders.peers.len() > MAX_UNPACED_NODES
        };
        if !is_large_switch || self.choice.state() != State::Testing {
            return self.run_round(Round::Scheduled, check).await;
        }
        let _turn = context.pace.lock().await;
        let started = Instant::now();
        self.run_round(Round::Scheduled, check).await;
        sleep((started.elapsed() * PACE_FACTOR).min(MAX_PACE_PAUSE)).await;
    }

    /// From the start of one round to the next.
    fn interval(&self, idle_interval: Duration) -> Duration {
        match self.choice.state() {
            State::Unreachable if self.facts.is_down => DOWN_PROBE_INTERVAL,
            State::Unreachable => PROBE_INTERVAL,
            // A round without an answer has taken its time already.
            State::Testing | State::Working if !self.choice.has_answered() => Duration::ZERO,
            _ if self.facts.has_nat || *self.choice.current() != Path::Direct => PROBE_INTERVAL,
            _ => idle_interval,
        }
    }

    async fn run_round(&mut self, round: Round, check: u64) {
        if self.choice.needs_endpoint() {
            self.try_next_endpoint().await;
        }
        let was_working = self.choice.has_answered();
        let mut answers = self.probe().await;
        let is_checked = check != self.result.check;
        if !was_working {
            self.mtu.restart(Instant::now());
        }
        if is_checked || !was_working {
            self.repeat_without_handshakes(&mut answers).await;
        }
        self.choice.record(&answers, &self.facts.relays);
        let mut result = self.result.clone();
        if answers.contains_key(&Path::Direct) {
            self.attempts = 0;
            let now = Instant::now();
            if let Some(largest) = self.mtu.due(now).filter(|_| round == Round::Scheduled) {
                let measured = self.measure_mtu(largest).await;
                self.mtu.record(now, measured);
                result.mtu = self.mtu.mtu();
            }
        }
        if self.choice.has_answered()
            || self.choice.state() == State::Unreachable
            || self.facts.is_down
        {
            result.check = check;
        }
        result.path.set_state(self.choice.state());
        result.path.relay = self.choice.current().relay().unwrap_or_default().to_owned();
        // A new round-trip time alone is not worth a report.
        if result != self.result {
            result.path.round_trip_micros =
                u32::try_from(self.choice.round_trip().as_micros()).unwrap_or(u32::MAX);
            let _ = self
                .context
                .results
                .send((self.node_id.clone(), result.clone()));
            self.result = result;
        }
    }

    async fn probe(&self) -> Answers {
        let paths = self.choice.paths_to_probe(&self.facts.relays);
        let probes = paths.into_iter().map(|path| async move {
            let time = self.probe_path(&path).await?;
            Some((path, time))
        });
        join_all(probes).await.into_iter().flatten().collect()
    }

    async fn probe_path(&self, path: &Path) -> Option<Duration> {
        let address = tunnel_address(&self.node_id, path.relay());
        self.context.pinger.probe(address, MIN_PACKET_BYTES).await
    }

    /// The first packet on an idle path waits for a handshake, which is no part of its round-trip time.
    async fn repeat_without_handshakes(&self, answers: &mut Answers) {
        let probes = answers.iter_mut().map(|(path, time)| async move {
            *time = self.probe_path(path).await.unwrap_or(*time);
        });
        join_all(probes).await;
    }

    /// Both nodes do this, so that each opens its NAT for the other's packets.
    async fn try_next_endpoint(&mut self) {
        let candidates = &self.facts.candidates;
        if candidates.is_empty() || Instant::now() < self.next_attempt {
            return;
        }
        let endpoint = candidates[self.attempts % candidates.len()];
        self.attempts += 1;
        if self.attempts >= QUICK_ATTEMPTS {
            self.next_attempt = Instant::now() + ATTEMPT_PAUSE;
        }
        let tunnel = self.context.tunnel.clone();
        let node_id = self.node_id.clone();
        // A broken tunnel is repaired and reported elsewhere.
        let _ = spawn_blocking(move || tunnel.reconnect(&node_id, endpoint)).await;
    }

    async fn measure_mtu(&self, largest: u32) -> Option<u32> {
        let address = tunnel_address(&self.node_id, None);
        let tunnel = self.context.tunnel.clone();
        let endpoints = spawn_blocking(move || tunnel.endpoints())
            .await
            .ok()?
            .ok()?;
        // The port that a NAT has chosen is open only to the tunnel's own socket.
        let port = self.context.orders.borrow().tunnel_port(&self.node_id)?;
        let endpoint = SocketAddr::new(endpoints.get(&address)?.ip(), port);
        mtu::measure(&self.context.pinger, address, endpoint, largest).await
    }
}
