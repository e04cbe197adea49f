//! The addresses that members announce on each network, and which members are on which network.
//!
//! Each entry belongs to the member that made it. Two logical clocks order everything: one for network
//! membership, the other for entries. A clock is never behind what was received.

mod attachments;
mod entries;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use prost::Message as _;

use crate::record::{
    BulkSync, Envelope, JOIN, Kind, LEAVE, NetworkEvent, NodeEvent, PushPull, Several, TableEvent,
    several,
};

pub(crate) use self::entries::{Entry, EntryKey};

/// Messages within messages: a packet holds several, and a bulk sync holds those.
const MAX_DEPTH: u32 = 4;
/// What one stream carries of entries.
const SYNC_BYTES: usize = 8 << 20;

/// What is to be done because of something that was received or decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Broadcast to all members.
    TellAll { subject: String, message: Vec<u8> },
    /// The members on a network hear of it; of the own entries at once.
    TellNetwork {
        network: String,
        subject: String,
        message: Vec<u8>,
        at_once: bool,
    },
    /// A member has come to a network that this one is on too.
    Met { member: String, network: String },
    /// A member asks for all entries of these networks.
    Asked {
        member: String,
        networks: Vec<String>,
    },
    /// A member has answered with all its entries of these networks.
    Answered {
        member: String,
        networks: Vec<String>,
    },
    /// Others have something else under the key of an own entry.
    Disputed(EntryKey),
}

/// This or another member on a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Presence {
    time: u64,
    is_leaving: bool,
}

#[derive(Debug)]
pub(crate) struct Database {
    name: String,
    network_clock: u64,
    entry_clock: u64,
    /// The networks that this member is on.
    own: BTreeMap<String, u64>,
    /// By member and network.
    presences: BTreeMap<String, BTreeMap<String, Presence>>,
    entries: BTreeMap<EntryKey, Entry>,
    /// What the entries take in memory.
    bytes: usize,
    effects: Vec<Effect>,
    changed: BTreeSet<String>,
}

impl Database {
    pub fn new(name: String) -> Database {
        Database {
            name,
            network_clock: 0,
            entry_clock: 0,
            own: BTreeMap::new(),
            presences: BTreeMap::new(),
            entries: BTreeMap::new(),
            bytes: 0,
            effects: Vec::new(),
            changed: BTreeSet::new(),
        }
    }

    pub fn effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Networks whose entries have changed since the last call.
    pub fn changed(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.changed)
    }

    /// Says that this member takes part, or leaves for good.
    pub fn tell_presence(&mut self, joins: bool) {
        self.network_clock += 1;
        let event = NodeEvent {
            action: if joins { JOIN } else { LEAVE },
            time: self.network_clock,
            member: self.name.clone(),
        };
        self.effects.push(Effect::TellAll {
            subject: "presence".to_owned(),
            message: Kind::NodeEvent.wrap(&event),
        });
    }

    /// Takes a message in, whatever is in it.
    pub fn hear(&mut self, now: Instant, message: &[u8]) {
        self.take(now, message, false, 0);
    }

    fn take(&mut self, now: Instant, message: &[u8], in_bulk: bool, depth: u32) {
        let Ok(envelope) = Envelope::decode(message) else {
            return;
        };
        let data = envelope.data.as_slice();
        match envelope.kind() {
            Kind::NetworkEvent => {
                if let Ok(event) = NetworkEvent::decode(data) {
                    self.hear_of_presence(&event);
                }
            }
            Kind::TableEvent => {
                if let Ok(event) = TableEvent::decode(data) {
                    self.hear_of_entry(now, event, in_bulk);
                }
            }
            Kind::NodeEvent => {
                if let Ok(event) = NodeEvent::decode(data) {
                    self.network_clock = self.network_clock.max(event.time);
                }
            }
            Kind::Several if depth < MAX_DEPTH => {
                let several = Several::decode(data).unwrap_or_default();
                for part in several.parts {
                    self.take(now, &part.message, in_bulk, depth + 1);
                }
            }
            Kind::BulkSync if depth == 0 => {
                if let Ok(sync) = BulkSync::decode(data) {
                    self.hear_all(now, sync);
                }
            }
            _ => {}
        }
    }

    fn hear_all(&mut self, now: Instant, sync: BulkSync) {
        self.entry_clock = self.entry_clock.max(sync.time);
        self.take(now, &sync.payload, true, 1);
        self.effects.push(if sync.is_question {
            Effect::Asked {
                member: sync.member,
                networks: sync.networks,
            }
        } else {
            Effect::Answered {
                member: sync.member,
                networks: sync.networks,
            }
        });
    }

    /// Messages with all entries of these networks, also those of others and the deleted. A request asks for
    /// a reply. The receiver first learns that this member is on the networks.
    pub fn everything(
        &mut self,
        now: Instant,
        networks: &[String],
        is_question: bool,
    ) -> Vec<Vec<u8>> {
        let networks: Vec<String> = networks
            .iter()
            .filter(|network| self.own.contains_key(*network))
            .cloned()
            .collect();
        let mut batches = vec![self.own_presences(&networks)];
        let mut bytes = 0;
        for network in &networks {
            for (entry_key, entry) in self.entries_of(network) {
                let message = entry.message(now, entry_key);
                if bytes + message.len() > SYNC_BYTES {
                    batches.push(Vec::new());
                    bytes = 0;
                }
                bytes += message.len();
                if let Some(batch) = batches.last_mut() {
                    batch.push(message);
                }
            }
        }
        let mut is_question = is_question;
        let sync = |batch: Vec<Vec<u8>>| {
            self.entry_clock += 1;
            Kind::BulkSync.wrap(&BulkSync {
                time: self.entry_clock,
                is_question: std::mem::take(&mut is_question),
                member: self.name.clone(),
                networks: networks.clone(),
                payload: several(batch),
            })
        };
        batches.into_iter().map(sync).collect()
    }

    /// Who is on which network, as members exchange it.
    pub fn state(&mut self, is_joining: bool) -> Vec<u8> {
        if is_joining {
            self.renew_presences();
        }
        Kind::PushPull.wrap(&PushPull {
            time: self.network_clock,
            attachments: self.attachments(),
            member: self.name.clone(),
        })
    }

    pub fn merge(&mut self, state: &[u8]) {
        let envelope = Envelope::decode(state).unwrap_or_default();
        if envelope.kind() != Kind::PushPull {
            return;
        }
        let state = PushPull::decode(envelope.data.as_slice()).unwrap_or_default();
        self.network_clock = self.network_clock.max(state.time);
        for at in state.attachments {
            self.hear_of_presence(&NetworkEvent {
                action: if at.is_leaving { LEAVE } else { JOIN },
                time: at.time,
                member: at.member,
                network: at.network,
            });
        }
    }

    /// A member has gone: its entries are no longer valid.
    pub fn forget(&mut self, member: &str) {
        self.presences.remove(member);
        self.drop_entries(|_, entry| entry.owner == member);
    }
}
