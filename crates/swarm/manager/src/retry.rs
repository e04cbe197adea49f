//! Repeats writes of the leader's parts until they succeed.
//!
//! During a handover of leadership no write succeeds. If the handover fails, the leader continues to lead,
//! and a part that had given up would be missing until the next election. So a part ends only when it is
//! asked to or the store stops. A change that can never be written does not hold up the others.

use skep_rpc::Backoff;
use skep_store::{CommitError, Store, Tx, TxError, UpdateError};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// Waits until a failed write can be repeated. Returns false if the part should end.
pub async fn wait_for_retry(
    error: &CommitError,
    backoff: &mut Backoff,
    stop: &CancellationToken,
) -> bool {
    if *error == CommitError::Stopped {
        return false;
    }
    tokio::select! {
        () = stop.cancelled() => false,
        () = tokio::time::sleep(backoff.next_delay()) => true,
    }
}

/// The pauses between tries.
#[must_use]
pub fn backoff() -> Backoff {
    use std::time::Duration;
    Backoff::doubling(Duration::from_millis(200), Duration::from_secs(5))
}

/// Writes a change for each item, many in one log entry. A change that is refused or too large for
/// a log entry is left out. After an error some changes may have been written, so `write` must
/// tolerate being run again.
pub async fn write_each<T>(
    store: &Store,
    items: &[T],
    write: impl Fn(&mut Tx, &T) -> Result<(), TxError>,
) -> Result<(), CommitError> {
    let write = &write;
    // Indices instead of references keep lifetimes out of the closures, so that the future is
    // `Send`.
    let all = (0..items.len()).map(|at| move |tx: &mut Tx| write(tx, &items[at]));
    match store.batch(all).await {
        Ok(results) => {
            for error in results.into_iter().filter_map(Result::err) {
                warn!(%error, "change of a stored object refused");
            }
            Ok(())
        }
        Err(error @ CommitError::TooLarge { .. }) => {
            info!(%error, "changes do not fit in one log entry, writing them one by one");
            write_singly(store, items, write).await
        }
        Err(error) => Err(error),
    }
}

async fn write_singly<T>(
    store: &Store,
    items: &[T],
    write: impl Fn(&mut Tx, &T) -> Result<(), TxError>,
) -> Result<(), CommitError> {
    for item in items {
        match store.update(|tx| write(tx, item)).await {
            Ok(()) => {}
            Err(
                error @ (UpdateError::Refused(_)
                | UpdateError::Commit(CommitError::TooLarge { .. })),
            ) => warn!(%error, "change of a stored object skipped"),
            Err(UpdateError::Commit(error)) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::Node;

    use super::*;

    fn create(tx: &mut Tx, (id, bytes): &(&str, usize)) -> Result<(), TxError> {
        if tx.node(id).is_some() {
            return Ok(());
        }
        let mut node = Node {
            id: (*id).to_owned(),
            ..Node::default()
        };
        node.status.get_or_insert_default().message = "x".repeat(*bytes);
        tx.create_node(node).map(drop)
    }

    #[tokio::test]
    async fn what_is_too_large_holds_up_nothing_else() {
        let store = Store::in_memory();
        store.accept_up_to(2_000);
        let items = [("a", 1_000), ("b", 3_000), ("c", 1_500)];
        write_each(&store, &items, create).await.unwrap();
        let view = store.view();
        let ids: Vec<&str> = view.nodes().map(|node| node.id.as_str()).collect();
        assert_eq!(ids, ["a", "c"]);
    }

    #[tokio::test(start_paused = true)]
    async fn there_is_a_next_try_unless_all_is_over() {
        let (mut backoff, stop) = (backoff(), CancellationToken::new());
        assert!(wait_for_retry(&CommitError::Transferring, &mut backoff, &stop).await);
        assert!(!wait_for_retry(&CommitError::Stopped, &mut backoff, &stop).await);
        stop.cancel();
        assert!(!wait_for_retry(&CommitError::Transferring, &mut backoff, &stop).await);
    }
}
