//! Keeps this member's entries in sync with its endpoints.
//!
//! dockerd applies the first announcement of an endpoint and its disabling, but no other change. So an
//! endpoint that changes gets a new key. One that was disabled and comes back also needs a pause, or
//! dockerd's load balancer sends nothing to it ever again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use prost::Message as _;
use ring::digest::{SHA256, digest};

use crate::database::{Database, EntryKey};
use crate::record::{EndpointRecord, PeerRecord};

pub(crate) const PEERS: &str = "overlay_peer_table";
pub(crate) const ENDPOINTS: &str = "endpoint_table";
const PAUSE: Duration = Duration::from_secs(2);

/// An address that this member announces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnEndpoint {
    /// Distinguishes it from the other endpoints on its network.
    pub id: String,
    pub network: String,
    pub peer: PeerRecord,
    /// The endpoint at the address. `None` while it must not be reachable by name or through a service.
    pub record: Option<EndpointRecord>,
}

#[derive(Debug)]
struct Announced {
    /// Counts the keys that it had.
    generation: u32,
    key: String,
    peer: PeerRecord,
    record: Option<EndpointRecord>,
}

#[derive(Debug)]
pub(crate) struct Announcer {
    /// The member's name: keys of two members are never the same.
    member: String,
    wanted: BTreeMap<(String, String), OwnEndpoint>,
    announced: BTreeMap<(String, String), Announced>,
    /// Endpoints whose next key is not to be used yet, with its number.
    paused: BTreeMap<(String, String), (u32, Instant)>,
}

impl Announcer {
    pub fn new(member: String) -> Announcer {
        Announcer {
            member,
            wanted: BTreeMap::new(),
            announced: BTreeMap::new(),
            paused: BTreeMap::new(),
        }
    }

    /// These are all endpoints from now on.
    pub fn set(&mut self, now: Instant, wanted: Vec<OwnEndpoint>, database: &mut Database) {
        let id = |endpoint: &OwnEndpoint| (endpoint.network.clone(), endpoint.id.clone());
        let wanted = wanted.into_iter().map(|endpoint| (id(&endpoint), endpoint));
        self.wanted = wanted.collect();
        self.sync(now, database);
    }

    /// Others have something else under this key, which an earlier run of this member may have said.
    pub fn dispute(&mut self, now: Instant, entry_key: &EntryKey, database: &mut Database) {
        let is_it =
            |(_, announced): &(&(String, String), &Announced)| announced.key == entry_key.key;
        let id = self.announced.iter().find(is_it).map(|(id, _)| id.clone());
        if let Some(id) = id {
            self.retire(now, &id, database);
            self.sync(now, database);
        }
    }

    /// Withdraws an endpoint. Its next key comes after a pause.
    fn retire(&mut self, now: Instant, id: &(String, String), database: &mut Database) {
        if let Some(announced) = self.announced.remove(id) {
            self.delete(now, id, &announced.key, database);
            let next = (announced.generation + 1, now + PAUSE);
            self.paused.insert(id.clone(), next);
        }
    }

    fn delete(&self, now: Instant, id: &(String, String), key: &str, database: &mut Database) {
        // The endpoint record is withdrawn first: no traffic may be sent to an address without a node.
        for table in [ENDPOINTS, PEERS] {
            database.delete(now, entry_key(&id.0, table, key));
        }
    }

    /// Does what is due.
    pub fn sync(&mut self, now: Instant, database: &mut Database) {
        let known: BTreeSet<(String, String)> = self.announced.keys().cloned().collect();
        for id in known.iter().filter(|id| !self.wanted.contains_key(*id)) {
            if let Some(announced) = self.announced.remove(id) {
                self.delete(now, id, &announced.key, database);
            }
        }
        let (wanted, announced) = (&self.wanted, &self.announced);
        self.paused
            .retain(|id, _| wanted.contains_key(id) && !announced.contains_key(id));
        let wanted = std::mem::take(&mut self.wanted);
        for (id, endpoint) in &wanted {
            let changes = self.announced.get(id).map(|old| change(old, endpoint));
            match changes {
                Some(Change::None) => {}
                Some(Change::Record) => self.write(now, id, endpoint, database),
                Some(Change::Replace) => {
                    self.retire(now, id, database);
                    // Nothing was disabled: there is nothing to wait for.
                    if let Some(paused) = self.paused.get_mut(id) {
                        paused.1 = now;
                    }
                    self.write(now, id, endpoint, database);
                }
                Some(Change::Return) => self.retire(now, id, database),
                None => self.write(now, id, endpoint, database),
            }
        }
        self.wanted = wanted;
    }

    fn write(
        &mut self,
        now: Instant,
        id: &(String, String),
        endpoint: &OwnEndpoint,
        database: &mut Database,
    ) {
        let generation = match (self.announced.get(id), self.paused.get(id)) {
            (Some(announced), _) => announced.generation,
            (None, Some((_, until))) if now < *until => return,
            (None, Some((next, _))) => *next,
            (None, None) => 0,
        };
        self.paused.remove(id);
        let key = self.key(id, generation);
        let peers = entry_key(&id.0, PEERS, &key);
        database.set(now, peers, endpoint.peer.encode_to_vec());
        // An endpoint that was never in use has nothing to be disabled.
        let was_there = self.announced.get(id).is_some_and(|it| it.record.is_some());
        let record = endpoint.record.clone();
        let record = record.filter(|record| was_there || !record.is_disabled);
        if let Some(record) = &record {
            let endpoints = entry_key(&id.0, ENDPOINTS, &key);
            database.set(now, endpoints, record.encode_to_vec());
        }
        let announced = Announced {
            generation,
            key,
            peer: endpoint.peer.clone(),
            record,
        };
        self.announced.insert(id.clone(), announced);
    }

    /// The same after a restart, so that what others remember goes on.
    fn key(&self, id: &(String, String), generation: u32) -> String {
        let text = format!("{} {} {} {generation}", self.member, id.0, id.1);
        hex::encode(digest(&SHA256, text.as_bytes()))
    }
}

fn entry_key(network: &str, table: &str, key: &str) -> EntryKey {
    EntryKey {
        network: network.to_owned(),
        table: table.to_owned(),
        key: key.to_owned(),
    }
}

enum Change {
    None,
    /// The record appears, or is disabled.
    Record,
    Replace,
    Return,
}

fn change(old: &Announced, new: &OwnEndpoint) -> Change {
    if old.peer != new.peer {
        return Change::Replace;
    }
    match (&old.record, &new.record) {
        (None, None) => Change::None,
        (None, Some(new)) if new.is_disabled => Change::None,
        (None, Some(_)) => Change::Record,
        (Some(old), Some(new)) if old == new => Change::None,
        (Some(old), _) if old.is_disabled => match &new.record {
            Some(new) if new.is_disabled => Change::None,
            _ => Change::Return,
        },
        (Some(old), Some(new)) => {
            let disabled = EndpointRecord {
                is_disabled: true,
                ..old.clone()
            };
            if disabled == *new {
                Change::Record
            } else {
                Change::Replace
            }
        }
        (Some(_), None) => Change::Replace,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(address: &str, is_disabled: Option<bool>) -> OwnEndpoint {
        OwnEndpoint {
            id: "task".into(),
            network: "n".into(),
            peer: PeerRecord {
                address: address.into(),
                ..PeerRecord::default()
            },
            record: is_disabled.map(|is_disabled| EndpointRecord {
                name: "web.1".into(),
                is_disabled,
                ..EndpointRecord::default()
            }),
        }
    }

    struct Case {
        now: Instant,
        announcer: Announcer,
        database: Database,
    }

    impl Case {
        fn new() -> Case {
            let mut database = Database::new("a".into());
            database.set_networks(&["n".to_owned()].into());
            Case {
                now: Instant::now(),
                announcer: Announcer::new("a".into()),
                database,
            }
        }

        fn set(&mut self, endpoints: &[OwnEndpoint]) -> Vec<(String, bool)> {
            let endpoints = endpoints.to_vec();
            self.announcer.set(self.now, endpoints, &mut self.database);
            self.there()
        }

        /// The first digits of the keys of what is announced, and whether it is who is there.
        fn there(&self) -> Vec<(String, bool)> {
            let entries = self.database.entries_of("n");
            let there = entries.filter(|(_, entry)| entry.deleted_until.is_none());
            let short = |entry_key: &EntryKey| {
                (entry_key.key[..4].to_owned(), entry_key.table == ENDPOINTS)
            };
            there.map(|(entry_key, _)| short(entry_key)).collect()
        }
    }

    #[test]
    fn an_address_is_known_before_who_is_there() {
        let mut case = Case::new();
        let first = case.set(&[endpoint("10.0.1.7/24", None)]);
        assert_eq!(first.len(), 1);
        assert!(!first[0].1);
        let both = case.set(&[endpoint("10.0.1.7/24", Some(false))]);
        assert_eq!(both, [(first[0].0.clone(), true), first[0].clone()]);
        assert_eq!(case.set(&[endpoint("10.0.1.7/24", Some(true))]), both);
        assert_eq!(case.set(&[]), []);
    }

    #[test]
    fn what_was_disabled_comes_back_after_a_pause_under_another_key() {
        let mut case = Case::new();
        let before = case.set(&[endpoint("10.0.1.7/24", Some(false))]);
        case.set(&[endpoint("10.0.1.7/24", Some(true))]);
        assert_eq!(case.set(&[endpoint("10.0.1.7/24", Some(false))]), []);
        case.now += PAUSE;
        case.announcer.sync(case.now, &mut case.database);
        let after = case.there();
        assert_eq!(after.len(), 2);
        assert_ne!(after[0].0, before[0].0);
    }

    #[test]
    fn an_endpoint_that_moves_gets_another_key_at_once() {
        let mut case = Case::new();
        let before = case.set(&[endpoint("10.0.1.7/24", Some(false))]);
        let after = case.set(&[endpoint("10.0.1.8/24", Some(false))]);
        assert_eq!(after.len(), 2);
        assert_ne!(after[0].0, before[0].0);
    }

    #[test]
    fn what_is_on_its_way_out_from_the_start_is_never_announced() {
        let mut case = Case::new();
        let peer_only = case.set(&[endpoint("10.0.1.7/24", Some(true))]);
        assert_eq!(peer_only.len(), 1);
    }
}
