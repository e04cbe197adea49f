//! Sends each write of a synchronous volume to the replica for which flushes wait. That writes it in place.
//!
//! A replica that has a part of a batch is like a disk that has lost a part of its cache: no flush has covered those writes.

use std::io::{self, Write as _};
use std::time::Duration;

use skep_blocks::send::Live as _;
use skep_blocks::stream::PieceWriter;
use skep_blocks::{Ranges, Snapshot};
use skep_runtime::image_disk::watchdog;

use super::context::wall_clock;
use super::link::{Confirmed, Link, OpenRound};
use super::wire::{Answer, Call, Caller as _, out_of_turn};

/// How long the replica may take for one batch.
pub(super) const BATCH_TIMEOUT: Duration = Duration::from_secs(4);
/// The longest round. Between two rounds the replica stores its snapshot time, and is scrubbed.
const PERIOD: Duration = Duration::from_secs(2);

/// One round for the volumes of a consistency group, all of which have a subscription.
pub(super) fn send(links: &mut [&mut Link], rounds: Vec<OpenRound>) -> io::Result<Vec<Confirmed>> {
    let periods = links.iter().map(|it| it.volume.options().every / 4);
    let until = watchdog::now() + periods.fold(PERIOD, Duration::min);
    let checks = Vec::from_iter(
        links
            .iter()
            .flat_map(|it| &it.subscription)
            .map(|it| it.validity()),
    );
    // Once one volume flushes alone, the writes to the others may depend on what its replica lacks.
    let is_valid = &|| checks.iter().all(|it| it());
    std::thread::scope(|scope| {
        let threads = links.iter_mut().zip(rounds).map(|(link, round)| {
            std::thread::Builder::new()
                .name("volume stream".to_owned())
                .spawn_scoped(scope, move || send_one(link, round, until, is_valid))
        });
        let threads = Vec::from_iter(threads).into_iter();
        threads
            .map(|it| {
                it?.join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
            .collect()
    })
}

fn send_one(
    link: &mut Link,
    mut round: OpenRound,
    until: Duration,
    is_valid: &dyn Fn() -> bool,
) -> io::Result<Confirmed> {
    // The first batch has what is left of these.
    link.missing.add_all(&link.follower.round().take()?);
    let mut subscription = link.subscription.take().ok_or_else(out_of_turn)?;
    let (wire, mut bytes) = (&mut round.wire, 0);
    wire.timeout = BATCH_TIMEOUT;
    let (at, whole) = loop {
        let (at, now) = (wall_clock(), watchdog::now());
        let pieces = subscription.next_batch(until.saturating_sub(now));
        if !is_valid() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let pieces = pieces?;
        if !pieces.is_empty() {
            wire.send_buffered(&Call::Batch)?;
            wire.write_all(&pieces)?;
            PieceWriter::new(&mut *wire).end(at)?;
            if wire.answer()? != Answer::Ready {
                return Err(out_of_turn());
            }
            bytes += pieces.len() as u64;
        }
        subscription.confirm()?;
        if now >= until {
            break (at, now);
        }
    };
    link.expect(at);
    wire.send(&Call::Unchanged(Snapshot {
        epoch: round.epoch,
        at,
    }))?;
    link.await_snapshot(round.wire, at)?;
    (link.missing, link.subscription) = (Ranges::default(), Some(subscription));
    Ok(Confirmed {
        at,
        whole,
        bytes,
        pause: Duration::ZERO,
    })
}

/// Whether the round has ended because flushes no longer wait for the replica, which is no fault of that.
pub(super) fn is_interrupted(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::Interrupted
}
