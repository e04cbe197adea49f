//! Tests of single steps. `tests/loops/volumes` has whole swarms.

use std::collections::BTreeSet;

use skep_objects::swarmkit::volume_access_mode::{Scope, Sharing};
use skep_objects::swarmkit::volume_publish_status::State;
use skep_objects::swarmkit::{
    Volume, VolumeAccessMode, VolumeInfo, VolumePublishStatus, VolumeSpec,
};
use skep_objects::volume_notes::{self, Note};

use super::calls::{Answer, VolumeCall, begin, due, record, record_failure};
use super::publishing::{DETACHED, LOST, NodePresence, next_status};

fn volume(scope: Scope, entries: &[(&str, State, &str)]) -> Volume {
    let access = VolumeAccessMode {
        scope: scope.into(),
        sharing: Sharing::All.into(),
        access_type: None,
    };
    let entry = |(node, state, message): &(&str, State, &str)| VolumePublishStatus {
        node_id: (*node).to_owned(),
        state: (*state).into(),
        message: (*message).to_owned(),
        ..Default::default()
    };
    Volume {
        spec: Some(VolumeSpec {
            access_mode: Some(access),
            ..Default::default()
        }),
        volume_info: Some(VolumeInfo::default()),
        publish_status: entries.iter().map(entry).collect(),
        ..Default::default()
    }
}

/// The entries that follow, where `n1` is as given and all other nodes are here.
#[track_caller]
fn check(
    before: &[(&str, State, &str)],
    users: &[&str],
    n1: NodePresence,
    after: &[(&str, State, &str)],
) {
    let users: BTreeSet<&str> = users.iter().copied().collect();
    let presence = |node: &str| match node {
        "n1" => n1,
        _ => NodePresence::Here,
    };
    let volume = volume(Scope::SingleNode, before);
    let next = next_status(&volume, &users, presence);
    let next: Vec<_> = next
        .iter()
        .map(|entry| {
            (
                entry.node_id.as_str(),
                entry.state(),
                entry.message.as_str(),
            )
        })
        .collect();
    assert_eq!(next, after);
}

#[test]
fn a_volume_follows_its_tasks() {
    use NodePresence::{Away, Gone, Here, Lost};
    use State::{PendingNodeUnpublish, PendingPublish, PendingUnpublish, Published};
    check(&[], &["n1"], Here, &[("n1", PendingPublish, "")]);
    let there = [("n1", Published, "")];
    check(&there, &["n1"], Here, &there);
    check(&there, &[], Here, &[("n1", PendingNodeUnpublish, "")]);
    // It is for one node: the next one waits until the first has nothing of it.
    check(&there, &["n2"], Here, &[("n1", PendingNodeUnpublish, "")]);
    check(
        &[("n1", PendingPublish, "")],
        &[],
        Here,
        &[("n1", PendingUnpublish, "")],
    );
    // A node that is down may come back, and unmount.
    check(&there, &["n1", "n2"], Away, &there);
    check(&there, &["n1"], Lost, &[("n1", PendingUnpublish, LOST)]);
    let detached = ("n1", PendingNodeUnpublish, DETACHED);
    check(
        &[detached],
        &["n1", "n2"],
        Lost,
        &[detached, ("n2", PendingPublish, "")],
    );
    check(&[detached], &["n1"], Here, &[detached]);
    check(&[detached], &[], Gone, &[]);
    check(&there, &["n1"], Gone, &[("n1", PendingUnpublish, "")]);
}

#[test]
fn what_is_to_be_deleted_is_detached_first() {
    let mut volume = volume(
        Scope::MultiNode,
        &[
            ("n1", State::PendingPublish, ""),
            ("n2", State::PendingUnpublish, ""),
        ],
    );
    let (attach, detach) = (
        VolumeCall::Attach("n1".to_owned()),
        VolumeCall::Detach("n2".to_owned()),
    );
    assert_eq!(due(&volume), [detach.clone(), attach]);
    volume.pending_delete = true;
    assert_eq!(due(&volume), [detach]);
    volume.publish_status.clear();
    assert_eq!(due(&volume), [VolumeCall::Delete]);
    volume.volume_info = None;
    assert_eq!(due(&volume), [VolumeCall::Create]);
}

const SNAPSHOT_LABEL: &str = "skep.snapshot.monday";

async fn store_with_snapshot_label() -> skep_store::Store {
    let store = skep_store::Store::in_memory();
    let mut volume = volume(Scope::MultiNode, &[]);
    volume.id = "v".to_owned();
    let annotations = volume.spec.get_or_insert_default();
    let annotations = annotations.annotations.get_or_insert_default();
    let label = SNAPSHOT_LABEL.to_owned();
    annotations.labels.insert(label, String::new());
    store.update(|tx| tx.create_volume(volume)).await.unwrap();
    store
}

async fn remove_snapshot_label(store: &skep_store::Store) {
    let unlabel = |tx: &mut skep_store::Tx| {
        tx.edit_volume("v", |volume| {
            let spec = volume.spec.get_or_insert_default();
            let annotations = spec.annotations.get_or_insert_default();
            annotations.labels.remove(SNAPSHOT_LABEL);
        })
    };
    store.update(unlabel).await.unwrap();
}

#[tokio::test]
async fn a_snapshot_is_taken_for_each_label_and_goes_with_it() {
    let store = store_with_snapshot_label().await;
    let calls = || due(store.view().volume("v").unwrap());
    let name = "monday".to_owned();
    assert_eq!(calls(), [VolumeCall::Snapshot(name.clone())]);
    let answer = Answer::Snapshot {
        name: name.clone(),
        id: "snap-1".to_owned(),
    };
    store.update(|tx| record(tx, "v", answer)).await.unwrap();
    assert_eq!(calls(), []);
    remove_snapshot_label(&store).await;
    assert_eq!(calls(), [VolumeCall::DeleteSnapshot(name.clone())]);
    let answer = Answer::DeletedSnapshot { name };
    store.update(|tx| record(tx, "v", answer)).await.unwrap();
    assert_eq!(calls(), []);
}

#[tokio::test]
async fn a_snapshot_without_an_answer_is_deleted_all_the_same() {
    let store = store_with_snapshot_label().await;
    let calls = || due(store.view().volume("v").unwrap());
    let take = VolumeCall::Snapshot("monday".to_owned());
    let is_wanted = store.update(|tx| begin(tx, "v", &take, None)).await;
    assert!(is_wanted.unwrap());
    assert_eq!(calls(), [take]);
    remove_snapshot_label(&store).await;
    let delete = VolumeCall::DeleteSnapshot("monday".to_owned());
    assert_eq!(calls(), std::slice::from_ref(&delete));
    // The driver says that there is none.
    let failed = |tx: &mut skep_store::Tx| record_failure(tx, "v", &delete, "no such disk", true);
    store.update(failed).await.unwrap();
    assert_eq!(calls(), []);
}

#[tokio::test]
async fn what_a_driver_calls_a_node_is_kept_while_the_node_has_no_driver() {
    let store = skep_store::Store::in_memory();
    let mut volume = volume(Scope::SingleNode, &[("n1", State::PendingPublish, "")]);
    volume.id = "v".to_owned();
    store.update(|tx| tx.create_volume(volume)).await.unwrap();
    let attach = VolumeCall::Attach("n1".to_owned());
    for name in [Some("machine 1"), None] {
        let begun = store.update(|tx| begin(tx, "v", &attach, name)).await;
        assert!(begun.unwrap());
    }
    let view = store.view();
    let noted = volume_notes::read(view.volume("v").unwrap(), Note::NodeName("n1"));
    assert_eq!(noted, Some("machine 1"));
}
