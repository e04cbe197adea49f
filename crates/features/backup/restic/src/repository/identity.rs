//! Follows a local volume through moves and restores, by the identity in its snapshots.
//!
//! Each *place* of a volume, a host and the id that the host has given it, makes backups for a time. Places that follow
//! each other are one history. Places that overlap are two volumes, because a backup was restored beside its original.

use super::Snapshot;

/// What the backups of one name say about a volume.
#[derive(Debug)]
pub(super) enum Lineage<'a> {
    /// Its backups, the oldest first.
    One(Vec<&'a Snapshot>),
    /// Two copies of it have been backed up side by side.
    Forked,
    /// Identities do not decide, as after a conversion to a replicated volume.
    Unknown,
}

/// The volume that is to be restored, as far as the caller knows it. Either part may be empty.
#[derive(Debug, Clone, Copy)]
pub(super) struct Known<'a> {
    pub identity: &'a str,
    /// This host, and its id for the volume.
    pub place: (&'a str, &'a str),
}

fn place_of(snapshot: &Snapshot) -> (&str, &str) {
    (&snapshot.hostname, snapshot.local_id().unwrap_or_default())
}

/// `all` are the snapshots of the volume's name, the oldest first.
pub(super) fn lineage<'a>(all: &[&'a Snapshot], known: Known<'_>) -> Lineage<'a> {
    let has_known = all.iter().any(|it| it.identity() == Some(known.identity));
    let identity = if has_known {
        Some(known.identity)
    } else {
        all.iter().rev().find_map(|it| it.identity())
    };
    let is_own = |snapshot: &&Snapshot| identity.is_some() && snapshot.identity() == identity;
    let (mut own, others): (Vec<&Snapshot>, Vec<&Snapshot>) = all.iter().copied().partition(is_own);
    let (Some(first), Some(last)) = (own.first().copied(), own.last().copied()) else {
        return Lineage::Unknown;
    };
    let may_be_meant = |other: &&Snapshot| match other.identity() {
        Some(_) => !has_known,
        // It has no identity, so only its time and host can tell that it is an earlier state of this volume.
        None => other.time > first.time || !has_known && other.hostname != first.hostname,
    };
    if others
        .iter()
        .any(|it| it.is_made_by_skep() && may_be_meant(it))
    {
        return Lineage::Unknown;
    }

    let is_here = own.iter().any(|it| place_of(it) == known.place);
    let place = if is_here { known.place } else { place_of(last) };
    let arrival = own.iter().find(|it| place_of(it) == place);
    let arrival = arrival.map_or(last.time, |it| it.time);
    let is_beside = |it: &Snapshot| place_of(it) != place && it.time > arrival;
    if !is_here && own.iter().any(|it| is_beside(it)) {
        return Lineage::Forked;
    }
    own.retain(|it| !is_beside(it));
    Lineage::One(own)
}

/// The last backup of a volume that had the name on the same host before the one with the backups `own`.
pub(super) fn predecessor<'a>(all: &[&'a Snapshot], own: &[&Snapshot]) -> Option<&'a Snapshot> {
    let first = own.first()?;
    let is_earlier = |it: &&Snapshot| {
        let is_other = it.identity().is_some() && it.identity() != first.identity();
        is_other && it.hostname == first.hostname && it.time < first.time
    };
    all.iter().copied().rfind(is_earlier)
}
