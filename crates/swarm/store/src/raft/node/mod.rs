//! Runs a member on its own thread, and provides the handle to it.
//!
//! Only this thread uses the log, so a sync may block it. Everything that arrives meanwhile becomes
//! one batch and shares the next sync. Snapshots are written and read on other threads. Only this
//! file uses the clock and random numbers.

mod thread;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use parking_lot::Mutex;
use skep_objects::raftpb::Message;
use tokio::sync::{oneshot, watch};

use self::thread::{Worker, now, salt};
use super::config::{RaftConfig, SnapshotPolicy};
use super::delays::Delays;
use super::membership::{Member, Membership};
use super::replica::{ConfError, MemberChange, OpenError, Replica, SnapshotDone};
use super::status::RaftStatus;
use super::transport::Transport;
use super::watchdog::Watchdog;
use crate::clock::Clock;
use crate::disk::{Disk, TimedDisk};
use crate::metrics::{self, RaftCounters, RaftMetrics};
use crate::seal::Dek;
use crate::store::Store;

/// Messages that may wait for the thread. More are dropped, and raft sends them again.
const MAX_WAITING_MESSAGES: usize = 4096;

/// A handle to a running member. Clones share it.
#[derive(Clone)]
pub struct RaftNode {
    shared: Arc<MemberThread>,
    status: watch::Receiver<RaftStatus>,
    membership: watch::Receiver<Membership>,
}

struct MemberThread {
    commands: mpsc::Sender<Command>,
    waiting_messages: Arc<AtomicUsize>,
    counters: Arc<RaftCounters>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

enum Command {
    Step(Box<Message>),
    Wake,
    Unreachable(u64),
    MemberGone(u64),
    SnapshotSent { member: u64, sent: bool },
    ReportedRemoved,
    Conf(MemberChange, oneshot::Sender<Result<(), ConfError>>),
    Transfer(Option<u64>, oneshot::Sender<Result<(), ConfError>>),
    SnapshotDone(Box<SnapshotDone>),
    RotateKey(Dek, oneshot::Sender<()>),
    SnapshotPolicy(SnapshotPolicy),
    Mixed(bool),
    Stop,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The files on disk cannot be used or written.
    #[error("open the raft log: {0}")]
    Open(#[from] OpenError),
    /// The thread cannot be created.
    #[error("start the raft thread: {0}")]
    Thread(std::io::Error),
}

impl RaftNode {
    /// Opens the log, restores the store from it, and starts the member. Blocks while it reads.
    ///
    /// The store accepts writes while the member leads: see [`RaftStatus::is_leading`].
    pub fn start(
        config: RaftConfig,
        transport: Arc<dyn Transport>,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
    ) -> Result<(Store, RaftNode), StartError> {
        let (commands, inbox) = mpsc::channel();
        let is_woken = Arc::new(AtomicBool::new(false));
        let wake = {
            let (commands, is_woken) = (commands.clone(), is_woken.clone());
            move || {
                if !is_woken.swap(true, Ordering::AcqRel) {
                    // After a stop the thread is gone, and so are its writers.
                    let _ = commands.send(Command::Wake);
                }
            }
        };
        let tick = config.tick;
        let election_ticks = u32::try_from(config.election_ticks).unwrap_or(u32::MAX);
        let counters = Arc::new(RaftCounters::default());
        let disk = Arc::new(TimedDisk::new(disk, counters.clone()));
        let (mut replica, store) =
            Replica::open(config, disk, clock, Box::new(salt), Arc::new(wake))?;
        replica.counters = counters.clone();
        let (status_out, status) = watch::channel(replica.status());
        let (watchdog, watcher) =
            Watchdog::begin(store.clone(), status_out.clone(), transport.clone(), now)
                .map_err(StartError::Thread)?;
        let (membership_out, membership) = watch::channel(replica.membership().clone());
        let waiting_messages = Arc::new(AtomicUsize::new(0));
        let worker = Worker {
            replica,
            transport,
            inbox,
            commands: commands.clone(),
            is_woken,
            waiting_messages: waiting_messages.clone(),
            status: status_out,
            membership: membership_out,
            watchdog: watchdog.clone(),
            helpers: vec![watcher],
            tick,
            delays: Delays::new(tick * election_ticks, now()),
            leaderless_since: None,
        };
        let thread = std::thread::Builder::new()
            .name("raft".to_owned())
            .spawn(move || worker.run())
            .map_err(|error| {
                watchdog.end();
                StartError::Thread(error)
            })?;
        let shared = MemberThread {
            commands,
            waiting_messages,
            counters,
            thread: Mutex::new(Some(thread)),
        };
        Ok((
            store,
            RaftNode {
                shared: Arc::new(shared),
                status,
                membership,
            },
        ))
    }

    /// Whether a directory has the log of a member.
    pub fn exists(disk: &dyn Disk) -> std::io::Result<bool> {
        Ok(disk
            .list()?
            .iter()
            .any(|name| name.starts_with("log-") || name.starts_with("snapshot-")))
    }

    /// Handles a message from another member. Never blocks. Drops the message if too many wait.
    pub fn step(&self, message: Message) {
        let waiting = &self.shared.waiting_messages;
        if waiting.fetch_add(1, Ordering::Relaxed) >= MAX_WAITING_MESSAGES {
            waiting.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        self.send(Command::Step(Box::new(message)));
    }

    /// Reports that a message to a member could not be sent.
    pub fn report_unreachable(&self, member: u64) {
        self.send(Command::Unreachable(member));
    }

    /// Reports that a member's process has ended, because its host refuses connections.
    pub fn report_gone(&self, member: u64) {
        self.send(Command::MemberGone(member));
    }

    /// Reports whether a snapshot was sent to a member and accepted.
    pub fn report_snapshot(&self, member: u64, sent: bool) {
        self.send(Command::SnapshotSent { member, sent });
    }

    /// Reports that another member called this one removed.
    pub fn report_removed(&self) {
        self.send(Command::ReportedRemoved);
    }

    /// The member's state, and its changes.
    pub fn status(&self) -> watch::Receiver<RaftStatus> {
        self.status.clone()
    }

    /// Whether the member leads now. The same as [`RaftStatus::is_leading`], for frequent calls.
    pub fn is_leading(&self) -> bool {
        self.status.borrow().is_leading
    }

    /// The members, and their changes.
    pub fn membership(&self) -> watch::Receiver<Membership> {
        self.membership.clone()
    }

    /// Adds a member to the quorum. Only the leader can.
    pub async fn add_member(&self, member: Member) -> Result<(), ConfError> {
        self.change(MemberChange::Add(member)).await
    }

    /// Gives a member another address. Only the leader can.
    pub async fn update_member(&self, member: Member) -> Result<(), ConfError> {
        self.change(MemberChange::Update(member)).await
    }

    /// Removes a member for good. Only the leader can. A leader that removes itself hands over
    /// leadership first.
    pub async fn remove_member(&self, raft_id: u64) -> Result<(), ConfError> {
        self.change(MemberChange::Remove(raft_id)).await
    }

    /// Hands over leadership to a member, or to the one with the longest log. Waits until this
    /// member no longer leads.
    pub async fn transfer_leadership(&self, to: Option<u64>) -> Result<(), ConfError> {
        let (reply, answer) = oneshot::channel();
        self.send(Command::Transfer(to, reply));
        answer.await.unwrap_or(Err(ConfError::Stopped))
    }

    /// Changes the snapshot policy.
    pub fn set_snapshot_policy(&self, policy: SnapshotPolicy) {
        self.send(Command::SnapshotPolicy(policy));
    }

    /// Switches to the timing of a quorum with dockerd managers, or back.
    pub fn set_mixed(&self, is_mixed: bool) {
        self.send(Command::Mixed(is_mixed));
    }

    /// The member's counters and state.
    pub fn metrics(&self) -> RaftMetrics {
        let counters = &self.shared.counters;
        let (status, membership) = (self.status.borrow(), self.membership.borrow());
        let reachable = status.active.values().filter(|active| **active).count();
        RaftMetrics {
            proposals: metrics::read(&counters.proposals),
            leader_changes: metrics::read(&counters.leader_changes),
            sync_seconds: counters.sync.read(),
            snapshot_seconds: counters.snapshot.read(),
            snapshots_received: metrics::read(&counters.snapshots_received),
            messages_sent: metrics::read(&counters.sent),
            messages_received: metrics::read(&counters.received),
            term: metrics::read(&counters.term),
            commit_index: metrics::read(&counters.commit_index),
            applied_index: metrics::read(&counters.applied_index),
            last_index: metrics::read(&counters.last_index),
            members: membership.len() as u64,
            members_reachable: reachable as u64,
            learners: membership.learners().count() as u64,
            is_leader: status.is_leading,
        }
    }

    /// Encrypts the log and the snapshots with another key from now on. Returns true when no file
    /// uses an older key, or false if the member was stopped before.
    pub async fn rotate_key(&self, key: Dek) -> bool {
        let (reply, answer) = oneshot::channel();
        self.send(Command::RotateKey(key, reply));
        answer.await.is_ok()
    }

    /// Stops the member and waits until its threads have ended.
    pub async fn stop(&self) {
        self.send(Command::Stop);
        let thread = self.shared.thread.lock().take();
        if let Some(thread) = thread {
            // A panic of the thread was already reported.
            let _ = skep_async::spawn_blocking(move || thread.join()).await;
        }
    }

    async fn change(&self, what: MemberChange) -> Result<(), ConfError> {
        let (reply, answer) = oneshot::channel();
        self.send(Command::Conf(what, reply));
        answer.await.unwrap_or(Err(ConfError::Stopped))
    }

    fn send(&self, command: Command) {
        // This fails after the member has ended. The caller then sees the dropped reply.
        let _ = self.shared.commands.send(command);
    }
}

impl fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftNode")
            .field("status", &*self.status.borrow())
            .finish_non_exhaustive()
    }
}
