//! What the reports of nodes do to claims.

use skep_local_data::{Content, Phase, Progress, Report};
use skep_manager::local_data::{Claim, DataMove, Inventory, NodeVolume};
use skep_objects::swarmkit::Node;
use skep_store::Store;
use skep_store::records::{NamedRecord as _, Record as _};

use crate::{cleanup, reports};

async fn list(store: &Store, node: &str, volumes: &[&str]) {
    let inventory = Report::Inventory {
        addr: ([192, 0, 2, 1], 1).into(),
        volumes: volumes
            .iter()
            .map(|it| ((*it).into(), Content::default()))
            .collect(),
    };
    reports::store(store, node, inventory).await.unwrap();
}

async fn store_with_claim(began_empty: bool) -> Store {
    let store = Store::in_memory();
    let claim = Claim {
        source: "data".into(),
        node: "a".into(),
        hostname: "first".into(),
        began_empty,
        ..Claim::default()
    };
    let node = Node {
        id: "a".into(),
        ..Node::default()
    };
    store
        .update(|tx| tx.create_node(node).and(claim.put(tx)))
        .await
        .unwrap();
    list(&store, "a", &["data", "Data"]).await;
    store
}

fn left_on(store: &Store) -> Option<String> {
    let claim = Claim::on(&store.view(), "data").unwrap().pop()?;
    Some(claim.left_on.into_keys().collect())
}

#[tokio::test]
async fn a_volume_that_is_reported_after_an_empty_start_is_noted_until_its_removal() {
    for (began_empty, expected) in [(true, "b"), (false, "")] {
        let store = store_with_claim(began_empty).await;
        list(&store, "b", &["data"]).await;
        assert_eq!(left_on(&store).unwrap(), expected);
        let removal = Report::Volume {
            name: "data".into(),
            content: None,
        };
        reports::store(&store, "b", removal).await.unwrap();
        assert_eq!(left_on(&store).unwrap(), "");
    }
}

#[tokio::test]
async fn a_volume_that_may_be_the_slots_own_is_not_noted_as_left_behind() {
    let store = store_with_claim(true).await;
    list(&store, "first", &["data"]).await;
    store.update(|tx| tx.remove_node("a")).await.unwrap();
    list(&store, "b", &["data"]).await;
    assert_eq!(left_on(&store).unwrap(), "");
}

#[tokio::test]
async fn a_claim_ends_only_when_its_own_node_lacks_the_volume() {
    let store = store_with_claim(false).await;
    list(&store, "b", &[]).await;
    list(&store, "a", &["data"]).await;
    assert!(left_on(&store).is_some());
    list(&store, "a", &[]).await;
    assert_eq!(left_on(&store), None);
}

#[tokio::test]
async fn a_claim_outlives_the_inventory_of_a_removed_node() {
    let store = store_with_claim(false).await;
    store.update(|tx| tx.remove_node("a")).await.unwrap();
    store.update(cleanup::run).await.unwrap();
    let view = store.view();
    assert_eq!(
        (
            Inventory::all(&view).count(),
            NodeVolume::all(&view).count()
        ),
        (0, 0)
    );
    assert!(left_on(&store).is_some());
}

#[tokio::test]
async fn only_the_source_can_report_a_move_as_complete() {
    let store = Store::in_memory();
    let moving = DataMove {
        id: "m".into(),
        from: "a".into(),
        to: "b".into(),
        phase: Phase::Finishing,
        ..DataMove::default()
    };
    store.update(|tx| moving.put(tx)).await.unwrap();
    for (node, expected) in [("b", Progress::Preparing), ("a", Progress::Installed)] {
        let report = Report::Move {
            id: "m".into(),
            progress: Progress::Installed,
        };
        reports::store(&store, node, report).await.unwrap();
        assert_eq!(
            DataMove::by_id(&store.view(), "a", "m")
                .unwrap()
                .unwrap()
                .progress,
            expected
        );
    }
}
