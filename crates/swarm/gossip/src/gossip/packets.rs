//! Handles incoming packets, and sends the packets of gossip rounds.

use std::net::SocketAddr;
use std::time::Instant;

use super::{Exchange, Gossip, Output};
use crate::message::{Message, StreamMessage, packet};
use crate::record::several;
use crate::rounds::{MAX_PACKET_BYTES, MEMBERS_PER_ROUND};

/// How many members hear of a change at once. The others hear of it in rounds.
const MEMBERS_AT_ONCE: usize = 64;

impl Gossip {
    /// Takes in the messages of a packet.
    pub fn packet(&mut self, now: Instant, from: SocketAddr, messages: &[u8]) {
        for message in Message::read_all(messages) {
            self.hear(now, from, message);
        }
        self.settle(now);
    }

    fn hear(&mut self, now: Instant, sender: SocketAddr, message: Message) {
        match message {
            Message::Ping {
                number,
                name,
                source,
                from,
            } => {
                if !name.is_empty() && name != self.members.name {
                    return;
                }
                let back = source.unwrap_or(sender);
                self.send(back, &Message::Ack(number));
                // The sender knows this member, but is unknown to it.
                if !from.is_empty() && self.members.get(&from).is_none() {
                    self.join(now, back);
                }
            }
            Message::IndirectPing {
                number,
                name,
                target,
                source,
            } => {
                let asker = source.unwrap_or(sender);
                if let Some(number) = self.probes.relay(now, asker, number) {
                    let ping = self.ping_message(name, number);
                    self.send(target, &ping);
                }
            }
            Message::Ack(number) => {
                if let Some((asker, number)) = self.probes.answered(number) {
                    self.send(asker, &Message::Ack(number));
                }
            }
            Message::Nack(_) => {}
            Message::News(news) => self.members.hear(now, news),
            Message::User(message) => self.database.hear(now, &message),
        }
    }

    pub(super) fn send(&mut self, to: SocketAddr, message: &Message) {
        let messages = message.write();
        self.outputs.push(Output::Packet { to, messages });
    }

    fn ping_message(&self, name: String, number: u32) -> Message {
        Message::Ping {
            number,
            name,
            source: Some(self.members.address),
            from: self.members.name.clone(),
        }
    }

    pub(super) fn ping(&mut self, name: &str, number: u32) {
        if let Some(to) = self.members.get(name).map(|member| member.address) {
            let ping = self.ping_message(name.to_owned(), number);
            self.send(to, &ping);
        }
    }

    /// Others ask the member, and it is asked by a stream: packets may be lost on the way.
    pub(super) fn ask_around(&mut self, name: &str, number: u32) {
        let Some(target) = self.members.get(name).map(|member| member.address) else {
            return;
        };
        let others = self.members.up().map(|(_, member)| member.address);
        let others = others.filter(|address| *address != target).collect();
        let question = Message::IndirectPing {
            number,
            name: name.to_owned(),
            target,
            source: Some(self.members.address),
        };
        for to in self.dice.pick(others, MEMBERS_PER_ROUND) {
            self.send(to, &question);
        }
        self.outputs.push(Output::Stream {
            to: target,
            message: StreamMessage::Ping(number).write(false),
            exchange: Exchange::Ping,
        });
    }

    /// Addresses of the members on a network.
    fn members_on(&self, network: &str) -> Vec<SocketAddr> {
        let up = self.members.up();
        let on = up.filter(|(name, _)| self.database.is_on(name, network));
        on.map(|(_, member)| member.address).collect()
    }

    pub(super) fn tell_network(
        &mut self,
        network: String,
        subject: String,
        message: Vec<u8>,
        at_once: bool,
    ) {
        let messages = Message::User(several([message.clone()])).write();
        if at_once && messages.len() <= MAX_PACKET_BYTES {
            let members = self.members_on(&network);
            for to in self.dice.pick(members, MEMBERS_AT_ONCE) {
                let messages = messages.clone();
                self.outputs.push(Output::Packet { to, messages });
            }
        }
        self.rounds
            .entry(network)
            .or_default()
            .add(subject, message);
    }

    /// Tells a few members what is new.
    pub(super) fn send_round(&mut self) {
        let listeners = self.members.listeners();
        let count = listeners.len();
        let chosen = self.dice.pick(listeners, MEMBERS_PER_ROUND);
        if !chosen.is_empty() && !self.members.rounds.is_empty() {
            let messages = self.members.rounds.next(chosen.len(), count);
            self.send_to_all(&chosen, &packet(&messages));
        }
        let mut rounds = std::mem::take(&mut self.rounds);
        rounds.retain(|network, news| {
            let members = self.members_on(network);
            let count = members.len();
            let chosen = self.dice.pick(members, MEMBERS_PER_ROUND);
            // Members that join later get the full state at once.
            if chosen.is_empty() || news.is_empty() {
                return false;
            }
            let messages = news.next(chosen.len(), count);
            let message = Message::User(several(messages));
            self.send_to_all(&chosen, &message.write());
            !news.is_empty()
        });
        self.rounds = rounds;
    }

    fn send_to_all(&mut self, receivers: &[SocketAddr], messages: &[u8]) {
        let packet = |to: &SocketAddr| Output::Packet {
            to: *to,
            messages: messages.to_vec(),
        };
        self.outputs.extend(receivers.iter().map(packet));
    }
}
