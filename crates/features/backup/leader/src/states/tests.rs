use skep_objects::swarmkit::{
    Annotations, ContainerSpec, Mount, ServiceSpec, Task, TaskSpec, mount,
};
use skep_store::Store;

use super::*;

fn keep() -> Labels {
    [(BACKUP_KEEP_LABEL.to_owned(), "30".to_owned())].into()
}

/// A service that mounts `data`, with tasks on these nodes and in these slots.
async fn store_with(tasks: &[(&str, u64)]) -> Store {
    let mut mount = Mount {
        source: "data".to_owned(),
        ..Mount::default()
    };
    mount.set_type(mount::Type::Volume);
    mount.volume_options.get_or_insert_default().labels = keep();
    let container = ContainerSpec {
        mounts: vec![mount],
        ..ContainerSpec::default()
    };
    let task = TaskSpec::with_container(container);
    let spec = ServiceSpec {
        annotations: Some(Annotations::named("db")),
        task: Some(task.into()),
        ..ServiceSpec::default()
    };
    let store = Store::in_memory();
    let created = store.update(|tx| {
        tx.create_service(Service {
            id: "db".to_owned(),
            spec: Some(spec),
            ..Service::default()
        })?;
        tasks.iter().try_for_each(|&(node, slot)| {
            let task = Task {
                id: node.into(),
                node_id: node.into(),
                service_id: "db".into(),
                slot,
                ..Task::default()
            };
            tx.create_task(task).map(drop)
        })
    });
    created.await.unwrap();
    store
}

fn run_of(node: &str) -> Run {
    Run {
        repository: node.to_owned(),
        ..Run::default()
    }
}

async fn report(store: &Store, node: &str, is_new: bool) -> State {
    let report = Report {
        volume: "data".to_owned(),
        replicated: None,
        run: Some(run_of(node)),
        is_new,
    };
    store.update(|tx| exchange(tx, node, report)).await.unwrap()
}

#[tokio::test]
async fn the_last_run_follows_its_slot_and_only_a_new_one_replaces_it() {
    let store = store_with(&[("a", 1), ("b", 1), ("c", 2)]).await;
    assert_eq!(
        report(&store, "a", false).await.deployed,
        Deployed::Mounted(keep())
    );
    assert_eq!(report(&store, "b", false).await.run, Some(run_of("a")));
    assert_eq!(report(&store, "a", false).await.run, None);
    assert_eq!(report(&store, "c", false).await.run, None);
    report(&store, "b", true).await;
    assert_eq!(report(&store, "a", false).await.run, Some(run_of("b")));

    assert!(orphans(&store.view()).is_empty());
    store.update(|tx| tx.remove_service("db")).await.unwrap();
    assert_eq!(orphans(&store.view()).len(), 2);
    store.update(|tx| remove_of(tx, "db")).await.unwrap();
    assert_eq!(LastRun::all(&store.view()).count(), 0);
}

#[tokio::test]
async fn a_node_without_a_task_stores_nothing_and_gets_only_the_retention() {
    let store = store_with(&[("a", 1)]).await;
    let state = report(&store, "other", true).await;
    assert_eq!(state.deployed, Deployed::Unmounted(vec!["30".to_owned()]));
    assert_eq!(LastRun::all(&store.view()).count(), 0);
}

#[tokio::test]
async fn a_node_hears_which_backups_of_its_volume_releases_keep() {
    let store = store_with(&[("n1", 1)]).await;
    let backups =
        [("data", "a"), ("other", "b")].map(|(volume, id)| (volume.to_owned(), id.to_owned()));
    let kept = KeptBackups {
        backups: backups.into(),
    };
    let name = KeptBackups::record_name("release");
    store.update(|tx| kept.put_as(tx, &name)).await.unwrap();
    assert_eq!(report(&store, "n1", true).await.of_releases, ["a"]);
}
