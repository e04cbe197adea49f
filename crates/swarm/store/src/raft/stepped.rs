//! A member for simulations. The test acts as clock, network and scheduler.

use std::sync::Arc;

use skep_objects::raftpb::{Entry, Message, MessageType};
use tokio::sync::oneshot;

use super::config::RaftConfig;
use super::membership::{Member, Membership};
use super::replica::{ConfError, MemberChange, OpenError, Replica, SnapshotJob};
use super::status::RaftStatus;
use super::watchdog;
use crate::clock::Clock;
use crate::disk::Disk;
use crate::seal::Dek;
use crate::store::Store;

/// Receives the answer to a change of the members.
pub type ConfAnswer = oneshot::Receiver<Result<(), ConfError>>;

/// A member without threads.
#[derive(Debug)]
pub struct SteppedMember {
    replica: Replica,
    store: Store,
    job: Option<SnapshotJob>,
    withdrew_leadership: bool,
}

impl SteppedMember {
    /// Opens the files on disk, as [`RaftNode::start`](super::RaftNode::start) does.
    pub fn open(
        config: RaftConfig,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        salt: impl FnMut() -> [u8; 16] + Send + 'static,
    ) -> Result<Self, OpenError> {
        let (replica, store) = Replica::open(config, disk, clock, Box::new(salt), Arc::new(|| ()))?;
        Ok(SteppedMember {
            replica,
            store,
            job: None,
            withdrew_leadership: false,
        })
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Advances the time by a tick.
    pub fn tick(&mut self) {
        self.replica.tick();
    }

    /// Handles a message.
    pub fn step(&mut self, message: Message) {
        self.replica.step(message);
        self.replica.advance();
    }

    /// Accepts a message, to handle it together with others.
    pub fn take(&mut self, message: Message) {
        self.replica.step(message);
    }

    /// The first half of a step: messages that need not wait for the disk. Returns false if there
    /// is no work.
    pub fn prepare(&mut self) -> bool {
        self.replica.prepare()
    }

    /// The second half of a step: the disk, and what follows.
    pub fn carry_out(&mut self) {
        self.replica.carry_out();
        if std::mem::take(&mut self.withdrew_leadership) {
            self.replica.step_down();
        }
    }

    /// Reports that the disk has kept the member waiting between the two halves for longer than a
    /// leader may.
    pub fn give_up(&mut self) {
        if self.replica.leads_others() && !self.withdrew_leadership {
            self.withdrew_leadership = true;
            watchdog::refuse(&self.store);
        }
    }

    /// Finishes after all steps.
    pub fn settle(&mut self) {
        self.replica.settle();
    }

    /// Sends the commit index to the other members, if they do not have it.
    pub fn tell_commit(&mut self) {
        self.replica.tell_commit();
    }

    /// Handles the proposals of the store's writers.
    pub fn advance(&mut self) {
        self.replica.advance();
    }

    /// Returns the messages to send. Snapshots have their data.
    pub fn take_messages(&mut self) -> Vec<Message> {
        let mut output = self.replica.take_output();
        if output.job.is_some() {
            self.job = output.job.take();
        }
        let reader = self.replica.snapshot_reader();
        let mut messages = std::mem::take(&mut output.messages);
        output.answer();
        messages.retain_mut(|message| {
            if message.r#type() != MessageType::Snap {
                return true;
            }
            let snapshot = message.snapshot.get_or_insert_default();
            let metadata = snapshot.metadata.clone().unwrap_or_default();
            let data = reader.read(metadata.index(), metadata.term());
            let read = data.is_ok();
            snapshot.data = data.ok();
            if !read {
                self.replica.report_snapshot(message.to(), false);
            }
            read
        });
        messages
    }

    /// Finishes a snapshot that is being created.
    pub fn finish_snapshot(&mut self) {
        if let Some(job) = self.job.take() {
            self.replica.snapshot_done(job.run());
        }
    }

    /// Reports whether a snapshot was sent.
    pub fn report_snapshot(&mut self, member: u64, sent: bool) {
        self.replica.report_snapshot(member, sent);
    }

    /// Reports that a member's process has ended.
    pub fn report_gone(&mut self, member: u64) {
        self.replica.report_gone(member);
    }

    /// Reports that another member called this one removed.
    pub fn report_removed(&mut self) {
        self.replica.report_removed();
    }

    pub fn add_member(&mut self, member: Member) -> ConfAnswer {
        self.change(MemberChange::Add(member))
    }

    /// Gives a member another address.
    pub fn update_member(&mut self, member: Member) -> ConfAnswer {
        self.change(MemberChange::Update(member))
    }

    pub fn remove_member(&mut self, raft_id: u64) -> ConfAnswer {
        self.change(MemberChange::Remove(raft_id))
    }

    /// Hands over leadership.
    pub fn transfer(&mut self, to: Option<u64>) -> ConfAnswer {
        let (reply, answer) = oneshot::channel();
        self.replica.transfer(to, reply);
        answer
    }

    /// Encrypts everything with another key from now on.
    pub fn rotate_key(&mut self, key: Dek) -> oneshot::Receiver<()> {
        let (reply, answer) = oneshot::channel();
        self.replica.rotate_key(key, reply);
        answer
    }

    /// The member's current state.
    pub fn status(&self) -> RaftStatus {
        let mut status = self.replica.status();
        if self.withdrew_leadership {
            watchdog::show_as_follower(&mut status);
        }
        status
    }

    pub fn membership(&self) -> &Membership {
        self.replica.membership()
    }

    /// Index of the last applied entry.
    pub fn applied(&self) -> u64 {
        self.replica.applied()
    }

    /// Index of the last entry that it knows to be committed.
    pub fn commit(&self) -> u64 {
        self.replica.commit()
    }

    /// The durable entries of its log.
    pub fn log(&self) -> Vec<Entry> {
        self.replica.log_entries()
    }

    pub fn stop(&mut self) {
        self.replica.stop();
    }

    fn change(&mut self, what: MemberChange) -> ConfAnswer {
        let (reply, answer) = oneshot::channel();
        self.replica.request_conf(what, reply);
        self.replica.advance();
        answer
    }
}
