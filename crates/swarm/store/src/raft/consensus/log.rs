//! The log in memory: all entries since the last compaction, and how far they are durable, committed and
//! applied. [`crate::log`] has the log on disk.
//!
//! `before <= applied <= delivered <= commit <= last`, and `durable <= last`. Terms never fall along the log, so
//! an entry of a certain term is found by bisection.

use std::collections::VecDeque;

use skep_objects::raftpb::{Entry, EntryType};

use crate::raft::core::CoreStart;

/// The size of an entry besides its data: type, term and index.
const ENTRY_OVERHEAD: u64 = 24;

#[derive(Debug)]
pub(super) struct MemoryLog {
    /// Index and term of the entry before the first.
    before: (u64, u64),
    entries: VecDeque<Entry>,
    /// The last entry that is on this member's disk.
    durable: u64,
    /// The last entry that is known to be committed.
    commit: u64,
    /// The last entry that was passed on to be applied, and the last one that was applied.
    delivered: u64,
    applied: u64,
}

impl MemoryLog {
    /// The log as it was on disk. The error says what does not fit together.
    pub(super) fn new(start: CoreStart) -> Result<Self, String> {
        let commit = start.hard_state.commit().max(start.applied);
        let log = MemoryLog {
            before: start.before,
            durable: start.before.0 + start.entries.len() as u64,
            entries: start.entries.into(),
            commit,
            delivered: start.applied,
            applied: start.applied,
        };
        if commit > log.last() || start.applied < log.before.0 {
            return Err(format!(
                "entry {commit} is committed, and the log has those from {} to {}",
                log.before.0 + 1,
                log.last()
            ));
        }
        Ok(log)
    }

    /// Index of the entry before the first.
    pub(super) fn before(&self) -> u64 {
        self.before.0
    }

    /// Index of the last entry.
    pub(super) fn last(&self) -> u64 {
        self.before.0 + self.entries.len() as u64
    }

    pub(super) fn last_term(&self) -> u64 {
        self.entries.back().map_or(self.before.1, Entry::term)
    }

    pub(super) fn durable(&self) -> u64 {
        self.durable
    }

    pub(super) fn commit(&self) -> u64 {
        self.commit
    }

    pub(super) fn applied(&self) -> u64 {
        self.applied
    }

    /// The term of an entry. None if the log does not have it, or no longer has it.
    pub(super) fn term_of(&self, index: u64) -> Option<u64> {
        if index == self.before.0 {
            return Some(self.before.1);
        }
        self.entries.get(self.place_of(index)?).map(Entry::term)
    }

    /// Whether a candidate with this last entry has all that may be committed.
    pub(super) fn is_covered_by(&self, last: u64, last_term: u64) -> bool {
        (last_term, last) >= (self.last_term(), self.last())
    }

    /// Appends an entry after the last one.
    pub(super) fn push(&mut self, entry: Entry) {
        debug_assert_eq!(entry.index(), self.last() + 1);
        self.entries.push_back(entry);
    }

    /// Appends consecutive entries of a leader. A conflicting entry is removed, with all that follow it.
    /// Entries that are there already stay, since the message may be an old one.
    pub(super) fn merge(&mut self, entries: Vec<Entry>) {
        let is_new = |entry: &Entry| self.term_of(entry.index()) != Some(entry.term());
        let Some(known) = entries.iter().position(is_new) else {
            return;
        };
        let first = entries[known].index();
        if let Some(place) = self.place_of(first) {
            self.entries.truncate(place);
        }
        self.durable = self.durable.min(first - 1);
        self.entries.extend(entries.into_iter().skip(known));
    }

    /// Index and term of the last entry up to `index` whose term is not higher than `term`. If another log has an
    /// entry of this index and term, the two can agree up to there at most. The term is 0 if it is not known
    /// any more.
    pub(super) fn last_up_to(&self, index: u64, term: u64) -> (u64, u64) {
        let end = usize::try_from(index.saturating_sub(self.before.0)).unwrap_or(usize::MAX);
        let older = self.entries.partition_point(|entry| entry.term() <= term);
        match older.min(end).checked_sub(1) {
            Some(last) => (self.entries[last].index(), self.entries[last].term()),
            None if index >= self.before.0 && self.before.1 <= term => self.before,
            None => (index.min(self.before.0.saturating_sub(1)), 0),
        }
    }

    /// The entries from `first` on, as many as fit. One always does.
    pub(super) fn batch(&self, first: u64, max_bytes: u64) -> Vec<Entry> {
        let Some(place) = self.place_of(first).filter(|at| *at < self.entries.len()) else {
            return Vec::new();
        };
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let is_first = bytes == 0;
            bytes += entry.data().len() as u64 + ENTRY_OVERHEAD;
            is_first || bytes <= max_bytes
        };
        let count = self.entries.range(place..).take_while(fits).count();
        self.entries.range(place..place + count).cloned().collect()
    }

    /// Notes that entries are committed.
    pub(super) fn commit_to(&mut self, index: u64) {
        self.commit = self.commit.max(index.min(self.last()));
    }

    /// The entries to write to disk.
    pub(super) fn unwritten(&self) -> Vec<Entry> {
        self.between(self.durable, self.last())
    }

    /// Notes that all entries are durable.
    pub(super) fn written(&mut self) {
        self.durable = self.last();
    }

    /// The committed entries that were not returned before, to be applied. They are durable here, since a member
    /// that applied an entry must not lose it.
    pub(super) fn deliver(&mut self) -> Vec<Entry> {
        let end = self.commit.min(self.durable);
        let entries = self.between(self.delivered, end);
        self.delivered = self.delivered.max(end);
        entries
    }

    /// Notes that all delivered entries are applied.
    pub(super) fn note_applied(&mut self) {
        self.applied = self.delivered;
    }

    /// Whether a committed change of the members is not applied yet.
    pub(super) fn has_unapplied_change(&self) -> bool {
        let Some(place) = self.place_of(self.applied + 1) else {
            return false;
        };
        let count = self.commit - self.applied;
        let waiting = self.entries.iter().skip(place);
        let mut waiting = waiting.take(usize::try_from(count).unwrap_or(usize::MAX));
        waiting.any(|entry| entry.r#type() != EntryType::Normal)
    }

    /// Starts again after a snapshot.
    pub(super) fn restore(&mut self, index: u64, term: u64) {
        self.entries.clear();
        self.before = (index, term);
        (self.durable, self.commit) = (index, index);
        (self.delivered, self.applied) = (index, index);
    }

    /// Forgets entries up to `index` that are applied.
    pub(super) fn compact(&mut self, index: u64) {
        while let Some(entry) = self.entries.front()
            && entry.index() <= index.min(self.applied)
        {
            self.before = (entry.index(), entry.term());
            self.entries.pop_front();
        }
    }

    /// The durable entries.
    pub(super) fn written_entries(&self) -> Vec<Entry> {
        self.between(self.before.0, self.durable)
    }

    /// The entries after `from`, up to `to`.
    fn between(&self, from: u64, to: u64) -> Vec<Entry> {
        match (self.place_of(from + 1), self.place_of(to)) {
            (Some(first), Some(last)) if first <= last => {
                self.entries.range(first..=last).cloned().collect()
            }
            _ => Vec::new(),
        }
    }

    /// The position of an index after `before`.
    fn place_of(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.before.0 + 1)?).ok()
    }
}
