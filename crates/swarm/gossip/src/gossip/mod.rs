//! [`Gossip`]: one member as a state machine. Times, packets and streams go in; packets, streams and changes come
//! out. It owns no clock, no socket and no randomness.

mod packets;
mod streams;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use prost::Message as _;

use crate::announcer::{Announcer, ENDPOINTS, OwnEndpoint, PEERS};
use crate::database::{Database, Effect};
use crate::dice::Dice;
use crate::joins::Joins;
use crate::members::{MemberChange, Members, Probe, Probes};
use crate::message::{Message, StreamMessage};
use crate::record::{EndpointRecord, PeerRecord};
use crate::rounds::Rounds;
use crate::visits::Visits;

/// How often [`Gossip::tick`] wants to be called.
pub(crate) const ROUND: Duration = Duration::from_millis(200);
/// How often everything is exchanged with one member.
const EXCHANGE: Duration = Duration::from_secs(30);
/// Names of skep's members begin with this. dockerd's are hexadecimal digits.
const SKEP: &str = "skep-";

#[derive(Debug, Clone)]
pub(crate) struct Identity {
    /// The node's id. The member has the same name after a restart.
    pub node_id: String,
    pub address: SocketAddr,
    /// Higher than that of all runs before.
    pub incarnation: u32,
    /// Whether to ask other skep nodes for their state too, not only dockerd nodes.
    pub asks_all: bool,
    /// The seed for pseudo-random choices.
    pub seed: u64,
}

/// What to do with the answer on a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exchange {
    /// There is none.
    OneWay,
    /// The state of the other member. A visit also leads to an exchange of all entries.
    State {
        is_visit: bool,
    },
    Ping,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Output {
    Packet {
        to: SocketAddr,
        messages: Vec<u8>,
    },
    /// A connection is to be opened.
    Stream {
        to: SocketAddr,
        message: Vec<u8>,
        exchange: Exchange,
    },
}

/// An address on a network, as its node announces it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnnouncedEndpoint {
    pub key: String,
    /// The node's id, or the name of a dockerd's member.
    pub node: String,
    pub is_dockerd: bool,
    pub peer: PeerRecord,
    pub record: Option<EndpointRecord>,
}

#[derive(Debug)]
pub(crate) struct Gossip {
    members: Members,
    probes: Probes,
    database: Database,
    announcer: Announcer,
    /// What members on a network hear, by network.
    rounds: BTreeMap<String, Rounds>,
    visits: Visits,
    joins: Joins,
    dice: Dice,
    asks_all: bool,
    next_round: Instant,
    next_exchange: Instant,
    /// Members that have answered with all their entries.
    answered: BTreeSet<String>,
    outputs: Vec<Output>,
}

impl Gossip {
    pub fn new(now: Instant, identity: Identity) -> Gossip {
        let name = format!("{SKEP}{}", identity.node_id);
        let mut database = Database::new(name.clone());
        database.tell_presence(true);
        Gossip {
            members: Members::new(name.clone(), identity.address, identity.incarnation),
            probes: Probes::default(),
            database,
            announcer: Announcer::new(name),
            rounds: BTreeMap::new(),
            visits: Visits::default(),
            joins: Joins::default(),
            dice: Dice::new(identity.seed),
            asks_all: identity.asks_all,
            next_round: now,
            next_exchange: now + EXCHANGE,
            answered: BTreeSet::new(),
            outputs: Vec::new(),
        }
    }

    /// Sets this member's networks and endpoints.
    pub fn set(&mut self, now: Instant, networks: &BTreeSet<String>, endpoints: Vec<OwnEndpoint>) {
        for network in networks.iter().filter(|it| !self.database.is_own(it)) {
            self.joins.begin(now, network.clone());
        }
        self.database.set_networks(networks);
        self.rounds.retain(|network, _| networks.contains(network));
        self.announcer.set(now, endpoints, &mut self.database);
        self.settle(now);
        // Tasks wait for what is on their networks.
        self.start_visits(now);
    }

    /// Looks for a member at an address.
    pub fn join(&mut self, now: Instant, address: SocketAddr) {
        if address != self.members.address && self.members.at(address).is_none() {
            self.visits.plan(now, address);
        }
    }

    pub fn outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Whether every member that shares a network has sent its entries, or is unreachable.
    pub fn is_complete(&self) -> bool {
        let mut up = self.members.up();
        self.visits.is_empty()
            && up.all(|(name, _)| {
                self.answered.contains(name) || self.database.shared_with(name).is_empty()
            })
    }

    /// Whether there is any other member.
    pub fn has_others(&self) -> bool {
        self.members.up().next().is_some()
    }

    /// Networks whose endpoints have changed since the last call. One that this member has joined is listed
    /// only after its members have sent their entries.
    pub fn changed_networks(&mut self, now: Instant) -> BTreeSet<String> {
        let mut changed = self.database.changed();
        changed.extend(self.joins.end(now, |network| {
            let up = self.members.up().map(|(name, _)| name);
            let asked = up.filter(|name| self.asks_all || !name.starts_with(SKEP));
            asked
                .filter(|name| self.database.is_on(name, network))
                .collect()
        }));
        changed.retain(|network| !self.joins.is_under_way(network));
        changed
    }

    /// The endpoints on a network, of all members.
    pub fn endpoints(&self, network: &str) -> Vec<AnnouncedEndpoint> {
        let entries = self.database.entries_of(network);
        let there = entries.filter(|(_, entry)| entry.deleted_until.is_none());
        let mut peers = BTreeMap::new();
        let mut records = BTreeMap::new();
        for (entry_key, entry) in there {
            let value = entry.value.as_slice();
            if entry_key.table == PEERS {
                let peer = PeerRecord::decode(value).ok();
                peers.extend(peer.map(|peer| (&entry_key.key, (&entry.owner, peer))));
            } else if entry_key.table == ENDPOINTS {
                let record = EndpointRecord::decode(value).ok();
                records.extend(record.map(|record| (&entry_key.key, record)));
            }
        }
        let endpoints = peers.into_iter().map(|(key, (owner, peer))| {
            let node = owner.strip_prefix(SKEP);
            AnnouncedEndpoint {
                key: key.clone(),
                node: node.unwrap_or(owner).to_owned(),
                is_dockerd: node.is_none(),
                peer,
                record: records.remove(key),
            }
        });
        endpoints.collect()
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Instant) {
        self.members.expire(now);
        self.database.expire(now);
        self.announcer.sync(now, &mut self.database);
        let up: Vec<String> = self.members.up().map(|(name, _)| name.to_owned()).collect();
        for probe in self.probes.tick(now, up.iter().map(String::as_str)) {
            self.probe(now, probe);
        }
        self.settle(now);
        self.start_visits(now);
        if now >= self.next_round {
            self.next_round = now + ROUND;
            self.send_round();
        }
        if now >= self.next_exchange {
            self.next_exchange = now + EXCHANGE;
            self.exchange_with_somebody(now);
        }
    }

    fn start_visits(&mut self, now: Instant) {
        for to in self.visits.start(now) {
            self.exchange_state(to, true);
        }
    }

    /// Announces that this member leaves permanently. The packets go to all members, since no more rounds follow.
    pub fn leave(&mut self, now: Instant) {
        self.database.set_networks(&BTreeSet::new());
        self.database.tell_presence(false);
        self.settle(now);
        self.members.leave();
        let everybody: Vec<SocketAddr> = self.members.up().map(|(_, it)| it.address).collect();
        while !self.members.rounds.is_empty() {
            let messages = self.members.rounds.next(everybody.len().max(1), 1);
            let messages = crate::message::packet(&messages);
            let packet = |to: &SocketAddr| Output::Packet {
                to: *to,
                messages: messages.clone(),
            };
            self.outputs.extend(everybody.iter().map(packet));
        }
    }

    /// Carries out what members and database have decided, until there is nothing more.
    fn settle(&mut self, now: Instant) {
        loop {
            let (changes, effects) = (self.members.changes(), self.database.effects());
            if changes.is_empty() && effects.is_empty() {
                return;
            }
            for change in changes {
                self.follow(now, change);
            }
            for effect in effects {
                self.carry_out(now, effect);
            }
        }
    }

    fn follow(&mut self, now: Instant, change: MemberChange) {
        match change {
            MemberChange::Up(name) => self.visit(now, &name),
            MemberChange::Gone(name) => {
                self.answered.remove(&name);
                self.database.forget(&name);
            }
            MemberChange::Doubted => {
                let up = self.members.up().map(|(_, member)| member.address);
                for address in up.collect::<Vec<_>>() {
                    self.visits.plan(now, address);
                }
            }
        }
    }

    /// A skep node that hears everything from the managers needs nothing of other skep nodes.
    fn visit(&mut self, now: Instant, name: &str) {
        if self.asks_all || !name.starts_with(SKEP) {
            let address = self.members.get(name).map(|member| member.address);
            address.into_iter().for_each(|at| self.visits.plan(now, at));
        }
    }

    fn carry_out(&mut self, now: Instant, effect: Effect) {
        match effect {
            Effect::TellAll { subject, message } => {
                let message = Message::User(message).write();
                self.members.rounds.add(subject, message);
            }
            Effect::TellNetwork {
                network,
                subject,
                message,
                at_once,
            } => self.tell_network(network, subject, message, at_once),
            Effect::Met { member, .. } => self.visit(now, &member),
            Effect::Asked { member, networks } => {
                if let Some(to) = self.members.get(&member).map(|member| member.address) {
                    self.send_entries(now, to, &networks, false);
                }
            }
            Effect::Answered { member, networks } => {
                self.joins.answered(&member, &networks);
                self.answered.insert(member);
            }
            Effect::Disputed(entry_key) => {
                self.announcer.dispute(now, &entry_key, &mut self.database);
            }
        }
    }

    fn send_entries(&mut self, now: Instant, to: SocketAddr, networks: &[String], asks: bool) {
        for message in self.database.everything(now, networks, asks) {
            self.outputs.push(Output::Stream {
                to,
                message: StreamMessage::User(message).write(false),
                exchange: Exchange::OneWay,
            });
        }
    }

    fn probe(&mut self, now: Instant, probe: Probe) {
        match probe {
            Probe::Ask { name, number } => self.ping(&name, number),
            Probe::AskAround { name, number } => self.ask_around(&name, number),
            Probe::Suspect(name) => self.members.suspect(now, &name),
            Probe::Refuse { to, number } => self.send(to, &Message::Nack(number)),
        }
    }
}
