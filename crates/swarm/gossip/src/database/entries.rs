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
pub(crate) struct EntryKey {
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
    fn bytes(&self, entry_key: &EntryKey) -> usize {
        let texts = [
            &entry_key.network,
            &entry_key.key,
            &entry_key.table,
            &self.owner,
        ];
        let texts: usize = texts.iter().map(|text| text.len()).sum();
        texts + self.value.len() + ENTRY_BYTES
    }

    fn event(&self, now: Instant, entry_key: &EntryKey, action: i32) -> TableEvent {
        let left = self
            .deleted_until
            .map(|at| at.saturating_duration_since(now));
        let secs = left.map_or(0, |left| left.as_secs());
        TableEvent {
            action,
            time: self.time,
            owner: self.owner.clone(),
            network: entry_key.network.clone(),
            table: entry_key.table.clone(),
            key: entry_key.key.clone(),
            value: self.value.clone(),
            remembered_secs: i32::try_from(secs).unwrap_or(i32::MAX),
        }
    }

    /// The entry as it is sent to a member that has no state yet.
    pub(super) fn message(&self, now: Instant, entry_key: &EntryKey) -> Vec<u8> {
        let action = if self.deleted_until.is_some() {
            DELETE
        } else {
            CREATE
        };
        Kind::TableEvent.wrap(&self.event(now, entry_key, action))
    }
}

impl Database {
    /// The entries of a network, with those that were deleted.
    pub fn entries_of<'a>(
        &'a self,
        network: &'a str,
    ) -> impl Iterator<Item = (&'a EntryKey, &'a Entry)> {
        let first = EntryKey {
            network: network.to_owned(),
            key: String::new(),
            table: String::new(),
        };
        let entries = self.entries.range(first..);
        entries.take_while(move |(entry_key, _)| entry_key.network == network)
    }

    /// Makes or changes an own entry.
    pub fn set(&mut self, now: Instant, entry_key: EntryKey, value: Vec<u8>) {
        let old = self
            .entries
            .get(&entry_key)
            .filter(|old| old.deleted_until.is_none());
        if old.is_some_and(|old| old.value == value && old.owner == self.name) {
            return;
        }
        let action = if old.is_some() { UPDATE } else { CREATE };
        self.write(now, entry_key, value, action);
    }

    /// Deletes an own entry.
    pub fn delete(&mut self, now: Instant, entry_key: EntryKey) {
        let old = self.entries.get(&entry_key);
        if let Some(old) = old.filter(|old| old.deleted_until.is_none()) {
            let value = old.value.clone();
            self.write(now, entry_key, value, DELETE);
        }
    }

    fn write(&mut self, now: Instant, entry_key: EntryKey, value: Vec<u8>, action: i32) {
        self.entry_clock += 1;
        let memory = Duration::from_secs(MEMORY_SECS);
        let entry = Entry {
            time: self.entry_clock,
            owner: self.name.clone(),
            value,
            deleted_until: (action == DELETE).then(|| now + memory),
        };
        let event = entry.event(now, &entry_key, action);
        self.pass_on_entry(&event, true);
        self.put(entry_key, entry);
    }

    fn pass_on_entry(&mut self, event: &TableEvent, at_once: bool) {
        self.effects.push(Effect::TellNetwork {
            network: event.network.clone(),
            subject: format!("{} {}", event.table, event.key),
            message: Kind::TableEvent.wrap(event),
            at_once,
        });
    }

    fn put(&mut self, entry_key: EntryKey, entry: Entry) {
        self.bytes += entry.bytes(&entry_key);
        self.changed.insert(entry_key.network.clone());
        if let Some(old) = self.entries.insert(entry_key.clone(), entry) {
            self.bytes -= old.bytes(&entry_key);
        }
    }

    pub(super) fn drop_entries(&mut self, is_gone: impl Fn(&EntryKey, &Entry) -> bool) {
        let (bytes, changed) = (&mut self.bytes, &mut self.changed);
        self.entries.retain(|entry_key, entry| {
            let stays = !is_gone(entry_key, entry);
            if !stays {
                *bytes -= entry.bytes(entry_key);
                changed.insert(entry_key.network.clone());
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
        let entry_key = EntryKey {
            network: event.network.clone(),
            table: event.table.clone(),
            key: event.key.clone(),
        };
        if !self.own.contains_key(&entry_key.network) {
            return;
        }
        if event.owner == self.name {
            return self.handle_own_entry(now, entry_key, &event);
        }
        let is_old = self
            .entries
            .get(&entry_key)
            .is_some_and(|old| old.time >= event.time);
        if is_old || !self.is_on(&event.owner, &entry_key.network) {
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
        if self.bytes + entry.bytes(&entry_key) > MAX_BYTES {
            return;
        }
        // Entries from a bulk sync are not gossiped further.
        if !in_bulk {
            self.pass_on_entry(&event, false);
        }
        self.put(entry_key, entry);
    }

    /// Other members repeat this member's entries, perhaps from before a restart: valid ones are kept, the rest deleted.
    fn handle_own_entry(&mut self, now: Instant, entry_key: EntryKey, event: &TableEvent) {
        let is_deleted = event.action == DELETE;
        let Some(own) = self.entries.get_mut(&entry_key) else {
            if !is_deleted {
                self.write(now, entry_key, event.value.clone(), DELETE);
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
            self.write(now, entry_key, value, DELETE);
        } else {
            self.effects.push(Effect::Disputed(entry_key));
        }
    }
}
