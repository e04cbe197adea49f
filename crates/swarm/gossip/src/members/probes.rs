//! Probes the members in turn for liveness: directly, through other members, and over a stream.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// How long an answer takes at most.
const ANSWER: Duration = Duration::from_millis(500);
/// Time for one member.
const PERIOD: Duration = Duration::from_secs(1);
/// The factor by which a member that misses responses itself extends its timeouts.
const MAX_SLOWNESS: u32 = 7;
/// Pings for others under way.
const MAX_RELAYS: usize = 1024;

/// What is to be done for the member that is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Probe {
    Ask {
        name: String,
        number: u32,
    },
    /// It has not answered: others are to ask too, and a stream.
    AskAround {
        name: String,
        number: u32,
    },
    /// No member got a response from it.
    Suspect(String),
    /// A ping on behalf of another member got no response.
    Refuse {
        to: SocketAddr,
        number: u32,
    },
}

#[derive(Debug)]
struct Asked {
    name: String,
    number: u32,
    at: Instant,
    asks_around: bool,
}

/// A ping for another member, which has this number there.
#[derive(Debug)]
struct Relay {
    to: SocketAddr,
    number: u32,
    at: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Probes {
    last_number: u32,
    asked: Option<Asked>,
    /// Whose turn was last.
    last: String,
    next_at: Option<Instant>,
    relays: BTreeMap<u32, Relay>,
    /// The local health score: it rises when this member misses responses.
    slowness: u32,
}

impl Probes {
    fn number(&mut self) -> u32 {
        self.last_number = self.last_number.wrapping_add(1);
        self.last_number
    }

    /// What is to be done now, with the names of the members that count as living, in order.
    pub fn tick<'a>(
        &mut self,
        now: Instant,
        mut up: impl Iterator<Item = &'a str> + Clone,
    ) -> Vec<Probe> {
        let mut todo = self.overdue_relays(now);
        let timeout = ANSWER * (1 + self.slowness);
        if let Some(asked) = &mut self.asked
            && !asked.asks_around
            && now >= asked.at + timeout
        {
            asked.asks_around = true;
            todo.push(Probe::AskAround {
                name: asked.name.clone(),
                number: asked.number,
            });
        }
        if self.next_at.is_some_and(|at| now < at) {
            return todo;
        }
        if let Some(asked) = self.asked.take() {
            self.slowness = (self.slowness + 1).min(MAX_SLOWNESS);
            todo.push(Probe::Suspect(asked.name));
        }
        self.next_at = Some(now + PERIOD * (1 + self.slowness));
        let first = up.clone().next();
        if let Some(name) = up.find(|name| **name > *self.last).or(first) {
            let number = self.number();
            name.clone_into(&mut self.last);
            self.asked = Some(Asked {
                name: name.to_owned(),
                number,
                at: now,
                asks_around: false,
            });
            let name = name.to_owned();
            todo.push(Probe::Ask { name, number });
        }
        todo
    }

    fn overdue_relays(&mut self, now: Instant) -> Vec<Probe> {
        let mut overdue = Vec::new();
        self.relays.retain(|_, relay| {
            let is_open = now < relay.at + ANSWER;
            if !is_open {
                let (to, number) = (relay.to, relay.number);
                overdue.push(Probe::Refuse { to, number });
            }
            is_open
        });
        overdue
    }

    /// Handles another member's request for an indirect ping. Returns the number of the ping.
    pub fn relay(&mut self, now: Instant, to: SocketAddr, number: u32) -> Option<u32> {
        if self.relays.len() >= MAX_RELAYS {
            return None;
        }
        let own = self.number();
        self.relays.insert(
            own,
            Relay {
                to,
                number,
                at: now,
            },
        );
        Some(own)
    }

    /// Handles an ack. Returns the member that requested the ping, if any, and that member's number for it.
    pub fn answered(&mut self, number: u32) -> Option<(SocketAddr, u32)> {
        if self.asked.as_ref().is_some_and(|it| it.number == number) {
            self.asked = None;
            self.slowness = self.slowness.saturating_sub(1);
        }
        let relay = self.relays.remove(&number)?;
        Some((relay.to, relay.number))
    }
}
