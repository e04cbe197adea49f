//! The entries of networks: which node has an address, and which endpoint uses it.

use std::time::{Duration, Instant};

use super::{Database, Effect};
use crate::record::{CREATE, DELETE, Kind, TableEvent, UPDATE};

/// How long a deleted entry is remembered, so that an older update does not restore it.
const MEMORY_SECS: u64 = 1800;
/// What entries may take in memory. Ten thousand containers take 5 MB.
const MAX_BYTES: usize = 64 << 20;
/// What an entry takes besides its texts.
const ENTRY_BYTES: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub network: String,
    pub key: String,
    pub table: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    pub time: u64,
    /// The member that made it.
    pub owner: String,
    pub value: Vec<u8>,
    /// Until when a deleted one is remembered.
    pub deleted_until: Option<Instant>,
}

impl Entry {
    fn bytes(&self, place: &Place) -> usize {
        let texts = [&place.network, &place.key, &place.table, &self.owner];
        let texts: usize = texts.iter().map(|text| text.len()).sum();
        texts + self.value.len() + ENTRY_BYTES
    }

    fn event(&self, now: Instant, place: &Place, action: i32) -> TableEvent {
        let left = self
            .deleted_until
            .map(|at| at.saturating_duration_since(now));
        let secs = left.map_or(0, |left| left.as_secs());
        TableEvent {
            action,
            time: self.time,
            owner: self.owner.clone(),
            network: place.network.clone(),
            table: place.table.clone(),
            key: place.key.clone(),
            value: self.value.clone(),
            remembered_secs: i32::try_from(secs).unwrap_or(i32::MAX),
        }
    }

    /// The entry as it is sent to a member that has no state yet.
    pub(super) fn message(&self, now: Instant, place: &Place) -> Vec<u8> {
        let action = if self.deleted_until.is_some() {
            DELETE
        } else {
            CREATE
        };
        Kind::TableEvent.wrap(&self.event(now, place, action))
    }
}

impl Database {
    /// The entries of a network, with those that were deleted.
    pub fn entries_of<'a>(
        &'a self,
        network: &'a str,
    ) -> impl Iterator<Item = (&'a Place, &'a Entry)> {
        let first = Place {
            network: network.to_owned(),
            key: String::new(),
            table: String::new(),
        };
        let entries = self.entries.range(first..);
        entries.take_while(move |(place, _)| place.network == network)
    }

    /// Makes or changes an own entry.
    pub fn set(&mut self, now: Instant, place: Place, value: Vec<u8>) {
        let old = self
            .entries
            .get(&place)
            .filter(|old| old.deleted_until.is_none());
        if old.is_some_and(|old| old.value == value && old.owner == self.name) {
            return;
        }
        let action = if old.is_some() { UPDATE } else { CREATE };
        self.write(now, place, value, action);
    }

    /// Deletes an own entry.
    pub fn delete(&mut self, now: Instant, place: Place) {
        let old = self.entries.get(&place);
        if let Some(old) = old.filter(|old| old.deleted_until.is_none()) {
            let value = old.value.clone();
            self.write(now, place, value, DELETE);
        }
    }

    fn write(&mut self, now: Instant, place: Place, value: Vec<u8>, action: i32) {
        self.entry_clock += 1;
        let memory = Duration::from_secs(MEMORY_SECS);
        let entry = Entry {
            time: self.entry_clock,
            owner: self.name.clone(),
            value,
            deleted_until: (action == DELETE).then(|| now + memory),
        };
        let event = entry.event(now, &place, action);
        self.pass_on_entry(&event, true);
        self.put(place, entry);
    }

    fn pass_on_entry(&mut self, event: &TableEvent, at_once: bool) {
        self.effects.push(Effect::TellNetwork {
            network: event.network.clone(),
            subject: format!("{} {}", event.table, event.key),
            message: Kind::TableEvent.wrap(event),
            at_once,
        });
    }

    fn put(&mut self, place: Place, entry: Entry) {
        self.bytes += entry.bytes(&place);
        self.changed.insert(place.network.clone());
        if let Some(old) = self.entries.insert(place.clone(), entry) {
            self.bytes -= old.bytes(&place);
        }
    }

    pub(super) fn drop_entries(&mut self, is_gone: impl Fn(&Place, &Entry) -> bool) {
        let (bytes, changed) = (&mut self.bytes, &mut self.changed);
        self.entries.retain(|place, entry| {
            let stays = !is_gone(place, entry);
            if !stays {
                *bytes -= entry.bytes(place);
                changed.insert(place.network.clone());
            }
            stays
        });
    }

    /// Forgets what was deleted long ago.
    pub fn expire(&mut self, now: Instant) {
        self.drop_entries(|_, entry| entry.deleted_until.is_some_and(|until| now >= until));
    }

    pub(super) fn hear_of_entry(&mut self, now: Instant, event: TableEvent, in_bulk: bool) {
        self.entry_clock = self.entry_clock.max(event.time);
        let place = Place {
            network: event.network.clone(),
            table: event.table.clone(),
            key: event.key.clone(),
        };
        if !self.own.contains_key(&place.network) {
            return;
        }
        if event.owner == self.name {
            return self.hear_of_own(now, place, &event);
        }
        let is_old = self
            .entries
            .get(&place)
            .is_some_and(|old| old.time >= event.time);
        if is_old || !self.is_on(&event.owner, &place.network) {
            return;
        }
        let secs = u64::try_from(event.remembered_secs).unwrap_or_default();
        let memory = Duration::from_secs(secs.min(MEMORY_SECS));
        let entry = Entry {
            time: event.time,
            owner: event.owner.clone(),
            value: event.value.clone(),
            deleted_until: (event.action == DELETE).then(|| now + memory),
        };
        if self.bytes + entry.bytes(&place) > MAX_BYTES {
            return;
        }
        // Entries from a bulk sync are not gossiped further.
        if !in_bulk {
            self.pass_on_entry(&event, false);
        }
        self.put(place, entry);
    }

    /// Other members repeat this member's entries, perhaps from before a restart: valid ones are kept, the rest deleted.
    fn hear_of_own(&mut self, now: Instant, place: Place, event: &TableEvent) {
        let is_deleted = event.action == DELETE;
        let Some(own) = self.entries.get_mut(&place) else {
            if !is_deleted {
                self.write(now, place, event.value.clone(), DELETE);
            }
            return;
        };
        if own.time > event.time {
            return;
        }
        if own.deleted_until.is_some() == is_deleted && own.value == event.value {
            own.time = event.time;
        } else if own.deleted_until.is_some() {
            let value = own.value.clone();
            self.write(now, place, value, DELETE);
        } else {
            self.effects.push(Effect::Disputed(place));
        }
    }
}
