//! What the reports of nodes do to claims, and the problems that follow.

use skep_manager::local_data::{Claim, DataMove, Inventory, NodeVolume};
use skep_objects::problems::Level;
use skep_objects::swarmkit::{
    Annotations, ContainerSpec, Mount, Node, NodeDescription, Service, ServiceSpec, Task, TaskSpec,
    mount,
};
use skep_objects::volume_moves::{Content, Phase, Progress, Report};
use skep_store::Store;
use skep_store::records::{NamedRecord as _, Record as _};

use crate::{cleanup, problems, reports};

async fn list(store: &Store, node: &str, volumes: &[&str]) {
    let inventory = Report::Inventory {
        addr: ([192, 0, 2, 1], 1).into(),
        volumes: volumes
            .iter()
            .map(|it| ((*it).into(), Content::default()))
            .collect(),
        backup_secrets: None,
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
            backup_secret: None,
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

async fn join(store: &Store, id: &str, hostname: &str) {
    let description = NodeDescription {
        hostname: hostname.into(),
        ..NodeDescription::default()
    };
    let node = Node {
        id: id.into(),
        description: Some(description),
        ..Node::default()
    };
    store.update(|tx| tx.create_node(node)).await.unwrap();
}

/// Creates the service `db` with the volume `data`. Returns a task of it, and its claim on node `a`, which is not stored.
async fn database(store: &Store) -> (Task, Claim) {
    join(store, "a", "first").await;
    join(store, "b", "second").await;
    let mut container = ContainerSpec::with_image("db");
    container.mounts.push(Mount {
        r#type: mount::Type::Volume.into(),
        source: "data".into(),
        ..Mount::default()
    });
    let spec = ServiceSpec {
        annotations: Some(Annotations::named("db")),
        task: Some(TaskSpec::with_container(container).into()),
        ..ServiceSpec::default()
    };
    let task = Task {
        service_id: "s1".into(),
        slot: 1,
        spec: spec.task.clone(),
        ..Task::default()
    };
    let service = Service {
        id: "s1".into(),
        spec: Some(spec),
        ..Service::default()
    };
    store.update(|tx| tx.create_service(service)).await.unwrap();
    let claim = Claim {
        source: "data".into(),
        service: "db".into(),
        slot: 1,
        node: "a".into(),
        hostname: "first".into(),
        since: store
            .update(|tx| Ok::<_, skep_store::TxError>(tx.now().seconds))
            .await
            .unwrap(),
        ..Claim::default()
    };
    (task, claim)
}

fn levels(store: &Store) -> Vec<Level> {
    let found = problems::all(&store.view());
    found.iter().map(|problem| problem.level).collect()
}

#[tokio::test]
async fn data_on_a_removed_node_is_only_a_warning_for_the_service_that_had_it() {
    let store = Store::in_memory();
    let (task, mut claim) = database(&store).await;
    claim.left_on.insert("b".into(), "second".into());
    store.update(|tx| claim.put(tx)).await.unwrap();
    assert_eq!(levels(&store), [Level::Bad]);
    assert!(problems::of_task(&store.view(), &task).is_some());

    store.update(|tx| tx.remove_node("b")).await.unwrap();
    assert_eq!(levels(&store), [Level::Odd]);
    assert_eq!(problems::of_task(&store.view(), &task), None);

    // The claim is from an earlier service of this name.
    claim.since -= 3600;
    store.update(|tx| claim.put(tx)).await.unwrap();
    assert_eq!(levels(&store), []);

    join(&store, "c", "second").await;
    assert_eq!(levels(&store), []);
    list(&store, "c", &["data"]).await;
    assert_eq!(levels(&store), [Level::Bad]);
}

#[tokio::test]
async fn a_volume_that_is_created_away_from_the_data_is_a_warning_until_its_removal() {
    let store = Store::in_memory();
    let (_, claim) = database(&store).await;
    store.update(|tx| claim.put(tx)).await.unwrap();
    for (node, seconds_later, expected) in [
        ("a", Some(60), None),
        ("b", Some(-60), None),
        ("b", Some(60), Some(Level::Odd)),
        ("b", None, None),
    ] {
        list(&store, node, &[]).await;
        let content = seconds_later.map(|seconds| Content {
            modified: claim.since + seconds,
            ..Content::default()
        });
        let name = "data".into();
        let report = Report::Volume {
            name,
            content,
            backup_secret: None,
        };
        reports::store(&store, node, report).await.unwrap();
        assert_eq!(
            levels(&store),
            Vec::from_iter(expected),
            "{node} {seconds_later:?}"
        );
    }
}
