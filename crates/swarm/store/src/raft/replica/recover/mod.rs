//! The initial state of a member, from the files on disk or without any.

mod sole_member;

use std::sync::Arc;

use prost::Message as _;
use skep_objects::raftpb::{
    ConfChange, ConfChangeType, Entry, EntryType, HardState, SnapshotMetadata,
};

use self::sole_member::{remove_other_members, was_always_alone};
use super::Salts;
use crate::codec::decode_snapshot;
use crate::disk::Disk;
use crate::log::{
    AppendError, Base, Identity, Log, LogError, RecoveredLog, WriteSizes, snapshot_file,
};
use crate::raft::config::{RaftConfig, Start};
use crate::raft::core::{CoreError, CoreStart};
use crate::raft::membership::{Member, Membership};
use crate::tables::view::View;

/// Why a member cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The files on disk cannot be used.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A snapshot or an entry is invalid.
    #[error("{file}: {source}")]
    Codec {
        file: String,
        /// The problem.
        source: crate::codec::CodecError,
    },
    /// The parts of the log contradict each other.
    #[error("{place}: {what}; remove the directory and join again, or restore it from a backup")]
    Inconsistent {
        /// The directory.
        place: String,
        /// The contradiction.
        what: String,
    },
    /// Raft refuses the initial state.
    #[error("begin raft: {0}")]
    Core(String),
}

impl From<CoreError> for OpenError {
    fn from(error: CoreError) -> Self {
        OpenError::Core(error.to_string())
    }
}

/// The initial state of a member.
pub(super) struct OpenedMember {
    pub(super) identity: Identity,
    pub(super) log: Log,
    pub(super) view: View,
    pub(super) membership: Membership,
    pub(super) snapshot: Option<SnapshotMetadata>,
    pub(super) core: CoreStart,
    /// The error if the disk is too full for a new segment. Everything on it was read.
    pub(super) full: Option<LogError>,
}

/// Reads the disk, or starts as the configuration says. Afterwards the log accepts entries.
pub(super) fn open(
    config: &RaftConfig,
    disk: Arc<dyn Disk>,
    salts: Salts,
) -> Result<OpenedMember, OpenError> {
    let sizes = WriteSizes {
        ahead_bytes: config.write_ahead_bytes,
        frame_bytes: config.frame_bytes,
    };
    let (log, recovered) = Log::recover(disk, config.keys.clone(), salts, sizes)?;
    let fresh = recovered == RecoveredLog::default();
    let mut opened = if fresh {
        begin(config, log)
    } else {
        restart(config, log, recovered)?
    };
    let forced = if config.force_new_cluster {
        remove_other_members(&mut opened)?
    } else {
        Vec::new()
    };
    let mut entries = if fresh {
        opened.core.entries.clone()
    } else {
        Vec::new()
    };
    entries.extend(forced);
    let base = Base {
        identity: opened.identity.clone(),
        hard_state: opened.core.hard_state,
        snapshot: opened.snapshot.clone(),
    };
    match opened.log.roll(&base, &entries) {
        Ok(()) => {}
        Err(AppendError::Full(error)) if entries.is_empty() => opened.full = Some(error),
        Err(AppendError::Full(error) | AppendError::Broken(error)) => return Err(error.into()),
    }
    Ok(opened)
}

/// The state of a new member.
fn begin(config: &RaftConfig, log: Log) -> OpenedMember {
    let identity = |raft_id| Identity {
        raft_id,
        node_id: config.node_id.clone(),
        addr: config.addr.clone(),
        status: None,
    };
    let (identity, membership, core) = match &config.start {
        Start::Bootstrap { raft_id } => {
            let identity = identity(*raft_id);
            // The first entry of every cluster adds its first member.
            let add = Member::from_message(identity.clone()).change(ConfChangeType::AddNode, 0);
            let core = CoreStart {
                hard_state: HardState {
                    term: Some(1),
                    vote: Some(0),
                    commit: Some(1),
                },
                entries: vec![conf_entry(1, 1, &add)],
                ..CoreStart::default()
            };
            (identity, Membership::default(), core)
        }
        Start::Join { raft_id, .. } => (
            identity(*raft_id),
            Membership::default(),
            CoreStart::default(),
        ),
    };
    OpenedMember {
        identity,
        log,
        view: View::default(),
        membership,
        snapshot: None,
        core,
        full: None,
    }
}

/// The state of a member with a log.
fn restart(
    config: &RaftConfig,
    log: Log,
    recovered: RecoveredLog,
) -> Result<OpenedMember, OpenError> {
    let disk = log.disk().clone();
    let place = disk.describe("");
    let inconsistent = |what: String| OpenError::Inconsistent {
        place: place.clone(),
        what,
    };
    let identity = recovered
        .identity
        .ok_or_else(|| inconsistent("the log has no owner".into()))?;
    if identity.node_id != config.node_id {
        return Err(inconsistent(format!(
            "the log belongs to node {}",
            identity.node_id
        )));
    }
    snapshot_file::remove_unfinished(&disk)?;
    let newest = snapshot_file::newest(&disk)?;
    let marked = recovered
        .snapshot
        .as_ref()
        .map(|mark| (mark.index(), mark.term()));
    if marked > newest {
        let (index, term) = marked.unwrap_or_default();
        return Err(LogError::Missing {
            file: disk.describe(&snapshot_file::name_of(index, term)),
            needed_by: "the log".to_owned(),
        }
        .into());
    }
    let (mut view, mut membership, mut snapshot) = (View::default(), Membership::default(), None);
    if let Some((index, term)) = newest {
        let (metadata, data) = snapshot_file::read(&disk, log.keys(), index, term)?;
        let decoded = decode_snapshot(&data, index);
        let file = || disk.describe(&snapshot_file::name_of(index, term));
        let members;
        (view, members) = decoded.map_err(|source| OpenError::Codec {
            file: file(),
            source,
        })?;
        membership = Membership::from_message(members);
        let conf_state = metadata.conf_state.as_ref();
        membership.set_learners(conf_state.map_or(&[], |state| &state.learners));
        snapshot = Some(metadata);
    }
    let mut core = core_start(recovered.hard_state, recovered.entries, snapshot.as_ref())
        .map_err(inconsistent)?;
    if was_always_alone(&membership, &core, identity.raft_id) {
        let last = core.entries.last().map_or(core.before.0, Entry::index);
        core.hard_state.commit = Some(last.max(core.hard_state.commit()));
    }
    Ok(OpenedMember {
        identity,
        log,
        view,
        membership,
        snapshot,
        core,
        full: None,
    })
}

/// Combines the hard state, the entries and the snapshot. After a crash the snapshot may be newer
/// than the log. Its content is committed in any case.
fn core_start(
    mut hard_state: HardState,
    mut entries: Vec<Entry>,
    snapshot: Option<&SnapshotMetadata>,
) -> Result<CoreStart, String> {
    let (applied, snapshot_term) =
        snapshot.map_or((0, 0), |snapshot| (snapshot.index(), snapshot.term()));
    let leads_up = entries
        .iter()
        .any(|entry| entry.index() == applied && entry.term() == snapshot_term);
    let follows_on = entries
        .first()
        .is_some_and(|first| first.index() == applied + 1);
    let mut before = (applied, snapshot_term);
    if leads_up {
        // Of the entry before the first one only the term is known.
        let first = entries.remove(0);
        before = (first.index(), first.term());
    } else if !follows_on {
        let first = entries.first().map_or(0, Entry::index);
        if first > applied + 1 {
            return Err(format!(
                "the log begins at entry {first}, the snapshot ends at {applied}"
            ));
        }
        entries.clear();
    }
    let last = entries
        .last()
        .map_or(before, |entry| (entry.index(), entry.term()));
    if hard_state.commit() > last.0.max(applied) {
        let commit = hard_state.commit();
        return Err(format!(
            "entry {commit} was committed and the log ends at {}",
            last.0
        ));
    }
    let term = last.1.max(snapshot_term);
    if hard_state.term() < term {
        hard_state = HardState {
            term: Some(term),
            vote: Some(0),
            commit: hard_state.commit,
        };
    }
    hard_state.commit = Some(hard_state.commit().max(applied));
    let conf_state = snapshot
        .and_then(|snapshot| snapshot.conf_state.clone())
        .unwrap_or_default();
    Ok(CoreStart {
        hard_state,
        conf_state,
        applied,
        before,
        entries,
    })
}

fn conf_entry(index: u64, term: u64, change: &ConfChange) -> Entry {
    Entry {
        r#type: Some(EntryType::ConfChange as i32),
        term: Some(term),
        index: Some(index),
        data: Some(change.encode_to_vec().into()),
    }
}
