//! Tracks which members are on which networks.

use std::collections::BTreeSet;

use super::{Database, Effect, Presence};
use crate::record::{Attachment, JOIN, Kind, LEAVE, NetworkEvent};

/// Members and networks that are remembered. A swarm has fewer.
const MAX_MEMBERS: usize = 10_000;
const MAX_NETWORKS_OF_MEMBER: usize = 1_000;

impl Database {
    /// Whether a member is on a network, as far as known.
    pub fn is_on(&self, member: &str, network: &str) -> bool {
        if member == self.name {
            return self.own.contains_key(network);
        }
        let networks = self.presences.get(member);
        networks
            .and_then(|networks| networks.get(network))
            .is_some_and(|presence| !presence.is_leaving)
    }

    /// Whether this member is on a network.
    pub fn is_own(&self, network: &str) -> bool {
        self.own.contains_key(network)
    }

    /// The networks that a member shares with this one.
    pub fn shared_with(&self, member: &str) -> Vec<String> {
        let own = self.own.keys();
        own.filter(|network| self.is_on(member, network))
            .cloned()
            .collect()
    }

    /// Joins these networks, and leaves all others.
    pub fn set_networks(&mut self, wanted: &BTreeSet<String>) {
        let left: Vec<String> = self.own.keys().cloned().collect();
        for network in left.iter().filter(|network| !wanted.contains(*network)) {
            self.own.remove(network);
            self.drop_entries(|entry_key, _| entry_key.network == *network);
            self.tell_attachment(network, LEAVE);
        }
        for network in wanted {
            if self.own.contains_key(network) {
                continue;
            }
            let time = self.tell_attachment(network, JOIN);
            self.own.insert(network.clone(), time);
            self.changed.insert(network.clone());
            let others = self.presences.iter();
            let there = others.filter(|(_, at)| at.get(network).is_some_and(|it| !it.is_leaving));
            let met = there.map(|(member, _)| Effect::Met {
                member: member.clone(),
                network: network.clone(),
            });
            self.effects.extend(met);
        }
    }

    /// Forgets the networks of departed members: other members may keep announcing them.
    pub fn retain_members(&mut self, is_up: impl Fn(&str) -> bool) {
        self.presences.retain(|member, _| is_up(member));
    }

    fn tell_attachment(&mut self, network: &str, action: i32) -> u64 {
        self.network_clock += 1;
        let event = NetworkEvent {
            action,
            time: self.network_clock,
            member: self.name.clone(),
            network: network.to_owned(),
        };
        self.pass_on(&event);
        self.network_clock
    }

    fn pass_on(&mut self, event: &NetworkEvent) {
        self.effects.push(Effect::TellAll {
            subject: format!("{} on {}", event.member, event.network),
            message: Kind::NetworkEvent.wrap(event),
        });
    }

    pub(super) fn own_presences(&self, networks: &[String]) -> Vec<Vec<u8>> {
        let event = |network: &String| {
            Kind::NetworkEvent.wrap(&NetworkEvent {
                action: JOIN,
                time: self.own.get(network).copied().unwrap_or_default(),
                member: self.name.clone(),
                network: network.clone(),
            })
        };
        networks.iter().map(event).collect()
    }

    /// A member that took this one for dead forgot its networks, and listens to newer news only.
    pub(super) fn renew_presences(&mut self) {
        self.network_clock += 1;
        let time = self.network_clock;
        self.own.values_mut().for_each(|at| *at = time);
    }

    pub(super) fn attachments(&self) -> Vec<Attachment> {
        let own = self.own.iter().map(|(network, time)| Attachment {
            network: network.clone(),
            time: *time,
            member: self.name.clone(),
            is_leaving: false,
        });
        let others = self.presences.iter().flat_map(|(member, networks)| {
            networks.iter().map(move |(network, presence)| Attachment {
                network: network.clone(),
                time: presence.time,
                member: member.clone(),
                is_leaving: presence.is_leaving,
            })
        });
        own.chain(others).collect()
    }

    pub(super) fn hear_of_presence(&mut self, event: &NetworkEvent) {
        self.network_clock = self.network_clock.max(event.time);
        if event.member == self.name {
            return self.correct(event);
        }
        let is_leaving = event.action == LEAVE;
        if !self.presences.contains_key(&event.member) && self.presences.len() >= MAX_MEMBERS {
            return;
        }
        let networks = self.presences.entry(event.member.clone()).or_default();
        let old = networks.get(&event.network);
        let is_old = old.is_some_and(|old| event.time <= old.time);
        if is_old || (old.is_none() && networks.len() >= MAX_NETWORKS_OF_MEMBER) {
            return;
        }
        let was_there = old.is_some_and(|old| !old.is_leaving);
        let time = event.time;
        networks.insert(event.network.clone(), Presence { time, is_leaving });
        self.pass_on(event);
        if is_leaving {
            let (network, member) = (&event.network, &event.member);
            self.drop_entries(|entry_key, entry| {
                entry_key.network == *network && entry.owner == *member
            });
        } else if !was_there && self.own.contains_key(&event.network) {
            self.effects.push(Effect::Met {
                member: event.member.clone(),
                network: event.network.clone(),
            });
        }
    }

    /// Others remember where this member was before it restarted.
    fn correct(&mut self, event: &NetworkEvent) {
        let own = self.own.get(&event.network).copied();
        let says_present = event.action != LEAVE;
        if own.is_some_and(|time| time < event.time) {
            let time = self.tell_attachment(&event.network, JOIN);
            self.own.insert(event.network.clone(), time);
        } else if own.is_none() && says_present {
            self.tell_attachment(&event.network, LEAVE);
        }
    }
}
