//! The threads that keep the replicas on other nodes up to date, one for each volume and node.
//!
//! A round covers all volumes of a consistency group that the node has. Whichever of their threads is due runs it.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_blocks::send::{Transfer, send};
use skep_blocks::stream::PieceWriter;
use skep_blocks::{Base, GroupSnapshot, Ranges, Snapshot};
use skep_rpc::Backoff;
use skep_runtime::image_disk::watchdog;
use tokio_util::sync::CancellationToken;

use super::context::wall_clock;
use super::link::{Confirmed, Link, OpenRound};
use super::scrubber::Scrubber;
use super::streaming;
use super::volume::Volume;
use super::wire::Call;

/// How soon a thread looks again for the sender of a sibling that is about to start.
const SIBLING_PAUSE: Duration = Duration::from_millis(100);

/// A volume's id, and the node with its replica.
type Key = (String, String);

/// The senders of this node.
#[derive(Clone, Default)]
pub(super) struct Senders(Arc<Mutex<BTreeMap<Key, Arc<Sender>>>>);

struct Sender {
    volume: Arc<Volume>,
    node: String,
    stop: CancellationToken,
    /// Locked for a round, in the order of the volumes' names. Backups freeze them in that order too.
    state: Mutex<(Link, Schedule)>,
}

struct Schedule {
    /// By the lease's clock.
    due: Duration,
    /// Since when the image had been unmounted at the last round.
    tried: Option<u64>,
    /// Replaces `due` after a successful round, while flushes wait for the replica.
    urgent: Option<Duration>,
    calling: Backoff,
    reading: Backoff,
}

impl Senders {
    /// Runs rounds until the link is stopped.
    pub fn start(&self, link: Link) -> Result<(), String> {
        let schedule = Schedule {
            due: Duration::ZERO,
            tried: None,
            urgent: None,
            calling: Backoff::polling(Duration::from_millis(20), Duration::from_secs(1)),
            reading: Backoff::polling(Duration::from_millis(200), Duration::from_secs(30)),
        };
        let sender = Arc::new(Sender {
            volume: Arc::clone(&link.volume),
            node: link.node.clone(),
            stop: link.stop.clone(),
            state: Mutex::new((link, schedule)),
        });
        let (all, context) = (self.clone(), Arc::clone(&sender.volume.context));
        context.spawn("volume sender", move || {
            let key = (sender.volume.id.clone(), sender.node.clone());
            all.0.lock().insert(key, Arc::clone(&sender));
            all.run(&sender);
            all.0.lock().retain(|_, it| !Arc::ptr_eq(it, &sender));
        })
    }

    fn run(&self, sender: &Arc<Sender>) {
        let (mut heard, mut scrubber) = (0, Scrubber::default());
        while !sender.stop.is_cancelled() {
            let pause = sender.until_due();
            match pause.is_zero().then(|| self.group_of(sender)) {
                Some(Some(group)) => {
                    run_round(&group);
                    // The rounds of a stream have no pause between them.
                    let link = &mut sender.state.lock().0;
                    if link.is_streaming() {
                        scrubber.step(link);
                    }
                }
                Some(None) => sender.volume.notify.wait(&mut heard, SIBLING_PAUSE),
                None => {
                    let scrub_pause = scrubber.step(&mut sender.state.lock().0);
                    sender
                        .volume
                        .notify
                        .wait(&mut heard, scrub_pause.min(sender.until_due()));
                }
            }
        }
    }

    /// The senders of a round, in the order of their locks. None while one is missing that the task's writes depend on.
    fn group_of(&self, sender: &Arc<Sender>) -> Option<Vec<Arc<Sender>>> {
        let is_mounted = sender.state.lock().0.follower.original.resting().is_none();
        let mut group = vec![Arc::clone(sender)];
        for sibling in sender.volume.siblings() {
            let key = (sibling.id.clone(), sender.node.clone());
            let found = self.0.lock().get(&key).cloned();
            let is_expected = || {
                let state = sibling.state.lock();
                let has_replica = state.record.assignment.replica_set.has(&sender.node);
                is_mounted && has_replica && state.lease_state.is_primary()
            };
            match found.filter(|it| !it.stop.is_cancelled()) {
                Some(found) => group.push(found),
                None if is_expected() => return None,
                None => {}
            }
        }
        group.sort_by(|one, other| one.volume.name.cmp(&other.volume.name));
        Some(group)
    }
}

impl Sender {
    fn until_due(&self) -> Duration {
        let (link, schedule) = &*self.state.lock();
        schedule.until_due(link)
    }
}

impl Schedule {
    fn until_due(&self, link: &Link) -> Duration {
        match link.follower.original.resting() {
            // The last changes go at once: a task waits for them.
            resting @ Some(_) if resting != self.tried => Duration::ZERO,
            _ if link.is_awaited() => self
                .urgent
                .unwrap_or(self.due)
                .saturating_sub(watchdog::now()),
            _ => self.due.saturating_sub(watchdog::now()),
        }
    }
}

/// Runs a round, records its outcome, and schedules the next one.
fn run_round(group: &[Arc<Sender>]) {
    let mut locks: Vec<_> = group.iter().map(|it| it.state.lock()).collect();
    // The thread of a sibling may have run it meanwhile.
    if !locks.iter().any(|it| it.1.until_due(&it.0).is_zero()) {
        return;
    }
    let mut links = Vec::new();
    for (link, schedule) in locks.iter_mut().map(|it| &mut **it) {
        (schedule.tried, link.has_read) = (link.follower.original.resting(), false);
        links.push(link);
    }
    let outcome = round(&mut links);
    // A stream needs all volumes of the group. Otherwise each round confirms the flushes before it.
    let is_streaming = outcome.is_ok() && links.iter().all(|link| link.is_streaming());
    let pause = if is_streaming {
        Duration::ZERO
    } else {
        SIBLING_PAUSE
    };
    let has_read = links.iter().any(|link| link.has_read);
    for (number, (link, schedule)) in locks.iter_mut().map(|it| &mut **it).enumerate() {
        let outcome = outcome.as_ref().map(|all| &all[number]);
        schedule.urgent = outcome.is_ok().then(|| watchdog::now() + pause);
        link.subscription.take_if(|_| !is_streaming);
        schedule.due = match outcome {
            Ok(confirmed) => {
                schedule.calling.reset();
                schedule.reading.reset();
                // Half of the time is for the next round, so that no replica exceeds the maximum lag.
                confirmed.whole + link.volume.options().every / 2
            }
            Err(_) if has_read => watchdog::now() + schedule.reading.next_delay(),
            Err(_) => watchdog::now() + schedule.calling.next_delay(),
        };
        if outcome.is_err() {
            (link.wire, link.group_snapshot) = (None, None);
        }
        if !outcome.is_err_and(streaming::is_interrupted) {
            link.tell(outcome);
        }
    }
}

fn round(links: &mut [&mut Link]) -> io::Result<Vec<Confirmed>> {
    let is_group = links.len() > 1 || !links[0].volume.siblings().is_empty();
    let mut rounds = Vec::new();
    for link in links.iter_mut() {
        let mut round = link.open()?;
        // A whole image cannot be staged. It goes first and alone, and does not count as a replica of the group yet.
        if is_group && round.base == Base::Nothing {
            send_changes(&mut [&mut **link], vec![round], None)?;
            link.subscription = None;
            round = link.open()?;
        }
        rounds.push(round);
    }
    let last = links[0]
        .group_snapshot
        .filter(|it| it.volumes == links.len());
    let is_consistent =
        !is_group || last.is_some() && links.iter().all(|link| link.group_snapshot == last);
    if is_consistent && links.iter().all(|link| link.is_streaming()) {
        return streaming::send(links, rounds);
    }
    links.iter_mut().for_each(|link| link.subscription = None);
    let (now, whole) = (wall_clock(), watchdog::now());
    let times = links.iter().map(|link| link.follower.original.resting());
    let times: Vec<u64> = times.map(|resting| resting.unwrap_or(now)).collect();
    let mut is_unchanged = is_consistent;
    for (link, round) in links.iter_mut().zip(&rounds) {
        is_unchanged = is_unchanged && link.is_unchanged(&round.base)?;
    }
    if !is_unchanged {
        let group = is_group.then(|| GroupSnapshot {
            id: RandomState::new().hash_one(now),
            volumes: links.len(),
        });
        let confirmed = send_changes(links, rounds, group)?;
        links
            .iter_mut()
            .flat_map(|it| &mut it.subscription)
            .try_for_each(|it| it.confirm())?;
        return Ok(confirmed);
    }
    let confirm = |((link, mut round), at): ((&mut &mut Link, OpenRound), u64)| {
        let epoch = round.epoch;
        link.expect(at);
        round.wire.send(&Call::Unchanged(Snapshot { epoch, at }))?;
        link.await_snapshot(round.wire, at)?;
        Ok(Confirmed {
            at,
            whole,
            bytes: 0,
            pause: Duration::ZERO,
        })
    };
    links
        .iter_mut()
        .zip(rounds)
        .zip(times)
        .map(confirm)
        .collect()
}

/// Sends what the replicas lack at one point in time, and waits until they have applied it.
fn send_changes(
    links: &mut [&mut Link],
    mut rounds: Vec<OpenRound>,
    group: Option<GroupSnapshot>,
) -> io::Result<Vec<Confirmed>> {
    for (link, round) in links.iter_mut().zip(&mut rounds) {
        link.announce(round, group)?;
    }
    let parts = links
        .iter_mut()
        .map(|link| (link.follower.round(), &mut link.missing));
    let (lives, missing): (Vec<_>, Vec<_>) = parts.unzip();
    let parts = lives.iter().zip(missing).zip(&mut rounds);
    let transfers = parts.map(|((live, missing), round)| Transfer {
        live,
        image: &mut round.image,
        missing,
        sink: PieceWriter::new(&mut round.wire),
        sent: Ranges::default(),
    });
    let mut transfers: Vec<_> = transfers.collect();
    let pause = send(&mut transfers)?;
    let (mut confirmed, mut sent, mut ended) = (Vec::new(), Vec::new(), Ok(()));
    for transfer in transfers {
        let (at, whole) = transfer.live.still.get().unwrap_or_default();
        confirmed.push(Confirmed {
            at,
            whole,
            bytes: transfer.sink.bytes,
            pause,
        });
        sent.push(transfer.sent);
        ended = ended.and_then(|()| transfer.sink.end(at).map(drop));
    }
    let subscriptions = Vec::from_iter(lives.into_iter().map(|it| it.subscription.into_inner()));
    for (link, subscription) in links.iter_mut().zip(subscriptions) {
        link.subscription = subscription;
    }
    let parts = links.iter_mut().zip(rounds).zip(&confirmed).zip(&sent);
    for (((link, round), confirmed), sent) in parts {
        link.expect(confirmed.at);
        ended = ended.and_then(|()| link.await_snapshot(round.wire, confirmed.at));
        link.group_snapshot = group;
        if ended.is_err() {
            link.missing.add_all(sent);
        }
    }
    ended.map(|()| confirmed)
}
