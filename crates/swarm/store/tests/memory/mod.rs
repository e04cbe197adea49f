//! Tests of the store without raft: tables, transactions and watches.

mod lookups;
mod watches;

use std::sync::Arc;

use self::lookups::node_of;
use skep_objects::ErrorKind;
use skep_objects::swarmkit::{
    Annotations, Extension, Network, NetworkSpec, Node, Resource, Service, ServiceSpec, Task,
    TaskState,
};
use skep_store::{
    BATCH_BYTES, CommitError, MAX_ENTRY_BYTES, ManualClock, Store, Tx, TxError, UpdateError,
};

fn named(name: &str) -> Option<Annotations> {
    Some(Annotations::named(name))
}

fn service(id: &str, name: &str) -> Service {
    let spec = ServiceSpec {
        annotations: named(name),
        ..ServiceSpec::default()
    };
    Service {
        id: id.into(),
        spec: Some(spec),
        ..Service::default()
    }
}

fn network(id: &str, name: &str) -> Network {
    let spec = NetworkSpec {
        annotations: named(name),
        ..NetworkSpec::default()
    };
    Network {
        id: id.into(),
        spec: Some(spec),
        ..Network::default()
    }
}

fn task(id: &str, service: &str, slot: u64, node: &str) -> Task {
    Task {
        id: id.into(),
        service_id: service.into(),
        slot,
        node_id: node.into(),
        desired_state: TaskState::Running as i32,
        ..Task::default()
    }
}

async fn write<T>(store: &Store, f: impl FnOnce(&mut Tx) -> Result<T, TxError>) -> T {
    store.update(f).await.unwrap()
}

fn ids<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> Vec<&'a str> {
    tasks.map(|task| task.id.as_str()).collect()
}

#[tokio::test]
async fn a_name_is_unique_whatever_its_case() {
    let store = Store::in_memory();
    write(&store, |tx| tx.create_network(network("n1", "Front"))).await;
    let taken = store
        .update(|tx| tx.create_network(network("n2", "fRONT")))
        .await;
    assert!(
        matches!(&taken, Err(UpdateError::Refused(TxError::NameConflict { holder, .. })) if holder == "n1")
    );
    assert_eq!(taken.unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!(store.view().network_by_name("FRONT").unwrap().id, "n1");
    assert_eq!(store.view().count::<Network>(), 1);
}

#[tokio::test]
async fn of_two_objects_of_a_transaction_the_later_one_is_so_by_its_time() {
    let clock = Arc::new(ManualClock::default());
    clock.advance_nanos(1_999_999_999);
    let store = Store::in_memory_with(clock);
    write(&store, |tx| {
        tx.create_network(network("n1", "one"))?;
        tx.create_network(network("n2", "two"))?;
        tx.edit_network("n1", |network| network.pending_delete = true)
    })
    .await;
    let view = store.view();
    let times = |id: &str| {
        let meta = view.network(id).unwrap().meta.unwrap();
        [meta.created_at, meta.updated_at].map(|time| time.map(|time| (time.seconds, time.nanos)))
    };
    let (first, second) = (Some((1, 999_999_999)), Some((2, 0)));
    assert_eq!(times("n1"), [first, second]);
    assert_eq!(times("n2"), [second, second]);
}

#[tokio::test]
async fn renaming_frees_the_old_name_and_may_not_take_anothers() {
    let store = Store::in_memory();
    write(&store, |tx| {
        tx.create_service(service("s1", "web"))?;
        tx.create_service(service("s2", "db"))
    })
    .await;
    let rename = |to: &'static str| {
        move |service: &mut Service| service.spec.as_mut().unwrap().annotations = named(to)
    };
    assert!(
        store
            .update(|tx| tx.edit_service("s1", rename("db")))
            .await
            .is_err()
    );
    write(&store, |tx| tx.edit_service("s1", rename("www"))).await;
    let view = store.view();
    assert!(view.service_by_name("web").is_none());
    assert_eq!(view.service_by_name("www").unwrap().id, "s1");
    write(&store, |tx| tx.create_service(service("s3", "web"))).await;
}

#[tokio::test]
async fn an_id_is_taken_once() {
    let store = Store::in_memory();
    write(&store, |tx| tx.create_task(task("t", "s", 1, ""))).await;
    let again = store
        .update(|tx| tx.create_task(task("t", "s", 2, "")))
        .await;
    assert!(matches!(
        again,
        Err(UpdateError::Refused(TxError::Exists { .. }))
    ));
    let missing = store.update(|tx| tx.remove_task("no")).await;
    assert_eq!(missing.unwrap_err().kind(), ErrorKind::NotFound);
}

#[tokio::test]
async fn a_stale_update_is_out_of_sequence() {
    let store = Store::in_memory();
    let first = write(&store, |tx| tx.create_service(service("s", "web"))).await;
    let second = write(&store, |tx| {
        let mut newer = Service::clone(&first);
        newer.pending_delete = true;
        tx.update_service(newer)
    })
    .await;
    assert!(
        second.meta.unwrap().version.unwrap().index > first.meta.unwrap().version.unwrap().index
    );
    let stale = store
        .update(|tx| tx.update_service(Service::clone(&first)))
        .await
        .unwrap_err();
    assert_eq!(stale.to_string(), "update out of sequence");
    assert_eq!(stale.kind(), ErrorKind::Conflict);
    write(&store, |tx| tx.overwrite(Service::clone(&first))).await;
}

#[tokio::test]
async fn a_client_s_update_conflicts_with_changes_of_the_spec_but_not_of_the_status() {
    use skep_store::StoreObject;
    let store = Store::in_memory();
    let web = Service {
        id: "web".to_owned(),
        ..Service::default()
    };
    let created = write(&store, |tx| tx.create_service(web)).await.version();
    let edit = async |change: fn(&mut Service)| {
        write(&store, |tx| tx.edit_service("web", change))
            .await
            .version()
    };
    let accepts = async |version: u64| {
        let update =
            store.update(|tx| tx.update_spec(Service::clone(tx.service("web").unwrap()), version));
        update.await.is_ok()
    };
    let started = edit(|it| it.update_status = Some(Default::default())).await;
    edit(|it| it.update_status = None).await;
    for (version, is_accepted) in [
        (created - 1, false),
        (created, true),
        (started, true),
        (u64::MAX, false),
    ] {
        assert_eq!(accepts(version).await, is_accepted, "{version}");
    }
    let changed = edit(|it| it.spec = Some(Default::default())).await;
    let changed_back = edit(|it| it.spec = None).await;
    for (version, is_accepted) in [(started, false), (changed, false), (changed_back, true)] {
        assert_eq!(accepts(version).await, is_accepted, "{version}");
    }
}

#[tokio::test]
async fn a_transaction_reads_what_it_wrote_and_a_refused_one_leaves_nothing() {
    let store = Store::in_memory();
    let refused = store
        .update(|tx| {
            tx.create_task(task("t1", "s", 1, "n"))?;
            assert_eq!(ids(tx.tasks_by_node("n")), ["t1"]);
            tx.create_task(task("t1", "s", 1, "n"))
        })
        .await;
    assert!(refused.is_err());
    assert_eq!(store.view().count::<Task>(), 0);
    assert_eq!(store.view().version(), 0);
}

#[tokio::test]
async fn a_resource_needs_the_extension_of_its_kind() {
    let store = Store::in_memory();
    let resource = Resource {
        id: "r".into(),
        kind: "skep.thing".into(),
        annotations: named("thing"),
        ..Resource::default()
    };
    let refused = store
        .update(|tx| tx.create_resource(resource.clone()))
        .await
        .unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidArgument);
    let extension = Extension {
        id: "e".into(),
        annotations: named("skep.thing"),
        ..Extension::default()
    };
    write(&store, |tx| {
        tx.create_extension(extension)?;
        tx.create_resource(resource)
    })
    .await;
    assert_eq!(store.view().resources_by_kind("SKEP.thing").count(), 1);
}

#[tokio::test]
async fn an_edit_that_changes_nothing_writes_nothing() {
    let store = Store::in_memory();
    write(&store, |tx| tx.create_task(task("t", "s", 1, ""))).await;
    let before = store.view().version();
    write(&store, |tx| tx.edit_task("t", |task| task.slot = 1)).await;
    assert_eq!(store.view().version(), before);
}

#[tokio::test]
async fn in_a_batch_each_update_fails_alone() {
    let store = Store::in_memory();
    let updates = (0..1000u64).map(|n| {
        move |tx: &mut Tx| {
            tx.create_task(task(&format!("t{:03}", n % 600), "s", n, ""))?;
            tx.create_task(task(&format!("u{n:04}"), "s", n, ""))
        }
    });
    let results = store.batch(updates).await.unwrap();
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 600);
    assert_eq!(store.view().count::<Task>(), 1200);
    assert_eq!(store.view().version(), 6, "entries of 200 changes");
}

#[tokio::test]
async fn updates_run_one_after_the_other() {
    let store = Store::in_memory();
    write(&store, |tx| tx.create_task(task("t", "s", 0, ""))).await;
    let writers = (0..50).map(|_| {
        let store = store.clone();
        skep_async::spawn(
            async move { write(&store, |tx| tx.edit_task("t", |t| t.slot += 1)).await },
        )
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.await.unwrap();
    }
    assert_eq!(store.view().task("t").unwrap().slot, 50);
}

#[tokio::test]
async fn a_batch_of_large_objects_takes_more_entries() {
    let store = Store::in_memory();
    store.accept_up_to(MAX_ENTRY_BYTES);
    let create = |n: usize, bytes: usize| {
        move |tx: &mut Tx| tx.create_node(node_of(&format!("n{n:02}"), bytes))
    };
    let large = BATCH_BYTES - 1000;
    let all = (0..20).map(|n| create(n, large));
    store.batch(all).await.unwrap();
    assert_eq!(store.view().count::<Node>(), 20);
    assert_eq!(store.view().version(), 10, "two in an entry");
    let too_large = [create(20, 1), create(21, MAX_ENTRY_BYTES)];
    let error = store.batch(too_large).await.unwrap_err();
    assert!(matches!(error, CommitError::TooLarge { .. }), "{error}");
    assert_eq!(store.view().count::<Node>(), 20, "nothing of that entry");
}

#[tokio::test]
async fn a_transaction_knows_what_it_takes_in_the_log() {
    let store = Store::in_memory();
    let measure = |tx: &mut Tx| {
        tx.create_node(node_of("n", 1000))?;
        let created = tx.encoded_len();
        for bytes in 1001..1100 {
            tx.edit_node("n", |node| *node = node_of("n", bytes))?;
        }
        let edited = tx.encoded_len();
        tx.create_node(node_of("m", 1000))?;
        Ok::<_, TxError>([created, edited, tx.encoded_len()])
    };
    let [created, edited, both] = store.update(measure).await.unwrap();
    assert!((1000..1100).contains(&created), "{created}");
    assert!(
        (1099..1200).contains(&edited),
        "{edited}: the log gets one change"
    );
    assert!((2099..2300).contains(&both), "{both}");
}
