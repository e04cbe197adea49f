//! Lets a follower read what its own client has just written.
//!
//! A follower learns of a commit later than the leader answers. The client's next request may be decided by that
//! follower's store, as a service's image is by the swarm's settings and by its registry logins.

use std::time::Duration;

use skep_store::{Store, StoreObject, View};

/// The write has succeeded in any case, so a follower that is cut off does not hold the answer back for longer.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns when the store has this version of the object, or a later one. On the leader that is at once.
pub(super) async fn await_applied<T: StoreObject>(store: &Store, written: &T) {
    let has_write = |view: &View| {
        let stored = view.get::<T>(written.id());
        stored.is_some_and(|stored| stored.version() >= written.version())
    };
    if has_write(&store.view()) {
        return;
    }
    let (_, mut watch) = store.watch();
    let applied =
        async { while !has_write(watch.view()) && watch.recv_commit().await.is_some() {} };
    drop(tokio::time::timeout(CATCH_UP_TIMEOUT, applied).await);
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use skep_objects::swarmkit::Config;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_with_the_write_or_at_its_deadline() {
        let (leader, follower) = (Store::in_memory(), Store::in_memory());
        let create = |tx: &mut skep_store::Tx| {
            tx.create_config(Config {
                id: "c".to_owned(),
                ..Config::default()
            })
        };
        let written = leader.update(create).await.unwrap();
        assert!(await_applied(&leader, &*written).now_or_never().is_some());

        let begun = tokio::time::Instant::now();
        await_applied(&follower, &*written).await;
        assert_eq!(begun.elapsed(), CATCH_UP_TIMEOUT);

        let mut waiting = Box::pin(await_applied(&follower, &*written));
        assert!((&mut waiting).now_or_never().is_none());
        follower.update(create).await.unwrap();
        assert!(waiting.now_or_never().is_some());
    }
}
