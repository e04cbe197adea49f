//! Opens the member with what is on its disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use skep_objects::raftpb::SnapshotMetadata;

use super::leadership::Leadership;
use super::{OpenError, Output, Replica, Salts, recover, snapshots};
use crate::clock::Clock;
use crate::disk::Disk;
use crate::raft::config::{RaftConfig, Start};
use crate::raft::consensus::Consensus;
use crate::raft::core::{CoreConfig, RaftCore};
use crate::raft::membership::Member;
use crate::raft::outbox::Wake;
use crate::raft::status::Health;
use crate::state::Access;
use crate::store::Store;
use crate::update::CommitError;

impl Replica {
    /// Opens the log on disk, or starts as the configuration says. Returns the member and its
    /// store.
    pub(crate) fn open(
        config: RaftConfig,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        salts: Salts,
        wake: Wake,
    ) -> Result<(Replica, Store), OpenError> {
        let opened = recover::open(&config, disk, salts)?;
        let store = Store::new(
            opened.view,
            Access::Refused(CommitError::NotLeader),
            clock.clone(),
        );
        let full = opened.full;
        let me = Member::from_message(opened.identity);
        let mut core = Consensus::new(core_config(&config, me.raft_id), opened.core)?;
        if let Some(snapshot) = &opened.snapshot {
            let conf_state = snapshot.conf_state.clone().unwrap_or_default();
            core.set_snapshot(snapshot.index(), snapshot.term(), conf_state);
        }
        let mut replica = Replica {
            me,
            applied: opened.snapshot.as_ref().map_or(0, SnapshotMetadata::index),
            hard_state: core.hard_state(),
            written_commit: core.hard_state().commit(),
            core: Box::new(core),
            log: opened.log,
            store: store.clone(),
            wake,
            clock,
            outbox: None,
            membership: opened.membership,
            health: Health::Running,
            ticks: 0,
            heard: named(&config),
            ready: None,
            stalled: None,
            is_closed: full.is_some(),
            announced_commit: 0,
            expected_writers: 0,
            leadership: Leadership::None,
            snapshot: opened.snapshot,
            since_snapshot: snapshots::SnapshotBacklog::default(),
            job_running: false,
            job_wanted: false,
            rotations: Vec::new(),
            conf_queue: VecDeque::new(),
            conf_waiting: BTreeMap::new(),
            handover: None,
            removed_by_log: false,
            leaving: None,
            leaving_since: None,
            campaign_next: false,
            out: Output {
                members_changed: true,
                ..Output::default()
            },
            counters: Arc::default(),
            config,
        };
        // There is nothing to write yet. This applies the entries that are known to be committed.
        replica.advance();
        match full {
            Some(error) => replica.go_read_only(error.to_string()),
            None => replica.campaign_if_alone(),
        }
        Ok((replica, store))
    }
}

/// The members that the leader named to a joining member. If none of them ever sends a message, the
/// member asks them why.
fn named(config: &RaftConfig) -> BTreeMap<u64, u64> {
    match &config.start {
        Start::Join { members, .. } => members.iter().map(|member| (member.raft_id, 0)).collect(),
        Start::Bootstrap { .. } => BTreeMap::new(),
    }
}

fn core_config(config: &RaftConfig, raft_id: u64) -> CoreConfig {
    CoreConfig {
        raft_id,
        election_ticks: config.election_ticks,
        heartbeat_ticks: config.heartbeat_ticks,
        pre_vote: config.pre_vote,
        max_message_bytes: config.message_bytes,
        max_unanswered: config.unanswered_messages,
        seed: config.seed,
    }
}
