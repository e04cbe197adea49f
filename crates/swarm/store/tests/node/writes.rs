//! Tests of writes through raft.

use skep_objects::swarmkit::Task;
use skep_store::raft::Start;
use skep_store::{CommitError, MAX_ENTRY_BYTES, UpdateError};

use super::network::{Network, create, leads};

#[tokio::test]
async fn many_writers_share_syncs_and_commit_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let network = Network::default();
    let (store, node) = network.start(1, dir.path(), Start::Bootstrap { raft_id: 1 });
    leads(&node).await;
    create(&store, "counter").await.unwrap();
    let writers = (0..64).map(|_| {
        let store = store.clone();
        skep_async::spawn(async move {
            for _ in 0..10 {
                store
                    .update(|tx| tx.edit_task("counter", |task| task.slot += 1))
                    .await
                    .unwrap();
            }
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.await.unwrap();
    }
    assert_eq!(store.view().task("counter").unwrap().slot, 640);
    network.stop(&node).await;
}

#[tokio::test]
async fn a_change_too_large_is_refused_alone() {
    let dir = tempfile::tempdir().unwrap();
    let network = Network::default();
    let (store, node) = network.start(1, dir.path(), Start::Bootstrap { raft_id: 1 });
    leads(&node).await;
    let large = Task {
        id: "x".into(),
        service_id: "y".repeat(MAX_ENTRY_BYTES).into(),
        ..Task::default()
    };
    let refused = store.update(|tx| tx.create_task(large)).await;
    assert!(matches!(
        refused,
        Err(UpdateError::Commit(CommitError::TooLarge { .. }))
    ));
    create(&store, "a").await.unwrap();
    network.stop(&node).await;
}
