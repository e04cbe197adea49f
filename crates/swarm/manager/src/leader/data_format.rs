//! Raises the store's data format when the last manager's upgrade is final.

use skep_objects::data_format::NEWEST;
use skep_store::records::formats::DataFormat;
use skep_store::{Object, Store, UpdateError};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::retry;

/// Runs until the store has this program's newest format.
pub(super) async fn run(store: Store, stop: CancellationToken) {
    let mut backoff = retry::backoff();
    loop {
        let (view, mut watch) = store.watch();
        if DataFormat::of(&view) >= NEWEST {
            return;
        }
        if DataFormat::due(&view).is_none() {
            drop(view);
            // Only a change of a node can make another format due.
            loop {
                let Some(Some(event)) = stop.run_until_cancelled(watch.recv()).await else {
                    return;
                };
                if matches!(event.object(), Some(Object::Node(_))) {
                    break;
                }
            }
            continue;
        }
        match store.update(DataFormat::raise).await {
            Ok(()) => {
                let version = DataFormat::of(&store.view());
                info!(version, "data format of the swarm raised");
            }
            Err(UpdateError::Commit(error)) => {
                if !retry::wait_for_retry(&error, &mut backoff, &stop).await {
                    return;
                }
            }
            Err(UpdateError::Refused(error)) => {
                error!(%error, "raising the data format of the swarm failed");
                return;
            }
        }
    }
}
