//! Tells the mirror of a synchronous volume for which replica its flushes wait.

use std::sync::Arc;

use skep_lease::{Flushing, LeaseState, SyncMode};
use skep_mirror::Mirror;
use skep_runtime::image_disk::mirror_process;

use super::volume::Volume;

/// A part of the volume's state, so that it changes together with the lease.
#[derive(Default)]
pub(super) struct FlushControl {
    /// Set while tasks may use the mount.
    pub mirror: Option<Arc<Mirror>>,
    pub mode: SyncMode,
    /// A replica within the maximum lag. It has to confirm a flush before it becomes the standby.
    pub candidate: Option<String>,
}

impl FlushControl {
    /// Returns the node that has every acknowledged write. Fails if the mirror does not answer.
    pub fn update(&self, lease: &LeaseState) -> std::io::Result<Option<String>> {
        let flushing = lease.flushing(self.candidate.as_deref(), self.mode == SyncMode::Strict);
        self.mirror.as_ref().map_or(Ok(None), |it| it.set(flushing))
    }

    /// The candidate, if it may stay or become the standby.
    pub fn standby(&self, lease: &LeaseState) -> Option<String> {
        let is_async = self.mode == SyncMode::Off && self.mirror.is_none();
        let is_kept = |node: &String| lease.flushing(None, false) == Flushing::With(node.clone());
        self.candidate.clone().filter(|it| {
            is_async || is_kept(it) || self.update(lease).ok().flatten().as_ref() == Some(it)
        })
    }
}

/// The strictest mode of a task's volumes applies to all, also while they are switched one by one. The caller must not hold
/// the state's lock.
pub(super) fn mode(volume: &Volume) -> SyncMode {
    let siblings = volume.siblings();
    siblings
        .iter()
        .map(|it| it.options().sync)
        .fold(volume.options().sync, SyncMode::max)
}

/// Keeps an unmount from waiting for a replica. Its flushes acknowledge nothing to a task.
pub(super) fn release(volume: &Volume) {
    let known = volume.state.lock().flushes.mirror.take();
    if let Some(mirror) = known.or_else(|| Mirror::find(&volume.mirror_socket()).ok())
        && (!volume.place.users().is_empty() || mirror.set(Flushing::Alone).is_err())
    {
        // The caller stops it again after the unmount, and reports an error.
        let _ = mirror_process::stop(&volume.place.image());
    }
}
