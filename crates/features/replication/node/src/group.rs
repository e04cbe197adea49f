//! What the lease of a volume depends on in the other volumes of its consistency group.

use std::sync::Arc;

use super::volume::Volume;

/// A volume and those of its siblings that have the same primary, in the order of their ids.
pub(super) struct Group(Vec<Arc<Volume>>);

impl Group {
    /// The caller must not hold the lock of a volume's state.
    pub fn of(volume: &Arc<Volume>) -> Self {
        let primary = |volume: &Volume| {
            let state = volume.state.lock();
            let is_made = state.record.assignment.replica_set.is_made;
            let lease = state.lease_state.lease().filter(|_| is_made);
            lease.map(|lease| lease.primary.clone())
        };
        let (own, mut all) = (primary(volume), volume.siblings());
        all.retain(|it| own.is_some() && primary(it) == own);
        all.push(Arc::clone(volume));
        all.sort_by(|one, other| one.id.cmp(&other.id));
        Self(all)
    }

    /// On the primary: whether it has the data of all volumes.
    pub fn has_images(&self) -> bool {
        let has_image = |it: &Arc<Volume>| it.disk_failure().is_none() && it.facts.lock().has_image;
        self.0.iter().all(has_image)
    }

    /// On another node: whether its replicas are complete, and from one point in time.
    pub fn has_consistent_replicas(&self) -> bool {
        let snapshot = |volume: &Arc<Volume>| {
            let facts = volume.facts.lock();
            facts.snapshot_time.map(|_| facts.group_snapshot)
        };
        let snapshots: Vec<_> = self.0.iter().map(snapshot).collect();
        snapshots
            .iter()
            .all(|it| it.is_some() && *it == snapshots[0])
    }

    /// On the primary: a node whose replicas are all within the maximum lag. Every volume of the group gets the same
    /// answer.
    pub fn best_standby(&self) -> Option<String> {
        let first = self.0.first()?;
        let state = first.state.lock();
        let standby = state.lease_state.lease().and_then(|it| it.standby.clone());
        drop(state);
        let replicas: Vec<_> = self.0.iter().map(|it| it.replicas()).collect();
        let is_standby = |node: &String| standby.as_ref() == Some(node);
        let is_fresh = |node: &&String| {
            let mut all = replicas.iter().map(|replicas| replicas.get(*node));
            all.all(|it| {
                it.is_some_and(|it| {
                    it.is_fresh && !it.is_relayed && (is_standby(node) || it.failure.is_none())
                })
            })
        };
        let fresh = replicas[0].keys().filter(is_fresh);
        fresh.min_by_key(|node| !is_standby(node)).cloned()
    }
}
