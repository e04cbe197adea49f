//! Answers the primary: gives lease grants, and receives changed blocks.

use std::io::{self, ErrorKind, Write as _};
use std::sync::Arc;

use skep_blocks::{
    Base, ImageReader, InPlaceWriter, Parcel, ReplicaError, ReplicaImage, Snapshot, hashes, scrub,
};
use skep_lease::messages::OVERWRITTEN_DIR;
use skep_rpc::BlockingLink;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::context::wall_clock;
use super::lease;
use super::volume::{AllVolumes, Volume};
use super::wire::{Answer, Call, IMAGE_TIMEOUT, STALL_TIMEOUT, out_of_turn};

const NOT_HERE: &str = "the node does not expect a replica from this node";

/// Answers one connection of `node`, until it ends or something is refused.
pub(super) fn serve(mut wire: BlockingLink, node: &str, all: &AllVolumes) {
    let stop = wire.stop.clone();
    let error = loop {
        let answer = answer(&mut wire, node, all);
        wire.stop = stop.clone();
        if let Err(error) = answer.and_then(|answer| wire.send(&answer)) {
            break error;
        }
        wire.timeout = IMAGE_TIMEOUT;
    };
    debug!(node.id = %node, %error, "replication connection closed");
    wire.timeout = STALL_TIMEOUT;
    let _ = wire.send(&Answer::Refused(error.to_string()));
}

fn answer(wire: &mut BlockingLink, node: &str, all: &AllVolumes) -> io::Result<Answer> {
    // Only the nodes that the managers assign to a volume may access it.
    let find = |id: &str| {
        let volume = all.lock().get(id).cloned();
        let is_member = |it: &Arc<Volume>| it.state.lock().record.assignment.replica_set.has(node);
        volume
            .filter(is_member)
            .ok_or_else(|| io::Error::other(NOT_HERE))
    };
    match wire.receive()? {
        Call::Grant {
            volume,
            epoch,
            is_fresh,
        } => {
            let volume = find(&volume)?;
            Ok(Answer::Grant(lease::grant(&volume, node, epoch, is_fresh)))
        }
        Call::Round { volume } => {
            let volume = find(&volume)?;
            wire.stop = admit(&volume, node)?;
            let files = volume.files.lock();
            // The reconciler may have had the files meanwhile.
            if wire.stop.is_cancelled() {
                return Err(io::Error::other(NOT_HERE));
            }
            let received = round(&volume, wire);
            drop(files);
            volume.notify.notify_all();
            Ok(Answer::Has(Some(received?)))
        }
        Call::Scrub { volume, offset } => {
            let volume = find(&volume)?;
            admit(&volume, node)?;
            let _files = volume.files.lock();
            let replica = ReplicaImage::at(&volume.place.dir());
            let mut image = ImageReader::open(&replica.image())?;
            let chunks = scrub::chunks(offset, image.size()?);
            Ok(Answer::Checksums(
                replica.snapshot(),
                scrub::checksums(&mut image, &chunks),
            ))
        }
        Call::Keep { volume, offsets } => {
            let volume = find(&volume)?;
            admit(&volume, node)?;
            let _files = volume.files.lock();
            if !volume.has_space(scrub::WINDOW) {
                return Err(io::Error::other(
                    "its disk has no space for the blocks that a scrub would overwrite",
                ));
            }
            let dir = volume.place.dir();
            let kept = dir.join(OVERWRITTEN_DIR).join(wall_clock().to_string());
            scrub::keep(&ReplicaImage::at(&dir).image(), &offsets, &kept)?;
            Ok(Answer::Ready)
        }
        _ => Err(out_of_turn()),
    }
}

/// Lets the primary begin a round, and ends one that it has given up.
fn admit(volume: &Volume, node: &str) -> io::Result<CancellationToken> {
    let mut state = volume.state.lock();
    let is_primary = state
        .lease_state
        .lease()
        .is_some_and(|lease| lease.primary == node);
    let round = state.round.as_mut().filter(|_| is_primary);
    let round = round.ok_or_else(|| io::Error::other(NOT_HERE))?;
    std::mem::replace(round, volume.stop.child_token()).cancel();
    Ok(round.clone())
}

fn round(volume: &Volume, wire: &mut BlockingLink) -> io::Result<Snapshot> {
    let replica = open(volume).map_err(|error| refuse(volume, error.to_string()))?;
    let known = replica.read_snapshot();
    let known = known.map_err(|error| refuse(volume, error.to_string()))?;
    wire.send(&Answer::Has(known))?;
    wire.timeout = IMAGE_TIMEOUT;
    let (mut own, mut in_place) = (None, None);
    let snapshot = loop {
        match wire.receive()? {
            Call::Compare => own = Some(hashes::of(&mut ImageReader::open(&replica.image())?)?),
            Call::Hashes => {
                let own = own.take().ok_or_else(out_of_turn)?;
                wire.send(&Answer::Hashes(own.len() as u64))?;
                wire.write_all(&own)?;
                wire.flush()?;
            }
            Call::Unchanged(snapshot)
                if replica
                    .snapshot()
                    .is_some_and(|it| it.epoch <= snapshot.epoch) =>
            {
                let confirmed = replica.confirm(snapshot);
                confirmed.map_err(|error| refuse(volume, error.to_string()))?;
                break snapshot;
            }
            Call::Batch if known.is_some() => {
                let writer = in_place
                    .take()
                    .map_or_else(|| InPlaceWriter::open(&replica), Ok);
                match writer.and_then(|it| in_place.insert(it).write(&mut *wire)) {
                    Ok(()) => wire.send(&Answer::Ready)?,
                    Err(ReplicaError::Receive(error)) => return Err(error),
                    Err(error) => return Err(refuse(volume, error.to_string())),
                }
            }
            Call::Parcel { parcel, bytes } => {
                break receive(volume, &replica, wire, &parcel, bytes)?;
            }
            _ => return Err(out_of_turn()),
        }
    };
    let group_snapshot = replica.group_snapshot().map_err(io::Error::other)?;
    let mut facts = volume.facts.lock();
    facts.group_snapshot = group_snapshot;
    (facts.snapshot_time, facts.refusal, facts.has_image) = (Some(snapshot.at), None, true);
    Ok(snapshot)
}

/// The replica, with all that was received written into it. The caller must hold the lock on the volume's files.
pub(super) fn open(volume: &Volume) -> Result<ReplicaImage, ReplicaError> {
    let at = |volume: &Volume| ReplicaImage::at(&volume.place.dir());
    let is_committed = |id| {
        // One sibling proves the commit. Only all of them together disprove it.
        let mut found = Ok(false);
        for sibling in volume.siblings() {
            match at(&sibling).group_snapshot() {
                Ok(has) if has == Some(id) => return Ok(true),
                Ok(_) => {}
                Err(error) => found = Err(error),
            }
        }
        found
    };
    let recovered = at(volume).recover(is_committed);
    let replica = recovered.and_then(|()| ReplicaImage::open(&volume.place.dir()));
    let snapshot = replica.as_ref().ok().and_then(ReplicaImage::snapshot);
    let group_snapshot = at(volume).group_snapshot().ok();
    let mut facts = volume.facts.lock();
    facts.snapshot_time = group_snapshot.and(snapshot).map(|snapshot| snapshot.at);
    facts.group_snapshot = group_snapshot.flatten();
    replica
}

fn receive(
    volume: &Volume,
    replica: &ReplicaImage,
    wire: &mut BlockingLink,
    parcel: &Parcel,
    bytes: u64,
) -> io::Result<Snapshot> {
    let is_whole = parcel.base == Base::Nothing;
    let needed = match (is_whole, volume.options().size) {
        (true, size) => size.map_or(bytes, |_| parcel.size),
        // Changes are stored beside the image before they are written into it.
        (false, Some(_)) => {
            let growth = parcel
                .size
                .saturating_sub(replica.image().metadata()?.len());
            bytes.saturating_add(growth)
        }
        (false, None) => bytes.saturating_mul(2),
    };
    let has_space = if is_whole {
        volume.has_space(needed)
    } else {
        volume.has_space_for_changes(needed)
    };
    if !has_space {
        return Err(refuse(
            volume,
            "its disk has no space for the replica: no space left on device".to_owned(),
        ));
    }
    wire.send(&Answer::Ready)?;
    let (commits, stop) = (&volume.context.group_commits, wire.stop.clone());
    let await_group = |group| commits.await_all(group, &stop, STALL_TIMEOUT);
    let received = replica.receive(parcel, wire, await_group);
    let snapshot = received.map_err(|error| match error {
        error @ ReplicaError::GroupIncomplete => io::Error::other(error),
        ReplicaError::Receive(error) if error.kind() != ErrorKind::StorageFull => error,
        error => {
            // The image may be half written.
            let _ = open(volume);
            refuse(volume, error.to_string())
        }
    })?;
    // Zeros were written as holes.
    if let Err(error) = volume.place.reserve(volume.options().size) {
        debug!(volume.name = %volume.name, %error, "reserving space for a replica failed");
    }
    Ok(snapshot)
}

/// Records a fault of this node, so that the managers look for another one.
fn refuse(volume: &Volume, why: String) -> io::Error {
    volume.facts.lock().refusal = Some(why.clone());
    io::Error::other(why)
}
