//! All that a raft member has on disk, as one value: so it moves between skep's files and those of other programs.

use std::io;
use std::path::Path;
use std::sync::Arc;

use prost::Message as _;
use skep_objects::raftpb::{ConfChange, Entry, EntryType, HardState, Snapshot};
use skep_objects::swarmkit::{self, RaftMember};

use crate::disk::{DirDisk, Disk};
use crate::log::{AppendError, Base, Log, LogError, WriteSizes, snapshot_file};
use crate::raft::Membership;
use crate::seal::{Dek, DekSet};

/// Random bytes for the files' nonces.
pub type RandomBytes<'a> = &'a mut dyn FnMut(&mut [u8]);

const SIZES: WriteSizes = WriteSizes {
    ahead_bytes: 1,
    frame_bytes: 8 << 20,
};

/// What a member has on disk.
#[derive(Debug, Clone, PartialEq)]
pub struct MemberLog {
    pub identity: RaftMember,
    pub hard_state: HardState,
    /// SwarmKit's snapshot, from which the log continues.
    pub snapshot: Option<Snapshot>,
    /// The entries after the snapshot.
    pub entries: Vec<Entry>,
}

impl MemberLog {
    /// Puts together what was read. After a crash the snapshot may be newer than the rest.
    ///
    /// # Errors
    /// The parts contradict each other.
    pub(crate) fn assemble(
        identity: RaftMember,
        mut hard_state: HardState,
        snapshot: Option<Snapshot>,
        mut entries: Vec<Entry>,
    ) -> Result<Self, String> {
        let place = snapshot
            .as_ref()
            .and_then(|snapshot| snapshot.metadata.as_ref());
        let (index, term) = place.map_or((0, 0), |place| (place.index(), place.term()));
        entries.retain(|entry| entry.index() > index);
        let mut last = (index, term);
        for entry in &entries {
            if entry.index() != last.0 + 1 {
                return Err(format!("entry {} follows entry {}", entry.index(), last.0));
            }
            last = (entry.index(), entry.term());
        }
        if hard_state.commit() > last.0 {
            let commit = hard_state.commit();
            return Err(format!(
                "entry {commit} was committed and the log ends at {}",
                last.0
            ));
        }
        hard_state.commit = Some(hard_state.commit().max(index));
        if hard_state.term() < last.1 {
            (hard_state.term, hard_state.vote) = (Some(last.1), Some(0));
        }
        Ok(Self {
            identity,
            hard_state,
            snapshot,
            entries,
        })
    }

    /// Reads the files of a stopped member. `None` if there are none.
    pub fn read(dir: &Path, keys: DekSet) -> Result<Option<Self>, LogError> {
        if !dir.exists() {
            return Ok(None);
        }
        let disk = open(dir)?;
        // Nothing is written that needs a salt.
        let unused = Box::new(|| [0; 16]);
        let (log, recovered) = Log::recover(Arc::clone(&disk), keys, unused, SIZES)?;
        let Some(identity) = recovered.identity else {
            return Ok(None);
        };
        let snapshot = match snapshot_file::newest(&disk)? {
            None => None,
            Some((index, term)) => {
                let (metadata, data) = snapshot_file::read(&disk, log.keys(), index, term)?;
                Some(Snapshot {
                    data: Some(data.into()),
                    metadata: Some(metadata),
                })
            }
        };
        let whole = Self::assemble(identity, recovered.hard_state, snapshot, recovered.entries);
        let damaged = |what| LogError::Corrupt {
            file: dir.display().to_string(),
            offset: 0,
            what,
        };
        whole.map(Some).map_err(damaged)
    }

    /// Writes the files of a member that has none. They are durable when this returns.
    pub fn write(&self, dir: &Path, key: &Dek, random: RandomBytes<'_>) -> Result<(), LogError> {
        let disk = open(dir)?;
        let mut salt = || {
            let mut salt = [0; 16];
            random(&mut salt);
            salt
        };
        let snapshot = self.snapshot.as_ref();
        let metadata = snapshot.and_then(|snapshot| snapshot.metadata.clone());
        if let (Some(snapshot), Some(metadata)) = (snapshot, &metadata) {
            let mut pieces = snapshot.data().chunks(snapshot_file::PIECE);
            snapshot_file::write(&disk, key, salt(), metadata, |put| pieces.try_for_each(put))?;
        }
        // The only segment that is begun here.
        let salt = salt();
        let (mut log, _) = Log::recover(
            disk,
            DekSet::new(key.clone()),
            Box::new(move || salt),
            SIZES,
        )?;
        let base = Base {
            identity: self.identity.clone(),
            hard_state: self.hard_state,
            snapshot: metadata,
        };
        log.roll(&base, &self.entries).map_err(|error| match error {
            AppendError::Full(error) | AppendError::Broken(error) => error,
        })
    }

    /// The members of the quorum after the last entry.
    pub fn members(&self) -> Membership {
        let data = self
            .snapshot
            .as_ref()
            .map(Snapshot::data)
            .unwrap_or_default();
        let snapshot = swarmkit::Snapshot::decode(data).unwrap_or_default();
        let mut members = Membership::from_message(snapshot.membership.unwrap_or_default());
        for entry in &self.entries {
            let change = (entry.r#type() == EntryType::ConfChange)
                .then(|| ConfChange::decode(entry.data()).ok())
                .flatten();
            if let Some(change) = change.and_then(|change| members.check(&change).ok()) {
                members.apply(&change);
            }
        }
        members
    }
}

fn open(dir: &Path) -> Result<Arc<dyn Disk>, LogError> {
    let failed = |source: io::Error| LogError::Disk {
        action: "open",
        file: dir.display().to_string(),
        source,
    };
    Ok(Arc::new(DirDisk::open(dir).map_err(failed)?))
}
