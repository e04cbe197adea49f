//! Makes an earlier backup the newest again, after a volume has returned to it.

use std::sync::Arc;

use crate::error::Result;
use crate::format::timestamp::Timestamp;
use crate::progress::Progress;
use crate::repository::{Choice, Lock, LockKind, Repository, Snapshot};
use crate::store::FileKind;

/// Writes a snapshot of now with the content of the one with this id. `local_id` is this host's id for the volume.
pub(crate) fn repeat(
    repository: &Arc<Repository>,
    id: &str,
    local_id: &str,
    host: &str,
    progress: &Progress,
) -> Result<Snapshot> {
    // First the lock: the blobs of the original stay while it is held.
    let lock = Lock::take(repository, LockKind::Shared, progress)?;
    let choice = Choice {
        moment: id.to_owned(),
        ..Choice::default()
    };
    let all = Snapshot::readable(repository)?.files;
    let original = choice.find(&all, host)?;
    let mut snapshot = Snapshot {
        time: Timestamp::now(),
        parent: Some(original.id),
        hostname: host.to_owned(),
        tags: original.tags_for_repetition(local_id),
        ..original.clone()
    };
    if let Some(summary) = &mut snapshot.summary {
        (summary.data_added, summary.data_added_packed) = (0, 0);
    }
    lock.verify()?;
    snapshot.id = repository.write_json(FileKind::Snapshot, &snapshot)?;
    Ok(snapshot)
}
