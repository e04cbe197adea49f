//! The thread that runs a member. Only this file uses the clock and random numbers.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rand::Rng;
use skep_objects::raftpb::{Message, MessageType};
use tokio::sync::watch;

use super::Command;
use crate::metrics;
use crate::raft::delays::Delays;
use crate::raft::membership::Membership;
use crate::raft::replica::Replica;
use crate::raft::status::{Health, RaftStatus};
use crate::raft::transport::Transport;
use crate::raft::watchdog::{Settings, Watchdog};

/// How long a commit may wait for new entries that carry it to the other members.
const COMMIT_NOTICE_DELAY: Duration = Duration::from_millis(10);

/// How long to wait for the next write of writers whose last one was just committed, so that they
/// share a sync.
const GATHER_TIMEOUT: Duration = Duration::from_micros(200);

/// If no write arrives for this long, none is expected.
const GATHER_PAUSE: Duration = Duration::from_micros(20);

/// The state of the member's thread.
pub(super) struct Worker {
    pub(super) replica: Replica,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) inbox: mpsc::Receiver<Command>,
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) is_woken: Arc<AtomicBool>,
    pub(super) waiting_messages: Arc<AtomicUsize>,
    pub(super) status: watch::Sender<RaftStatus>,
    pub(super) membership: watch::Sender<Membership>,
    pub(super) watchdog: Arc<Watchdog>,
    pub(super) helpers: Vec<JoinHandle<()>>,
    pub(super) tick: Duration,
    pub(super) delays: Delays,
    /// When the last leader was lost, until another one is known.
    pub(super) leaderless_since: Option<Instant>,
}

impl Worker {
    pub(super) fn run(mut self) {
        let mut next_tick = now() + self.tick;
        let mut notice_at = None;
        self.deliver();
        loop {
            let deferred = u32::try_from(self.replica.deferrable_ticks()).unwrap_or(0);
            let tick_at = next_tick + self.tick * deferred;
            let wake_at = notice_at.map_or(tick_at, |at: Instant| at.min(tick_at));
            let wait = wake_at.saturating_duration_since(now());
            self.watchdog.begin_waiting();
            let received = self.inbox.recv_timeout(wait);
            self.watchdog.begin_work(now());
            self.note_delay(wake_at);
            while next_tick < tick_at.min(now()) {
                self.replica.count_tick();
                next_tick += self.tick;
            }
            match received {
                Ok(command) => self.take(command),
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => self.replica.stop(),
            }
            while let Ok(command) = self.inbox.try_recv() {
                self.take(command);
            }
            self.gather();
            self.is_woken.store(false, Ordering::Release);
            self.advance();
            if notice_at.is_some_and(|at| now() >= at) {
                self.replica.tell_commit();
            }
            // The time spent waiting for the disk does not count. Messages that arrived meanwhile
            // are handled first, and one tick replaces all that were missed.
            if now() >= next_tick {
                self.replica.count_tick();
                self.advance();
                next_tick = now() + self.tick;
            }
            self.check_watchdog();
            self.deliver();
            notice_at = match self.replica.has_unannounced_commit() {
                true => notice_at.or_else(|| Some(now() + COMMIT_NOTICE_DELAY)),
                false => None,
            };
            if self.has_ended() {
                break;
            }
        }
        self.replica.stop();
        self.deliver();
        self.watchdog.end();
        for helper in self.helpers.drain(..) {
            let _ = helper.join();
        }
    }

    /// Does all available work. Messages are sent before the thread waits for the disk.
    fn advance(&mut self) {
        self.check_watchdog();
        while self.replica.prepare() {
            if self.replica.has_messages() {
                self.deliver();
            }
            self.configure_watchdog();
            let start = now();
            self.replica.carry_out();
            self.note_delay(start);
            self.check_watchdog();
        }
        self.replica.settle();
    }

    fn note_delay(&mut self, since: Instant) {
        let now = now();
        self.delays.note(now.saturating_duration_since(since), now);
        self.replica
            .set_election_timeout(self.delays.election_timeout());
    }

    fn configure_watchdog(&self) {
        self.watchdog.configure(Settings {
            keep_alives: self.replica.keep_alives(),
            tick: self.tick,
            disk_timeout: self.delays.disk_timeout(),
            leads_others: self.replica.leads_others(),
        });
    }

    /// Steps down if the disk hung while this member led. This must come before the member sends
    /// anything else.
    fn check_watchdog(&mut self) {
        if self.watchdog.withdrew_leadership(now()) {
            self.replica.step_down();
        }
    }

    /// Waits briefly for the next writes of writers whose last one was just committed. Their number
    /// is known, and together they share one sync and one message.
    fn gather(&mut self) {
        if self.replica.waiting() == 0 || !self.replica.expects_more() {
            return;
        }
        let until = now() + GATHER_TIMEOUT;
        while self.replica.expects_more() && now() < until {
            let waiting = self.replica.waiting();
            self.is_woken.store(false, Ordering::Release);
            match self.inbox.recv_timeout(GATHER_PAUSE) {
                Ok(command) => self.take(command),
                Err(_) if self.replica.waiting() == waiting => return,
                Err(_) => {}
            }
        }
    }

    pub(super) fn take(&mut self, command: Command) {
        match command {
            Command::Step(message) => {
                self.waiting_messages.fetch_sub(1, Ordering::Relaxed);
                metrics::count(&self.replica.counters.received);
                self.delays.note_received(&message, now());
                self.replica.step(*message);
            }
            Command::Wake => {}
            Command::Unreachable(member) => self.replica.report_unreachable(member),
            Command::MemberGone(member) => self.replica.report_gone(member),
            Command::SnapshotSent { member, sent } => self.replica.report_snapshot(member, sent),
            Command::ReportedRemoved => self.replica.report_removed(),
            Command::Conf(what, reply) => self.replica.request_conf(what, reply),
            Command::Transfer(to, reply) => self.replica.transfer(to, reply),
            Command::SnapshotDone(done) => self.replica.snapshot_done(*done),
            Command::SnapshotPolicy(policy) => self.replica.set_snapshot_policy(policy),
            Command::Mixed(is_mixed) => self.tick = self.replica.set_mixed(is_mixed),
            Command::RotateKey(key, reply) => self.replica.rotate_key(key, reply),
            Command::Stop => self.replica.stop(),
        }
    }

    /// Does the replica's work outside the state machine.
    fn deliver(&mut self) {
        let mut output = self.replica.take_output();
        if output.members_changed {
            let membership = self.replica.membership().clone();
            self.transport.members_changed(&membership);
            self.membership.send_replace(membership);
        }
        let messages = std::mem::take(&mut output.messages);
        self.send(messages);
        if let Some(job) = output.job.take() {
            let (commands, counters) = (self.commands.clone(), self.replica.counters.clone());
            self.spawn("raft-snapshot", move || {
                let begun = metrics::now();
                let done = job.run();
                let duration = begun.elapsed();
                tracing::debug!(?duration, "snapshot written");
                counters.snapshot.note(duration);
                let _ = commands.send(Command::SnapshotDone(Box::new(done)));
            });
        }
        self.replica.note_indices();
        self.configure_watchdog();
        let status = self.replica.status();
        self.status.send_if_modified(|known| {
            let changed = *known != status;
            if status.leader.is_some() && known.leader != status.leader {
                metrics::count(&self.replica.counters.leader_changes);
            }
            self.leaderless_since = match (status.leader, self.leaderless_since) {
                (None, since) => since.or_else(|| Some(now())),
                (Some(leader), since) => {
                    if let Some(since) = since {
                        let duration = since.elapsed();
                        tracing::debug!(
                            raft.id = leader,
                            term = status.term,
                            ?duration,
                            "leader elected"
                        );
                    }
                    None
                }
            };
            *known = status;
            changed
        });
        output.answer();
    }

    pub(super) fn send(&mut self, messages: Vec<Message>) {
        let count = messages.len() as u64;
        self.replica
            .counters
            .sent
            .fetch_add(count, Ordering::Relaxed);
        for message in messages {
            self.delays.note_sent(&message, now());
            if message.r#type() == MessageType::Snap {
                self.send_snapshot(message);
            } else {
                self.transport.send(message);
            }
        }
    }

    /// Reads a snapshot's data on another thread, and sends it.
    fn send_snapshot(&mut self, mut message: Message) {
        let reader = self.replica.snapshot_reader();
        let (transport, commands) = (self.transport.clone(), self.commands.clone());
        self.spawn("raft-send-snapshot", move || {
            let member = message.to();
            let snapshot = message.snapshot.get_or_insert_default();
            let metadata = snapshot.metadata.clone().unwrap_or_default();
            match reader.read(metadata.index(), metadata.term()) {
                Ok(data) => {
                    snapshot.data = Some(data);
                    transport.send(message);
                }
                Err(error) => {
                    tracing::warn!(%error, "snapshot not sent");
                    let _ = commands.send(Command::SnapshotSent {
                        member,
                        sent: false,
                    });
                }
            }
        });
    }

    pub(super) fn spawn(&mut self, name: &str, work: impl FnOnce() + Send + 'static) {
        self.helpers.retain(|helper| !helper.is_finished());
        match std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(work)
        {
            Ok(helper) => self.helpers.push(helper),
            Err(error) => {
                tracing::error!(%error, part = name, "starting a thread for raft failed")
            }
        }
    }

    fn has_ended(&self) -> bool {
        match self.replica.status().health {
            Health::Running | Health::ReadOnly(_) | Health::Hanging => false,
            Health::Removed | Health::Failed(_) | Health::Stopped => true,
        }
    }
}

#[allow(clippy::disallowed_methods)] // Ticks are real time here; the replica only counts them.
pub(super) fn now() -> Instant {
    Instant::now()
}

#[allow(clippy::disallowed_methods)] // Nonces must differ between members and restarts.
pub(super) fn salt() -> [u8; 16] {
    let mut salt = [0; 16];
    rand::rng().fill_bytes(&mut salt);
    salt
}
