//! A simulated host: a disk, a clock, and a member while the host is up.

use std::sync::Arc;

use skep_objects::raftpb::Message;
use skep_store::disk::{Disk as _, SimDisk};
use skep_store::raft::{Health, Member, RaftConfig, Start, SteppedMember};
use skep_store::seal::{Dek, DekSet};
use skep_store::{ManualClock, View};

use super::plan::Plan;
use super::random::Random;
use super::watched_disk::WatchedDisk;

/// Steps between two ticks of a correct clock.
pub const STEPS_PER_TICK: u64 = 4;
/// Higher than any node number. A node's number is the remainder of its members' ids by this.
pub const NODES: u64 = 100;
/// A leader stops leading when its disk has kept it waiting for this long: eight of ten ticks.
const GIVE_UP_STEPS: u64 = 8 * STEPS_PER_TICK;

pub struct Host {
    pub id: u64,
    pub disk: SimDisk,
    /// The disk as the current member uses it.
    watched: Option<Arc<WatchedDisk>>,
    pub clock: Arc<ManualClock>,
    pub member: Option<SteppedMember>,
    /// How often its program was started.
    pub lives: u64,
    /// When it comes back, if it is down.
    pub back_at: u64,
    /// Until when the disk is full, and until when the member is paused.
    pub full_until: u64,
    pub paused_until: u64,
    /// Messages that arrived during the pause.
    pub waiting: Vec<Message>,
    /// Whether the host will lose power after it has sent its messages and before it writes to
    /// disk.
    pub dies_before_sync: bool,
    /// Whether the process will be killed at its next sync. Its writes survive.
    pub dies_at_sync: bool,
    /// Until when the disk hangs, and since when the member has waited for it.
    pub hangs_until: u64,
    pub hanging_since: Option<u64>,
    /// The length of the list that the member showed since its start, and the store's version then.
    pub shown: usize,
    pub version: u64,
    start: Start,
    /// Keys that the files may be encrypted with. The last one is the newest.
    pub keys: Vec<Dek>,
    steps_per_tick: u64,
    next_tick: u64,
}

impl Host {
    pub fn new(id: u64, start: Start, now: u64, plan: &Plan, random: &mut Random) -> Self {
        let skew = if plan.is_skewed { random.below(3) } else { 1 };
        Host {
            id,
            disk: SimDisk::new(),
            watched: None,
            clock: Arc::default(),
            member: None,
            lives: 0,
            back_at: now,
            full_until: 0,
            paused_until: 0,
            waiting: Vec::new(),
            dies_before_sync: false,
            dies_at_sync: false,
            hangs_until: 0,
            hanging_since: None,
            shown: 0,
            version: 0,
            start,
            keys: vec![Dek::new([1; 32])],
            steps_per_tick: STEPS_PER_TICK - 1 + skew,
            next_tick: now + 1 + random.below(STEPS_PER_TICK),
        }
    }

    /// Whether the host's clock ticks now.
    pub fn ticks(&mut self, now: u64) -> bool {
        let due = now >= self.next_tick;
        if due {
            self.next_tick = now + self.steps_per_tick;
        }
        due
    }

    /// Starts the member from its disk. Returns false if the disk prevents it.
    pub fn start(&mut self, plan: &Plan, salts: u64) -> bool {
        let mut salt = u128::from(plan.seed) << 64 | u128::from(salts) << 32;
        let salts = move || {
            salt += 1;
            salt.to_le_bytes()
        };
        let config = self.config(plan);
        let disk = Arc::new(WatchedDisk::new(self.disk.clone()));
        match SteppedMember::open(config, disk.clone(), self.clock.clone(), salts) {
            Ok(member) => {
                // Recovery from a crash truncates too.
                disk.reset();
                self.watched = Some(disk);
                self.member = Some(member);
                self.lives += 1;
                (self.shown, self.version) = (0, 0);
                true
            }
            // A member cannot start on a disk that is full or broken.
            Err(error) if is_disk_fault(&error.to_string()) => {
                self.disk.set_broken(false);
                false
            }
            Err(error) => panic!(
                "member {} does not start again: {error}; {:?}",
                self.id,
                self.disk.list()
            ),
        }
    }

    /// Cuts the power. Writes without a sync may survive, in part or not at all.
    pub fn lose_power(&mut self, random: &mut Random, back_at: u64) {
        self.disk
            .crash(&mut |choices| usize::try_from(random.below(choices as u64)).unwrap());
        self.end_program(back_at);
    }

    /// Kills the process. All its writes survive.
    pub fn end_program(&mut self, back_at: u64) {
        self.member = None;
        self.waiting.clear();
        self.dies_before_sync = false;
        self.dies_at_sync = false;
        self.disk.set_broken(false);
        self.back_at = back_at;
        self.paused_until = 0;
        self.hanging_since = None;
    }

    /// Whether the member waits for its disk in this step. If that takes too long, it is made to
    /// stop leading.
    pub fn hangs(&mut self, now: u64) -> bool {
        if now >= self.hangs_until {
            self.hanging_since = None;
            return false;
        }
        let since = *self.hanging_since.get_or_insert(now);
        if now - since >= GIVE_UP_STEPS
            && let Some(member) = &mut self.member
        {
            member.give_up();
        }
        true
    }

    /// Whether the member ended because its disk failed. Any other end is a bug.
    pub fn has_failed(&self) -> bool {
        let Some(member) = &self.member else {
            return false;
        };
        match member.status().health {
            Health::Failed(why) => {
                assert!(why.contains("simulated disk error"), "{why}");
                true
            }
            Health::Running
            | Health::ReadOnly(_)
            | Health::Hanging
            | Health::Removed
            | Health::Stopped => false,
        }
    }

    /// Whether the current member has begun a new segment after a failed append, which truncates the old one.
    pub fn has_rolled_after_failed_append(&self) -> bool {
        self.watched
            .iter()
            .any(|disk| disk.has_rolled_after_truncate())
    }

    pub fn view(&self) -> Option<View> {
        Some(self.member.as_ref()?.store().view())
    }

    pub fn applied(&self) -> u64 {
        self.member.as_ref().map_or(0, SteppedMember::applied)
    }

    fn config(&self, plan: &Plan) -> RaftConfig {
        let (newest, older) = self.keys.split_last().unwrap();
        let mut keys = DekSet::new(newest.clone());
        for key in older {
            keys = keys.with_older(key.clone());
        }
        let Member { node_id, addr, .. } = member(self.id);
        let mut config = RaftConfig::new(self.start.clone(), node_id, addr, keys, plan.seed);
        config.pre_vote = plan.pre_vote;
        config.learners = plan.learners;
        config.message_bytes = plan.message_bytes;
        config.unanswered_messages = plan.unanswered_messages;
        config.snapshot_interval = plan.snapshot_interval;
        config.keep_entries = plan.keep_entries;
        config.write_ahead_bytes = 2048;
        config.frame_bytes = plan.frame_bytes;
        config
    }
}

fn is_disk_fault(text: &str) -> bool {
    text.contains("no storage space") || text.contains("simulated disk error")
}

/// The member with this id. A node that joins again gets another id.
pub fn member(id: u64) -> Member {
    Member {
        raft_id: id,
        node_id: format!("node{}", id % NODES),
        addr: format!("host{id}:2377"),
    }
}
