//! Drives a volume's lease on this node, by the clock and over the network: `skep_lease` decides.
//!
//! The order is that of the simulation: the record goes to the disk, the watchdog gets the deadline, and then messages
//! are sent.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use skep_lease::{Message, RENEW_INTERVAL, Request, STANDBY_TIMEOUT};
use skep_rpc::BlockingLink;
use skep_runtime::image_disk::watchdog;
use tracing::{debug, error};

use super::disk_probe::{self, PROBE_PERIOD};
use super::group::Group;
use super::volume::{State, Volume};
use super::wire::{self, Answer, Call, Caller as _};
use super::{clearing, flushing};

const TICK: Duration = Duration::from_millis(100);
/// A grant that takes longer is worth next to nothing.
const ASK_TIMEOUT: Duration = Duration::from_secs(4);
/// A standby that has not heard the primary since its own start waits this long: after a power cut of all nodes, the
/// primary has more than its replica.
const START_TIMEOUT: Duration = Duration::from_secs(30);

struct Ask {
    to: String,
    epoch: u64,
    asked: Duration,
    is_fresh: bool,
}

struct LeaseLoop<'a> {
    volume: &'a Arc<Volume>,
    asks: mpsc::Sender<Ask>,
    begun: Duration,
    /// Whether there was a watchdog, and this node could write, at the last check.
    seen: (bool, bool),
    resigned: Option<Duration>,
    problem: Option<String>,
}

/// Runs until the volume is stopped.
pub(super) fn run(volume: &Arc<Volume>) {
    let (asks, asked) = mpsc::channel();
    let (asker, prober) = (Arc::clone(volume), Arc::clone(volume));
    let context = &volume.context;
    let started = context.spawn("volume renewer", move || ask_all(&asker, &asked));
    if let Err(error) = started.and(context.spawn("volume probe", move || probe_disk(&prober))) {
        error!(volume.name = %volume.name, %error, "volume replication failed on this node");
    }
    let mut lease = LeaseLoop {
        volume,
        asks,
        begun: watchdog::now(),
        seen: (false, false),
        resigned: None,
        problem: None,
    };
    let mut heard = 0;
    while !volume.stop.is_cancelled() {
        lease.tick();
        volume.notify.wait(&mut heard, TICK);
    }
}

impl LeaseLoop<'_> {
    fn tick(&mut self) {
        let volume = self.volume;
        let (replicas, group) = (volume.replicas(), Group::of(volume));
        report_disk_failure(volume);
        let has_image = group.has_images();
        let has_replica = group.has_consistent_replicas();
        // A daemon that stops leaves its task running: there must be no failover then.
        let is_used = volume.is_ending() && !volume.place.users().is_empty();
        let (candidate, mode) = (
            group.best_standby().filter(|_| !is_used),
            flushing::mode(volume),
        );
        let mut state = volume.state.lock();
        let State {
            flushes,
            lease_state,
            ..
        } = &mut *state;
        let is_new = flushes.candidate != candidate;
        (flushes.candidate, flushes.mode) = (candidate, mode);
        let replica = flushes.standby(lease_state);
        let now = watchdog::now();
        let standby = state
            .lease_state
            .lease()
            .and_then(|lease| lease.standby.clone());
        let has_waited = state.heard.is_some() || now >= self.begun + START_TIMEOUT;
        let can_fail_over =
            has_replica && has_waited && !state.record.is_behind && !volume.is_ending();
        // A primary without an image does not renew its lease, so that the volume fails over.
        let mut messages = match state.lease_state.is_primary() && !has_image {
            true => Vec::new(),
            false => state
                .lease_state
                .tick(replica.as_deref(), can_fail_over, now),
        };
        let resigns = volume.is_ending()
            && standby.as_ref() == Some(&volume.context.node)
            && state
                .heard
                .is_some_and(|heard| now < heard + STANDBY_TIMEOUT);
        if resigns
            && self
                .resigned
                .is_none_or(|last| now >= last + RENEW_INTERVAL)
        {
            self.resigned = Some(now);
            messages.push(Message::Change(Request::ClearStandby));
        }
        let problem = volume.save(&mut state).err();
        state.update_watchdog();
        let seen = (state.watchdog.is_some(), state.may_write());
        drop(state);
        if std::mem::replace(&mut self.seen, seen) != seen || is_new {
            volume.notify.notify_all();
        }
        if let Some(standby) =
            standby.filter(|_| seen.1 && messages.contains(&Message::Change(Request::ClearStandby)))
        {
            clearing::start(volume, standby);
        }
        let is_saved = problem.is_none();
        self.send(messages, now, is_saved, |node| {
            replicas.get(node).is_some_and(|it| it.is_fresh)
        });
        if let Some(error) = problem.as_ref().filter(|_| problem != self.problem)
            && !volume.stop.is_cancelled()
        {
            error!(volume.name = %volume.name, %error, "volume replication failed on this node");
        }
        self.problem = problem;
    }

    fn send(
        &self,
        messages: Vec<Message>,
        now: Duration,
        is_saved: bool,
        is_fresh: impl Fn(&str) -> bool,
    ) {
        for message in messages {
            match message {
                Message::Ask { to, epoch } => drop(self.asks.send(Ask {
                    is_fresh: is_fresh(&to),
                    to,
                    epoch,
                    asked: now,
                })),
                // State that grants another node a right must be on disk first.
                Message::Change(request) if is_saved || request == Request::ClearStandby => {
                    self.volume.request(request);
                }
                Message::Change(_) => {}
            }
        }
    }
}

/// Probes the disk while this node writes to the volume, and until a disk that has failed works again.
fn probe_disk(volume: &Volume) {
    let (mut heard, mut due) = (0, Duration::ZERO);
    while !volume.stop.is_cancelled() {
        let now = watchdog::now();
        if now < due {
            volume.notify.wait(&mut heard, due - now);
            continue;
        }
        let is_doubted = volume.facts.lock().disk.doubted_since.is_some();
        // The lock is held during a write of the state file, which may be the first to hang.
        let state = volume.state.try_lock_for(TICK);
        if state.is_none_or(|it| it.lease_state.is_primary()) || is_doubted {
            volume.probe_disk();
        }
        // The first probe after a failure must begin while the replicas are within the maximum lag.
        due = watchdog::now() + PROBE_PERIOD.min(volume.options().every / 8);
    }
    // The probe of another volume creates it again.
    let _ = std::fs::remove_file(volume.context.records.join(disk_probe::FILE));
}

/// Tells the managers of a lost disk. The reconciler, which writes the reports, may be waiting for that disk.
pub(super) fn report_disk_failure(volume: &Volume) {
    let Some(failure) = volume.disk_failure() else {
        return;
    };
    let mut report = volume.report.lock();
    if let Some(report) = report.as_mut().filter(|it| it.has_image) {
        error!(volume.name = %volume.name, error = %failure, "volume replication failed on this node");
        (report.has_image, report.problem) = (false, Some(failure));
        volume.context.news.notify_one();
    }
}

/// Requests grants, over a connection that no transfer of blocks holds up.
fn ask_all(volume: &Volume, asks: &mpsc::Receiver<Ask>) {
    let mut known: Option<(String, BlockingLink)> = None;
    while let Ok(ask) = asks.recv() {
        let ask = asks.try_iter().last().unwrap_or(ask);
        let wire = known.take().filter(|(node, _)| *node == ask.to);
        let asked = || {
            let mut wire = match wire {
                Some((_, wire)) => wire,
                None => wire::connect(volume, &ask.to, volume.stop.clone())?,
            };
            wire.timeout = ASK_TIMEOUT;
            let answer = wire.call(&Call::Grant {
                volume: volume.id.clone(),
                epoch: ask.epoch,
                is_fresh: ask.is_fresh,
            })?;
            std::io::Result::Ok((wire, answer))
        };
        match asked() {
            Ok((wire, answer)) => {
                if answer == Answer::Grant(true) {
                    let mut state = volume.state.lock();
                    state.lease_state.granted(&ask.to, ask.epoch, ask.asked);
                    state.update_watchdog();
                }
                known = Some((ask.to, wire));
            }
            Err(error) => {
                debug!(volume.name = %volume.name, node.id = %ask.to, %error, "lease renewal failed");
            }
        }
    }
}

/// Another node asks for a grant. Returns whether it is given.
pub(super) fn grant(volume: &Volume, primary: &str, epoch: u64, is_fresh: bool) -> bool {
    let mut state = volume.state.lock();
    let now = watchdog::now();
    let is_standby = state.record.assignment.replica_set.standby() == Some(&volume.context.node);
    // A daemon that is shutting down does not become a new standby.
    let is_willing = is_standby || !volume.is_ending();
    if !is_willing || !state.lease_state.grant(primary, epoch, now) {
        return false;
    }
    state.heard = Some(now);
    state.record.is_behind = !is_fresh;
    volume.save(&mut state).is_ok()
}
