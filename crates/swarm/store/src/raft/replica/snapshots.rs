//! Creating, sending and installing snapshots.

use std::sync::Arc;

use bytes::Bytes;
use skep_objects::raftpb::{Entry, Snapshot, SnapshotMetadata};
use skep_objects::swarmkit::ClusterSnapshot;

use super::Replica;
use crate::codec::{decode_snapshot, encode_snapshot};
use crate::disk::Disk;
use crate::log::{AppendError, Base, LogError, snapshot_file};
use crate::metrics;
use crate::raft::membership::Membership;
use crate::seal::{Dek, DekSet};
use crate::tables::view::View;

/// The entries applied since the last snapshot.
#[derive(Debug, Default)]
pub(super) struct SnapshotBacklog {
    entries: u64,
    bytes: u64,
    /// The size of the last snapshot that this member created.
    last_bytes: u64,
}

impl SnapshotBacklog {
    pub(super) fn count(&mut self, entry: &Entry) {
        self.entries += 1;
        self.bytes += entry.data().len() as u64;
    }
}

/// A snapshot to create. It has an immutable view, so writes continue meanwhile.
#[derive(Debug)]
pub(crate) struct SnapshotJob {
    disk: Arc<dyn Disk>,
    key: Dek,
    salt: [u8; 16],
    metadata: SnapshotMetadata,
    view: View,
    membership: ClusterSnapshot,
}

/// The result of a [`SnapshotJob`].
#[derive(Debug)]
pub(crate) struct SnapshotDone {
    result: Result<(SnapshotMetadata, u64), LogError>,
    key: Dek,
}

impl SnapshotJob {
    /// Encodes, encrypts, writes and syncs the snapshot. This takes a while.
    pub(crate) fn run(self) -> SnapshotDone {
        let SnapshotJob {
            disk,
            key,
            salt,
            metadata,
            view,
            membership,
        } = self;
        let mut bytes = 0;
        let written = snapshot_file::write(&disk, &key, salt, &metadata, |put| {
            encode_snapshot(&view, &membership, snapshot_file::PIECE, |piece| {
                bytes += piece.len() as u64;
                put(piece)
            })
        });
        SnapshotDone {
            result: written.map(|()| (metadata, bytes)),
            key,
        }
    }
}

/// Reads a snapshot's data on another thread, to send it.
#[derive(Debug)]
pub(crate) struct SnapshotReader {
    disk: Arc<dyn Disk>,
    keys: DekSet,
}

impl SnapshotReader {
    /// The data of the snapshot with this index and term, in the form of the protocol.
    pub(crate) fn read(&self, index: u64, term: u64) -> Result<Bytes, LogError> {
        let (_, data) = snapshot_file::read(&self.disk, &self.keys, index, term)?;
        Ok(data.into())
    }
}

impl Replica {
    /// Returns the reader for snapshots.
    pub(crate) fn snapshot_reader(&self) -> SnapshotReader {
        SnapshotReader {
            disk: self.log.disk().clone(),
            keys: self.log.keys().clone(),
        }
    }

    /// Starts a snapshot if enough entries were applied, or a member needs one.
    pub(super) fn begin_snapshot(&mut self) {
        self.job_wanted |= self.core.wants_snapshot();
        let due = self.since_snapshot.entries >= self.config.snapshot_interval
            || self.since_snapshot.bytes
                >= self
                    .config
                    .snapshot_bytes
                    .max(self.since_snapshot.last_bytes);
        let newer = self
            .snapshot
            .as_ref()
            .is_none_or(|last| last.index() < self.applied)
            || !self.rotations.is_empty();
        let is_begun = self.applied > 0 && self.leaving.is_none();
        if self.job_running || !(due || self.job_wanted) || !newer || !is_begun {
            return;
        }
        self.job_running = true;
        self.job_wanted = false;
        let last_bytes = self.since_snapshot.last_bytes;
        self.since_snapshot = SnapshotBacklog {
            last_bytes,
            ..SnapshotBacklog::default()
        };
        let metadata = SnapshotMetadata {
            conf_state: Some(self.conf_state()),
            index: Some(self.applied),
            term: Some(self.term_at(self.applied)),
        };
        self.out.job = Some(SnapshotJob {
            disk: self.log.disk().clone(),
            key: self.log.keys().current().clone(),
            salt: self.log.salt(),
            metadata,
            view: self.store.view(),
            membership: self.membership.to_message(),
        });
    }

    /// Handles the result of a snapshot. After a success, removes the part of the log that it
    /// replaces.
    pub(crate) fn snapshot_done(&mut self, done: SnapshotDone) {
        // As in [`Replica::rotate_key`].
        self.advance();
        self.job_running = false;
        if !self.is_running() || self.leaving.is_some() {
            return;
        }
        let (metadata, bytes) = match done.result {
            Ok(made) => made,
            Err(error) => {
                // The log still has everything. The next interval tries again.
                tracing::warn!(%error, "writing a snapshot failed, retrying later");
                return;
            }
        };
        if self
            .snapshot
            .as_ref()
            .is_some_and(|last| last.index() > metadata.index())
        {
            // One from the leader overtook it. A rotation needs another one of this member.
            self.job_wanted |= !self.rotations.is_empty();
            return;
        }
        self.since_snapshot.last_bytes = bytes;
        let (index, term) = (metadata.index(), metadata.term());
        let conf_state = metadata.conf_state.clone().unwrap_or_default();
        self.core.set_snapshot(index, term, conf_state);
        self.snapshot = Some(metadata);
        let rotating = !self.rotations.is_empty();
        let kept = if rotating {
            self.core.entries()
        } else {
            Vec::new()
        };
        let rolled = self.log.roll(&self.base(), &kept);
        let begun = rolled.is_ok();
        self.note_roll(rolled);
        if begun {
            self.forget_before(index, term, rotating);
        }
        if !rotating {
            return;
        }
        if begun && done.key == *self.log.keys().current() {
            for waiting in self.rotations.drain(..) {
                // The caller may have stopped waiting.
                let _ = waiting.send(());
            }
        } else {
            self.job_wanted = true;
        }
    }

    /// Removes the entries, segments and older snapshots that the snapshot at `index` replaces.
    fn forget_before(&mut self, index: u64, term: u64, all_segments: bool) {
        let last_forgotten = index.saturating_sub(self.config.keep_entries);
        self.core.compact(last_forgotten);
        // During a key rotation the older snapshots are encrypted with the old key.
        let older = if all_segments {
            0
        } else {
            self.config.keep_snapshots
        };
        let removed = self
            .log
            .compact(if all_segments {
                u64::MAX
            } else {
                last_forgotten
            })
            .and_then(|()| snapshot_file::keep_only(self.log.disk(), index, term, older));
        if let Err(error) = removed {
            // The files only waste room. The next snapshot tries again.
            tracing::warn!(%error, "removing old raft files failed");
        }
    }

    /// Makes a leader's snapshot durable, and lets the log begin after it.
    pub(super) fn persist_snapshot(
        &mut self,
        snapshot: &Snapshot,
        entries: &[Entry],
    ) -> Result<(), AppendError> {
        let metadata = snapshot.metadata.clone().unwrap_or_default();
        let salt = self.log.salt();
        let key = self.log.keys().current().clone();
        let written = snapshot_file::write(self.log.disk(), &key, salt, &metadata, |put| {
            snapshot
                .data()
                .chunks(snapshot_file::PIECE)
                .try_for_each(put)
        });
        written.map_err(|error| match error {
            LogError::Disk { ref source, .. } if crate::log::is_full(source) => {
                AppendError::Full(error)
            }
            error => AppendError::Broken(error),
        })?;
        let base = Base {
            snapshot: Some(metadata),
            ..self.base()
        };
        self.log.roll(&base, entries)
    }

    /// Replaces the store by a leader's snapshot that is durable.
    pub(super) fn install(&mut self, snapshot: Snapshot) {
        let metadata = snapshot.metadata.clone().unwrap_or_default();
        let index = metadata.index();
        let (view, members) = match decode_snapshot(snapshot.data(), index) {
            Ok(decoded) => decoded,
            Err(error) => {
                self.fail(format!("the leader's snapshot of entry {index}: {error}"));
                return;
            }
        };
        tracing::info!(
            raft.index = index,
            "store restored from the leader's snapshot"
        );
        metrics::count(&self.counters.snapshots_received);
        self.store.shared.state().restore(view);
        let mut membership = Membership::from_message(members);
        let conf_state = metadata.conf_state.as_ref();
        membership.set_learners(conf_state.map_or(&[], |state| &state.learners));
        self.membership = membership;
        self.applied = index;
        self.since_snapshot = SnapshotBacklog {
            last_bytes: snapshot.data().len() as u64,
            ..SnapshotBacklog::default()
        };
        self.out.members_changed = true;
        let term = metadata.term();
        self.snapshot = Some(metadata);
        let removed = self
            .log
            .compact(index)
            .and_then(|()| snapshot_file::keep_only(self.log.disk(), index, term, 0));
        if let Err(error) = removed {
            tracing::warn!(%error, "removing old raft files failed");
        }
    }
}
