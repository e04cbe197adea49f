//! Watchers see the changes of each transaction.

use skep_objects::swarmkit::Task;
use skep_store::{BACKLOG, Event, Object, Store, Tx};

use super::{ids, task, write};

#[tokio::test]
async fn a_watch_tells_each_change_once_and_ends_each_transaction() {
    let store = Store::in_memory();
    write(&store, |tx| tx.create_task(task("before", "s", 1, ""))).await;
    let (view, mut watch) = store.watch();
    assert_eq!(ids(view.tasks()), ["before"]);
    write(&store, |tx| tx.create_task(task("t", "s", 1, ""))).await;
    write(&store, |tx| tx.edit_task("t", |task| task.slot = 2)).await;
    write(&store, |tx| tx.remove_task("t")).await;
    assert!(matches!(watch.recv().await, Some(Event::Created(_))));
    assert!(matches!(watch.recv().await, Some(Event::Committed(2))));
    let Some(Event::Updated { old, new }) = watch.recv().await else {
        panic!("not an update")
    };
    assert_ne!(old, new);
    assert!(matches!(watch.recv().await, Some(Event::Committed(3))));
    assert!(matches!(watch.recv().await, Some(Event::Removed(_))));
    assert!(matches!(watch.recv().await, Some(Event::Committed(4))));
    assert!(watch.try_recv().is_none());
}

#[tokio::test]
async fn a_watcher_that_falls_behind_gets_the_net_change() {
    let store = Store::in_memory();
    write(&store, |tx| tx.create_task(task("gone", "s", 1, ""))).await;
    let (view, mut watch) = store.watch();
    write(&store, |tx| tx.remove_task("gone")).await;
    write(&store, |tx| tx.create_task(task("kept", "s", 0, ""))).await;
    for slot in 1..=BACKLOG as u64 {
        write(&store, |tx| tx.edit_task("kept", |task| task.slot = slot)).await;
    }
    let mut mirror: Vec<String> = view.tasks().map(|task| task.id.clone()).collect();
    let mut told = 0;
    while let Some(event) = watch.try_recv() {
        told += 1;
        match event {
            Event::Created(object) => mirror.push(object.id().to_owned()),
            Event::Removed(object) => mirror.retain(|id| id != object.id()),
            Event::Updated { .. } | Event::Committed(_) => {}
        }
    }
    assert_eq!(mirror, ["kept"]);
    assert!(told < 10, "{told} events instead of the net change");
    assert_eq!(watch.view().task("kept").unwrap().slot, BACKLOG as u64);
}

#[tokio::test]
async fn watchers_see_what_a_transaction_did_in_the_end() {
    let store = Store::in_memory();
    let (_, mut watch) = store.watch();
    let update = store.update(|tx: &mut Tx| {
        tx.create_task(Task {
            id: "a".into(),
            ..Task::default()
        })?;
        tx.create_task(Task {
            id: "b".into(),
            ..Task::default()
        })?;
        tx.edit_task("a", |task| task.slot = 7)?;
        tx.remove_task("b")
    });
    update.await.unwrap();
    let events = watch.recv_commit().await.unwrap().events;
    assert!(
        matches!(&events[..], [Event::Created(Object::Task(task))] if task.slot == 7),
        "{events:?}"
    );
    assert_eq!(store.view().tasks().count(), 1);
}
