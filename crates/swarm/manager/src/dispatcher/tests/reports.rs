//! The reports of nodes about their tasks.

use std::time::Duration;

use skep_objects::swarmkit::update_task_status_request::TaskStatusUpdate;
use skep_objects::swarmkit::{TaskState, TaskStatus};
use skep_store::CommitError;

use super::{Fixture, task};
use crate::dispatcher::*;

#[tokio::test(start_paused = true)]
async fn reports_are_written_and_states_never_go_back() {
    let fixture = Fixture::new().await;
    fixture
        .put(|tx| tx.create_task(task("t1", "n1", TaskState::Assigned)))
        .await;
    let report = |state: TaskState| {
        let status = TaskStatus::with_state(state);
        vec![TaskStatusUpdate {
            task_id: "t1".to_owned(),
            status: Some(status),
        }]
    };
    let view = fixture.store.view();
    let other = statuses::check(&view, "n2", report(TaskState::Running)).unwrap_err();
    assert_eq!(
        other.message(),
        "cannot update a task not assigned this node"
    );
    let gone = TaskStatusUpdate {
        task_id: "gone".to_owned(),
        status: Some(TaskStatus::default()),
    };
    assert!(statuses::check(&view, "n1", vec![gone]).unwrap().is_empty());

    let (_, mut watch) = fixture.store.watch();
    let updates = statuses::check(&view, "n1", report(TaskState::Running)).unwrap();
    fixture.dispatcher.statuses.push(updates);
    watch.recv_commit().await.unwrap();
    let view = fixture.store.view();
    let status = view.task("t1").unwrap().status.clone().unwrap();
    assert_eq!(
        (status.task_state(), status.applied_by.as_str()),
        (TaskState::Running, "m1")
    );
    assert!(status.applied_at.is_some());

    let before = fixture.store.view().version();
    for state in [TaskState::Starting, TaskState::Running] {
        let status = TaskStatus::with_state(state);
        fixture
            .put(|tx| statuses::apply(tx, "t1", status, "m1"))
            .await;
    }
    assert_eq!(fixture.store.view().version(), before);
}

#[tokio::test(start_paused = true)]
async fn reports_that_could_not_be_written_are_kept() {
    let fixture = Fixture::new().await;
    let tasks = ["t1", "t2"].map(|id| task(id, "n1", TaskState::Assigned));
    for task in tasks {
        fixture.put(|tx| tx.create_task(task)).await;
    }
    let status = |state: TaskState, length: usize| TaskStatus {
        state: state.into(),
        err: "x".repeat(length).into(),
        ..Default::default()
    };
    fixture.store.refuse(CommitError::Transferring);
    let statuses = &fixture.dispatcher.statuses;
    statuses.push(vec![("t1".to_owned(), status(TaskState::Running, 0))]);
    tokio::time::sleep(Duration::from_secs(60)).await;
    // A report that no log entry can hold is lost without the others.
    statuses.push(vec![("t2".to_owned(), status(TaskState::Running, 3000))]);
    let (_, mut watch) = fixture.store.watch();
    fixture.store.accept_up_to(1000);
    watch.recv_commit().await.unwrap();
    let view = fixture.store.view();
    let state = |id: &str| view.task(id).unwrap().observed_state();
    assert_eq!(state("t1"), TaskState::Running);
    assert_eq!(state("t2"), TaskState::Assigned);
    fixture.dispatcher.stop().await;
}
