//! Streams: the full state exchange between two members.

use std::net::SocketAddr;
use std::time::Instant;

use super::{Exchange, Gossip, Output};
use crate::members::Member;
use crate::message::StreamMessage;

impl Gossip {
    /// Takes in the message of a stream that another member has opened. Returns the answer, if one is due.
    pub fn stream(&mut self, now: Instant, message: &[u8]) -> Option<Vec<u8>> {
        let answer = match StreamMessage::read(message)? {
            StreamMessage::Ping(number) => Some(StreamMessage::Ack(number)),
            StreamMessage::Ack(_) => None,
            StreamMessage::User(message) => {
                self.database.hear(now, &message);
                None
            }
            StreamMessage::PushPull { members, state } => {
                self.members.merge(now, members);
                self.database.merge(&state);
                Some(self.state(false))
            }
        };
        self.settle(now);
        answer.map(|answer| answer.write(false))
    }

    fn state(&mut self, is_joining: bool) -> StreamMessage {
        StreamMessage::PushPull {
            members: self.members.state(),
            state: self.database.state(is_joining),
        }
    }

    pub(super) fn exchange_state(&mut self, to: SocketAddr, is_visit: bool) {
        let message = self.state(is_visit).write(is_visit);
        self.outputs.push(Output::Stream {
            to,
            message,
            exchange: Exchange::State { is_visit },
        });
    }

    /// A stream that this member has opened has ended, with this answer if there is one.
    pub fn ended(
        &mut self,
        now: Instant,
        to: SocketAddr,
        exchange: Exchange,
        answer: Option<&[u8]>,
    ) {
        let answer = answer.and_then(StreamMessage::read);
        match (exchange, answer) {
            (Exchange::State { is_visit }, Some(StreamMessage::PushPull { members, state })) => {
                self.members.merge(now, members);
                self.database.merge(&state);
                self.settle(now);
                if is_visit {
                    self.visits.end(now, to, true);
                    let name = self.members.at(to);
                    let shared = name.map(|name| self.database.shared_with(name));
                    if let Some(shared) = shared.filter(|shared| !shared.is_empty()) {
                        self.send_entries(now, to, &shared, true);
                    }
                }
            }
            (Exchange::State { is_visit: true }, _) => self.visits.end(now, to, false),
            (Exchange::Ping, Some(StreamMessage::Ack(number))) => {
                self.probes.answered(number);
            }
            _ => {}
        }
        self.settle(now);
    }

    /// Now and then everything is exchanged with one member, which repairs whatever was missed.
    pub(super) fn exchange_with_somebody(&mut self, now: Instant) {
        let up: Vec<(String, SocketAddr)> = self
            .members
            .up()
            .map(|(name, member)| (name.to_owned(), member.address))
            .collect();
        for (_, to) in self.dice.pick(up.clone(), 1) {
            self.exchange_state(to, false);
        }
        for (name, to) in self.dice.pick(up, 1) {
            let shared = self.database.shared_with(&name);
            if !shared.is_empty() {
                self.send_entries(now, to, &shared, true);
            }
        }
        let members = &self.members;
        self.database
            .retain_members(|name| members.get(name).is_some_and(Member::is_up));
        // A partitioned member does not learn that it was declared dead unless it is notified.
        let lost = self.members.lost().collect();
        for to in self.dice.pick(lost, 1) {
            self.visits.plan(now, to);
        }
    }
}
