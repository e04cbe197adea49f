//! Writes raft's work to disk, and handles a disk that is full or broken.

use skep_objects::raftpb::Entry;

use super::{Replica, changes_members};
use crate::log::{AppendError, Base};
use crate::raft::core::Ready;
use crate::raft::status::Health;
use crate::update::CommitError;

impl Replica {
    /// Makes a ready durable with one sync.
    pub(super) fn persist(&mut self, ready: &Ready) -> Result<(), AppendError> {
        // The hard state of this ready, with the current commit index.
        self.hard_state = self.core.hard_state();
        // With that commit on disk it would exit at its next start, perhaps as the only member that knows of the commit.
        if let Some(removal) = self.own_removal(&ready.committed) {
            self.hard_state.commit = Some(removal - 1);
        }
        if let Some(snapshot) = &ready.snapshot {
            return self.persist_snapshot(snapshot, &ready.entries);
        }
        // A member can learn the commit index again, so it is written with the next entries.
        if ready.must_sync {
            self.append(&ready.entries)?;
        }
        Ok(())
    }

    /// Continues with a durable ready.
    pub(super) fn complete(&mut self, mut ready: Ready) {
        if let Some(snapshot) = ready.snapshot.take() {
            self.install(snapshot);
        }
        let mut persisted = self.core.persisted();
        ready.committed.append(&mut persisted.committed);
        if let Err(error) = self.persist_commit(&ready.committed) {
            // Only the commit index is left to write.
            ready.entries.clear();
            ready.must_sync = true;
            ready.messages.append(&mut persisted.messages);
            return self.stall(ready, error);
        }
        self.out.messages.append(&mut persisted.messages);
        let before = self.store.shared.state().pending();
        self.apply(ready.committed);
        let committed = before.saturating_sub(self.store.shared.state().pending());
        if committed > 0 {
            self.expected_writers = committed + self.waiting();
        }
        if self.is_running() {
            self.core.applied();
            self.after_apply();
            // Messages that had to wait for the disk.
            self.out.messages.append(&mut ready.messages);
        }
        if self.is_running() {
            self.note_leadership();
            self.roll_long_log();
        }
    }

    pub(super) fn stall(&mut self, ready: Ready, error: AppendError) {
        match error {
            AppendError::Full(error) => {
                self.go_read_only(error.to_string());
                self.stalled = Some(ready);
            }
            AppendError::Broken(error) => self.fail(error.to_string()),
        }
    }

    pub(super) fn go_read_only(&mut self, why: String) {
        tracing::error!(reason = why, "disk full: this manager is read-only");
        self.health = Health::ReadOnly(why.clone());
        self.refuse_writes(CommitError::ReadOnly(why));
    }

    /// Checks whether the disk has room again.
    pub(super) fn try_disk(&mut self) {
        if self.is_closed {
            self.reopen();
        } else if let Some(ready) = self.stalled.take() {
            self.resume(ready);
        }
    }

    /// Begins the segment for which there was no room when the member was opened.
    fn reopen(&mut self) {
        match self.log.roll(&self.base(), &[]) {
            Ok(()) => {
                self.is_closed = false;
                self.go_on();
                self.campaign_if_alone();
            }
            Err(AppendError::Full(_)) => {}
            Err(AppendError::Broken(error)) => self.fail(error.to_string()),
        }
    }

    fn go_on(&mut self) {
        tracing::info!("disk has space again");
        self.health = Health::Running;
        // If there is a leader, this member hears of it soon.
        self.refuse_writes(CommitError::NotLeader);
    }

    /// Tries again to write what did not fit on the disk.
    fn resume(&mut self, ready: Ready) {
        match self.persist(&ready) {
            Ok(()) => {
                self.go_on();
                self.complete(ready);
            }
            Err(AppendError::Full(_)) => self.stalled = Some(ready),
            Err(AppendError::Broken(error)) => self.fail(error.to_string()),
        }
    }

    pub(super) fn fail(&mut self, why: String) {
        tracing::error!(
            reason = why,
            "raft stopped: this manager cannot take part in the quorum"
        );
        self.end(Health::Failed(why));
    }

    pub(super) fn end(&mut self, health: Health) {
        self.health = health;
        self.ready = None;
        self.stalled = None;
        self.refuse_writes(CommitError::Stopped);
        self.rotations.clear();
    }

    /// The records at the beginning of a new segment.
    pub(super) fn base(&self) -> Base {
        Base {
            identity: self.me.to_message(),
            hard_state: self.hard_state,
            snapshot: self.snapshot.clone(),
        }
    }

    /// Writes the commit index before a change of the members among these entries is applied. Otherwise it is
    /// written with the next entries. But a removed member ends as soon as it hears of its removal. So the member that
    /// told it must know, even after a crash, that this vote is not needed any more. A leader that removes itself does
    /// not write it, since after a crash it must come back to tell the others.
    fn persist_commit(&mut self, committed: &[Entry]) -> Result<(), AppendError> {
        let unwritten = committed.partition_point(|entry| entry.index() <= self.written_commit);
        let is_due = self.is_running() && changes_members(&committed[unwritten..]);
        if !is_due || self.own_removal(committed).is_some() {
            return Ok(());
        }
        let last = committed.last().map(Entry::index);
        self.hard_state.commit = self.hard_state.commit.max(last);
        self.append(&[])
    }

    /// Writes entries with the hard state.
    fn append(&mut self, entries: &[Entry]) -> Result<(), AppendError> {
        self.log.append(entries, Some(&self.hard_state))?;
        self.written_commit = self.hard_state.commit();
        Ok(())
    }

    fn roll_long_log(&mut self) {
        if self.log.is_long() && self.leaving.is_none() {
            let rolled = self.log.roll(&self.base(), &[]);
            self.note_roll(rolled);
        }
    }

    /// Handles the result of a new segment. A full disk keeps the old one, a broken one ends the
    /// member.
    pub(super) fn note_roll(&mut self, rolled: Result<(), AppendError>) {
        match rolled {
            Ok(()) => {}
            Err(AppendError::Full(error)) => {
                tracing::warn!(%error, "creating a raft log segment failed, continuing with the old one")
            }
            Err(AppendError::Broken(error)) => self.fail(error.to_string()),
        }
    }
}
