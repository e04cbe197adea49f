//! The three managers. Raft ticks only during an election, so the leader changes only when a test says so.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use prost_types::Timestamp;
use skep_jobs::Jobs;
use skep_local_data_leader::LocalDataLeader;
use skep_manager::testing::{Leader, SimManager};
use skep_manager::{LeaderService, LeaderServices};
use skep_objects::raftpb::Message;
use skep_replication_leader::ReplicationLeader;
use skep_store::disk::SimDisk;
use skep_store::raft::{Member, RaftConfig, Start, SteppedMember};
use skep_store::seal::{Dek, DekSet};
use skep_store::{Clock, Store};
use tokio::time::Instant;

/// Where the wall clocks start, in seconds since 1970. It is a full hour.
pub const START: i64 = 1_800_000_000;
/// The output of every task.
pub const LAST_LINES: &str = "the last lines";

/// What becomes of the last write of a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The leader is deposed before any follower has received the write.
    Lost,
    /// The next leader commits it, but its writer gets an error.
    Unacknowledged,
    Committed,
}

pub struct Managers {
    all: Vec<Manager>,
    leader: usize,
    term: Option<Leader>,
}

struct Manager {
    raft: SteppedMember,
    clock: Arc<WallClock>,
    services: SimManager,
}

struct WallClock {
    start: Instant,
    start_seconds: AtomicI64,
}

#[derive(Debug)]
pub(super) struct Daemon;

impl Managers {
    pub fn new() -> Self {
        let mut managers = Self {
            all: (0..3).map(Manager::new).collect(),
            leader: 0,
            term: None,
        };
        managers.tick_until_leading(|_| true);
        for index in 1..3 {
            let mut answer = managers.all[0].raft.add_member(member(index));
            managers.deliver(|_| true);
            managers.heartbeat();
            answer.try_recv().unwrap().unwrap();
        }
        managers
    }

    pub fn store(&self) -> &Store {
        self.all[self.leader].raft.store()
    }

    pub fn serving(&self) -> Option<&SimManager> {
        self.term.as_ref().map(|_| &self.all[self.leader].services)
    }

    pub fn shift_clocks(&self, seconds: [i64; 3]) {
        for (manager, seconds) in self.all.iter().zip(seconds) {
            manager
                .clock
                .start_seconds
                .fetch_add(seconds, Ordering::Relaxed);
        }
    }

    pub fn has_proposals(&self) -> bool {
        self.store().metrics().pending > 0
    }

    /// Passes the leader's proposals to raft.
    pub fn write(&mut self, outcome: Outcome) {
        let leader = raft_id(self.leader);
        self.all[self.leader].raft.advance();
        self.deliver(|message| match outcome {
            Outcome::Lost => false,
            Outcome::Unacknowledged => message.to() != leader,
            Outcome::Committed => true,
        });
    }

    /// Isolates the leader until the others have elected the next one.
    pub async fn elect(&mut self) {
        let old = raft_id(self.leader);
        for offset in 1..3 {
            self.all[(self.leader + offset) % 3].raft.report_gone(old);
        }
        self.leader = (self.leader + 1) % 3;
        self.tick_until_leading(|it| it.from() != old && it.to() != old);
        self.heartbeat();
        self.end_term().await;
        self.begin_term();
    }

    pub fn begin_term(&mut self) {
        self.term = Some(self.all[self.leader].services.lead());
    }

    pub async fn end_term(&mut self) {
        if let Some(term) = self.term.take() {
            term.stop().await;
        }
    }

    fn heartbeat(&mut self) {
        self.tick(|_| true);
    }

    fn tick(&mut self, arrives: impl Fn(&Message) -> bool) {
        self.all[self.leader].raft.tick();
        self.all[self.leader].raft.advance();
        self.deliver(arrives);
    }

    fn tick_until_leading(&mut self, arrives: impl Fn(&Message) -> bool) {
        let is_elected = (0..100).any(|_| {
            self.tick(&arrives);
            self.all[self.leader].raft.status().is_leading
        });
        assert!(is_elected);
    }

    fn deliver(&mut self, arrives: impl Fn(&Message) -> bool) {
        loop {
            let sent = self.all.iter_mut().flat_map(|it| it.raft.take_messages());
            let messages: Vec<Message> = sent.filter(&arrives).collect();
            if messages.is_empty() {
                return;
            }
            for message in messages {
                self.all[usize::try_from(message.to()).unwrap() - 1]
                    .raft
                    .step(message);
            }
        }
    }
}

impl Manager {
    fn new(index: usize) -> Self {
        let Member {
            raft_id,
            node_id,
            addr,
        } = member(index);
        let members = (0..=index).map(member).collect();
        let start = match index {
            0 => Start::Bootstrap { raft_id },
            _ => Start::Join { raft_id, members },
        };
        let keys = DekSet::new(Dek::new([1; 32]));
        let config = RaftConfig {
            learners: false,
            write_ahead_bytes: 1,
            ..RaftConfig::new(start, node_id, addr, keys, raft_id)
        };
        let clock = Arc::new(WallClock {
            start: Instant::now(),
            start_seconds: START.into(),
        });
        let mut salts = (0..).map(u128::to_le_bytes);
        let salt = move || salts.next().unwrap();
        let raft =
            SteppedMember::open(config, Arc::new(SimDisk::new()), clock.clone(), salt).unwrap();
        let features: Vec<Arc<dyn LeaderService>> = vec![
            Arc::new(Jobs(Arc::new(Daemon))),
            Arc::new(skep_releases::Releases::new(
                Daemon,
                super::repository::Jobs,
            )),
            Arc::new(ReplicationLeader::default()),
            Arc::new(LocalDataLeader::default()),
        ];
        let features = LeaderServices::new(Default::default(), features);
        Self {
            services: SimManager::new(raft.store().clone(), features),
            raft,
            clock,
        }
    }
}

impl Clock for WallClock {
    fn now(&self) -> Timestamp {
        let start = self.start_seconds.load(Ordering::Relaxed).unsigned_abs();
        (UNIX_EPOCH + Duration::from_secs(start) + self.start.elapsed()).into()
    }
}

#[skep_async_trait::async_trait]
impl skep_releases::TaskOutput for Daemon {
    async fn last_lines(&self, task: &str) -> String {
        skep_jobs::Daemon::last_lines(self, task).await
    }
}

#[skep_async_trait::async_trait]
impl skep_jobs::Daemon for Daemon {
    async fn last_lines(&self, _task: &str) -> String {
        tokio::time::sleep(Duration::from_millis(100)).await;
        LAST_LINES.to_owned()
    }

    async fn audit(&self, _what: String, _result: String) {}
}

fn raft_id(index: usize) -> u64 {
    index as u64 + 1
}

fn member(index: usize) -> Member {
    Member {
        raft_id: raft_id(index),
        node_id: format!("m{index}"),
        addr: format!("m{index}:2377"),
    }
}
