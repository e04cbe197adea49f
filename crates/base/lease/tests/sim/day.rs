//! One run of the discrete-event simulation, with three nodes and the managers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use skep_lease::{Lease, LeaseState, Message, Request, Saved};

use crate::sim::node::{Limit, Node};
use crate::sim::volume::{Flush, History, Mode, Storage};

pub const NODES: [&str; 3] = ["one", "two", "three"];
/// How often a node's lease state ticks.
const TICK: u64 = 200;

pub fn index_of(node: &str) -> usize {
    NODES.iter().position(|it| *it == node).unwrap()
}

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Tick(usize),
    Ask {
        from: usize,
        to: usize,
        epoch: u64,
        asked: Duration,
    },
    Answer {
        from: usize,
        to: usize,
        epoch: u64,
        asked: Duration,
    },
    /// A request arrives at the managers, by its index.
    Change {
        from: usize,
        request: usize,
    },
    /// A lease arrives at a node, by its epoch.
    Lease {
        to: usize,
        epoch: u64,
    },
    /// The managers broadcast the lease.
    Tell,
    Return(usize),
    Fault,
    Flush(Flush),
    Confirm(Flush),
}

/// The faults to inject, and their rates.
#[derive(Debug, Clone, Copy)]
pub struct Plan {
    pub loss: f64,
    pub late: f64,
    pub faults: bool,
    /// Without one, only the lease is simulated.
    pub mode: Option<Mode>,
}

pub struct Day {
    pub rng: StdRng,
    pub history: History,
    pub plan: Plan,
    pub now: u64,
    pub queue: BinaryHeap<Reverse<(u64, u64, Event)>>,
    count: u64,
    pub nodes: Vec<Node>,
    leases: BTreeMap<u64, Lease>,
    requests: Vec<Request>,
    pub managers_away: u64,
    /// Links that are cut, by the lower and the higher node, and until when. The managers are the node after the last.
    pub cut: BTreeMap<(usize, usize), u64>,
    pub primaries: Vec<String>,
}

impl Day {
    pub fn new(seed: u64, plan: Plan) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let node = |name: &&str| Node {
            lease_state: LeaseState::new(name, Saved::default(), Duration::ZERO),
            disk: Saved::default(),
            // Clock rates differ by at most 10 %.
            speed: rng.random_range(955..=1045),
            away: 0,
            is_off: false,
            writes: Limit::Over,
            storage: Storage::default(),
        };
        let nodes: Vec<Node> = NODES.iter().map(node).collect();
        let mut day = Self {
            rng,
            history: History::default(),
            plan,
            now: 0,
            queue: BinaryHeap::new(),
            count: 0,
            nodes,
            leases: BTreeMap::from([(1, Lease::first(NODES[0]))]),
            requests: Vec::new(),
            managers_away: 0,
            cut: BTreeMap::new(),
            primaries: vec![NODES[0].to_owned()],
        };
        for node in 0..NODES.len() {
            day.at(node as u64 * 7, Event::Tick(node));
        }
        day.at(1, Event::Tell);
        if plan.faults {
            day.at(5000, Event::Fault);
        }
        day
    }

    pub fn at(&mut self, time: u64, event: Event) {
        self.count += 1;
        self.queue.push(Reverse((time, self.count, event)));
    }

    /// A node's clock. Each has a different origin.
    fn clock(&self, node: usize) -> Duration {
        ms((self.now + 1000 * node as u64) * self.nodes[node].speed / 1000)
    }

    pub fn is_cut(&self, one: usize, other: usize) -> bool {
        let link = (one.min(other), one.max(other));
        self.cut.get(&link).is_some_and(|until| self.now < *until)
    }

    pub fn send(&mut self, from: usize, to: usize, event: &Event) {
        let copies = if self.rng.random_bool(0.05) { 2 } else { 1 };
        for _ in 0..copies {
            if self.is_cut(from, to) || self.rng.random_bool(self.plan.loss) {
                continue;
            }
            let delay = match self.rng.random_bool(self.plan.late) {
                true => self.rng.random_range(0..15_000),
                false => self.rng.random_range(0..20),
            };
            self.at(self.now + delay, event.clone());
        }
    }

    pub fn current(&self) -> &Lease {
        self.leases.values().next_back().unwrap()
    }

    pub fn run(&mut self, until: u64) {
        while let Some(Reverse((time, _, event))) = self.queue.pop() {
            if time > until {
                self.at(time, event);
                break;
            }
            self.now = time;
            self.play(event);
            self.check();
            self.check_images();
        }
        self.now = until;
    }

    fn is_here(&mut self, node: usize, event: &Event) -> bool {
        let it = &self.nodes[node];
        if self.now >= it.away {
            return true;
        }
        // Events for a paused node are delayed.
        if !it.is_off || matches!(event, Event::Tick(_)) {
            let later = it.away + u64::from(it.is_off);
            self.at(later, event.clone());
        }
        false
    }

    fn play(&mut self, event: Event) {
        match event.clone() {
            Event::Tick(node) => {
                if self.is_here(node, &event) {
                    self.tick(node);
                    self.at(self.now + TICK, event);
                }
            }
            Event::Ask {
                from,
                to,
                epoch,
                asked,
            } => {
                let clock = self.clock(to);
                if self.is_here(to, &event)
                    && self.nodes[to].lease_state.grant(NODES[from], epoch, clock)
                {
                    self.save(to);
                    let answer = Event::Answer {
                        from: to,
                        to: from,
                        epoch,
                        asked,
                    };
                    self.send(to, from, &answer);
                }
            }
            Event::Answer {
                from,
                to,
                epoch,
                asked,
            } => {
                if self.is_here(to, &event) {
                    self.nodes[to]
                        .lease_state
                        .granted(NODES[from], epoch, asked);
                    self.write(to);
                }
            }
            Event::Change { from, request } => self.change(from, request, event),
            Event::Lease { to, epoch } => {
                if self.is_here(to, &event) {
                    let lease = self.leases[&epoch].clone();
                    self.nodes[to].lease_state.learn(&lease);
                    self.save(to);
                    self.write(to);
                }
            }
            Event::Tell => {
                self.tell();
                self.at(self.now + 1000, Event::Tell);
            }
            Event::Return(node) => {
                let (clock, saved) = (self.clock(node), self.nodes[node].disk.clone());
                self.nodes[node].lease_state = LeaseState::new(NODES[node], saved, clock);
                self.nodes[node].is_off = false;
            }
            Event::Fault => self.fault(),
            Event::Flush(it) if self.is_here(it.replica, &event) => self.receive_flush(it),
            Event::Confirm(it) if self.is_here(it.primary, &event) => self.receive_confirmation(it),
            Event::Flush(_) | Event::Confirm(_) => {}
        }
    }

    fn change(&mut self, from: usize, request: usize, event: Event) {
        if self.now < self.managers_away {
            // A leader appended it to the log and failed. The next leader may or may not commit it.
            if self.rng.random_bool(0.5) {
                self.at(self.managers_away, event);
            }
            return;
        }
        if let Some(lease) = self.current().after(NODES[from], &self.requests[request]) {
            if lease.primary != self.current().primary {
                self.primaries.push(lease.primary.clone());
            }
            self.leases.insert(lease.epoch, lease);
            self.tell();
        }
    }

    fn tell(&mut self) {
        if self.now < self.managers_away {
            return;
        }
        let epoch = self.current().epoch;
        for to in 0..NODES.len() {
            self.send(NODES.len(), to, &Event::Lease { to, epoch });
        }
    }

    /// Any other node that is up. The standby is preferred.
    fn any_replica(&self, node: usize) -> Option<String> {
        let standby = self.nodes[node]
            .lease_state
            .lease()
            .and_then(|lease| lease.standby.clone());
        let others = (0..NODES.len()).filter(|it| *it != node && !self.nodes[*it].is_off);
        let others: Vec<&str> = others.map(|it| NODES[it]).collect();
        let replica = standby
            .as_deref()
            .filter(|standby| others.contains(standby));
        replica
            .or_else(|| others.first().copied())
            .map(str::to_owned)
    }

    fn tick(&mut self, node: usize) {
        let clock = self.clock(node);
        let (replica, successor) = if self.plan.mode.is_some() {
            self.run_task(node);
            (self.replica_in_sync(node), self.replica_in_sync(node))
        } else {
            (
                self.any_replica(node),
                Some(NODES[(node + 1) % NODES.len()].to_owned()),
            )
        };
        let lease_state = &mut self.nodes[node].lease_state;
        let mut messages = lease_state.tick(replica.as_deref(), true, clock);
        if self.plan.faults
            && lease_state.is_primary()
            && self.rng.random_bool(0.003)
            && let Some(to) = successor
        {
            // Writes stop before a handover.
            self.nodes[node].writes = Limit::Over;
            messages.extend(self.nodes[node].lease_state.hand_over(&to));
        } else if self.plan.faults && self.rng.random_bool(0.003) {
            messages.push(self.nodes[node].lease_state.take_back());
        }
        self.save(node);
        // The daemon may be killed between any two of its steps. Writing goes on.
        if self.is_killed_here(node) {
            return;
        }
        self.write(node);
        if self.is_killed_here(node) {
            return;
        }
        for message in messages {
            match message {
                Message::Ask { to, epoch } => {
                    let to = index_of(&to);
                    let ask = Event::Ask {
                        from: node,
                        to,
                        epoch,
                        asked: clock,
                    };
                    self.send(node, to, &ask);
                }
                Message::Change(request) => {
                    self.requests.push(request);
                    let request = self.requests.len() - 1;
                    self.send(
                        node,
                        NODES.len(),
                        &Event::Change {
                            from: node,
                            request,
                        },
                    );
                }
            }
        }
    }

    fn is_killed_here(&mut self, node: usize) -> bool {
        let is_killed = self.plan.faults && self.rng.random_bool(0.001);
        if is_killed {
            let (clock, saved) = (self.clock(node), self.nodes[node].disk.clone());
            self.nodes[node].lease_state = LeaseState::new(NODES[node], saved, clock);
        }
        is_killed
    }

    fn save(&mut self, node: usize) {
        let node = &mut self.nodes[node];
        node.disk = node.lease_state.saved().clone();
    }

    fn write(&mut self, node: usize) {
        let clock = self.clock(node);
        self.nodes[node].write(clock, self.now);
        self.set_barrier(node);
    }

    pub fn writers(&self) -> Vec<&'static str> {
        let writers = self.nodes.iter().zip(NODES);
        let writers = writers.filter(|(node, _)| node.is_writing(self.now));
        writers.map(|(_, name)| name).collect()
    }

    fn check(&self) {
        let writers = self.writers();
        assert!(
            writers.len() <= 1,
            "at {} ms {writers:?} write; lease {:?}",
            self.now,
            self.current()
        );
    }
}
