//! The rules of the raft paper, one by one. Logs are written as the terms of their entries, as in its figures.

mod configuration;
mod elections;
mod refusals;
mod replicated_log;
mod snapshots;
mod successors;

use std::collections::BTreeMap;

use bytes::Bytes;
use skep_objects::raftpb::{
    ConfChange, ConfChangeType, ConfState, Entry, HardState, Message, MessageType,
};

use super::Consensus;
use crate::raft::core::{CoreConfig, CoreStart, RaftCore, Role};

const ELECTION_TICKS: usize = 10;

fn config(id: u64) -> CoreConfig {
    CoreConfig {
        raft_id: id,
        election_ticks: ELECTION_TICKS,
        heartbeat_ticks: 1,
        pre_vote: false,
        max_message_bytes: 1 << 20,
        max_unanswered: 256,
        seed: 7,
    }
}

/// A member that starts in `term`, with these voters and the terms of its entries from index 1 on. None of them is
/// known to be committed.
fn start(voters: &[u64], term: u64, log: &[u64]) -> CoreStart {
    let entries = log.iter().zip(1..).map(|(term, index)| entry(*term, index));
    CoreStart {
        hard_state: HardState {
            term: Some(term),
            vote: Some(0),
            commit: Some(0),
        },
        conf_state: ConfState {
            voters: voters.to_vec(),
            ..ConfState::default()
        },
        applied: 0,
        before: (0, 0),
        entries: entries.collect(),
    }
}

fn entry(term: u64, index: u64) -> Entry {
    Entry {
        r#type: Some(0),
        term: Some(term),
        index: Some(index),
        data: Some(Bytes::from_static(b"x")),
    }
}

fn member(id: u64, voters: &[u64], term: u64, log: &[u64]) -> Consensus {
    Consensus::new(config(id), start(voters, term, log)).unwrap()
}

fn message(kind: MessageType, from: u64, to: u64, term: u64) -> Message {
    Message {
        r#type: Some(kind as i32),
        from: Some(from),
        to: Some(to),
        term: Some(term),
        ..Message::default()
    }
}

/// A candidate's question. Its log ends with this entry.
fn vote(from: u64, to: u64, term: u64, (last, last_term): (u64, u64)) -> Message {
    Message {
        index: Some(last),
        log_term: Some(last_term),
        ..message(MessageType::Vote, from, to, term)
    }
}

/// Writes and applies all that is there. Returns the messages.
fn work(member: &mut Consensus) -> Vec<Message> {
    let mut messages = Vec::new();
    while let Some(ready) = member.ready() {
        messages.extend(ready.messages);
        messages.extend(member.persisted().messages);
        member.applied();
    }
    messages
}

/// The terms of a member's log.
fn terms(member: &Consensus) -> Vec<u64> {
    let entries = member.entries();
    entries.iter().map(Entry::term).collect()
}

fn stand(member: &mut Consensus) {
    member.campaign();
}

fn is_leader(member: &Consensus) -> bool {
    member.status().role == Role::Leader
}

fn change(kind: ConfChangeType, id: u64) -> ConfChange {
    ConfChange {
        r#type: Some(kind as i32),
        node_id: Some(id),
        ..ConfChange::default()
    }
}

/// Members whose messages arrive at once, except those that are lost.
struct Quorum {
    members: BTreeMap<u64, Consensus>,
    arrived: usize,
}

impl Quorum {
    fn new(members: impl IntoIterator<Item = Consensus>) -> Self {
        let members = members.into_iter().map(|member| (member.id, member));
        Quorum {
            members: members.collect(),
            arrived: 0,
        }
    }

    /// Members with these logs, in the term of the last entry of all.
    fn of_logs(logs: &[&[u64]]) -> Self {
        let voters: Vec<u64> = (1..=logs.len() as u64).collect();
        let term = logs.iter().filter_map(|log| log.last()).max();
        let term = term.copied().unwrap_or_default();
        Self::new(
            (1..)
                .zip(logs)
                .map(|(id, log)| member(id, &voters, term, log)),
        )
    }

    fn at(&mut self, id: u64) -> &mut Consensus {
        self.members.get_mut(&id).unwrap()
    }

    /// Delivers messages until there are none.
    fn talk(&mut self) {
        self.talk_but(|_| false);
    }

    fn talk_but(&mut self, is_lost: impl Fn(&Message) -> bool) {
        loop {
            let sent = self.members.values_mut().flat_map(work);
            let sent: Vec<Message> = sent.filter(|message| !is_lost(message)).collect();
            if sent.is_empty() {
                return;
            }
            for message in sent {
                self.arrived += 1;
                if let Some(receiver) = self.members.get_mut(&message.to()) {
                    receiver.step(message).unwrap();
                }
            }
        }
    }

    fn tick(&mut self, ids: &[u64]) {
        for id in ids {
            self.at(*id).tick();
        }
    }
}
