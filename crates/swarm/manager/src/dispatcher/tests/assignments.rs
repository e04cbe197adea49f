//! The stream of a node's assignments.

use futures::StreamExt;
use skep_objects::swarmkit::TaskState;
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::assignments_message::Type;

use super::{Fixture, next, task};
use crate::dispatcher::assignments::assignment_stream;
use crate::dispatcher::*;

#[tokio::test(start_paused = true)]
async fn assignments_are_complete_first_and_then_follow_each_other() {
    let assigned = ["n1", "n2"].map(|node| task(&format!("t-{node}"), node, TaskState::Assigned));
    let fixture = Fixture::with(assigned.into()).await;
    let session = fixture.register("n1").await;
    let mut stream = Box::pin(assignment_stream(fixture.dispatcher.clone(), "n1", session));
    let first = next(&mut stream).await;
    assert_eq!(
        (
            first.r#type(),
            first.applies_to.as_str(),
            first.results_in.as_str()
        ),
        (Type::Complete, "", "1")
    );
    assert_eq!(first.changes.len(), 1);

    fixture
        .put(|tx| tx.create_task(task("t3", "n2", TaskState::Assigned)))
        .await;
    fixture
        .put(|tx| tx.create_task(task("t4", "n1", TaskState::Assigned)))
        .await;
    let second = next(&mut stream).await;
    assert_eq!(
        (
            second.r#type(),
            second.applies_to.as_str(),
            second.results_in.as_str()
        ),
        (Type::Incremental, "1", "2")
    );
    let Some(Item::Task(told)) = second.changes[0].assignment.clone().unwrap().item else {
        panic!("not a task");
    };
    assert_eq!((second.changes.len(), told.id.as_str()), (1, "t4"));

    fixture.put(|tx| tx.remove_task("t4")).await;
    assert_eq!(next(&mut stream).await.applies_to, "2");
    fixture.dispatcher.stop().await;
    assert_eq!(
        stream.next().await.unwrap().unwrap_err().message(),
        "dispatcher is stopped"
    );
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_nobody_reads_ends_and_a_new_one_tells_all() {
    let fixture = Fixture::new().await;
    let session = fixture.register("n1").await;
    let open = || {
        Box::pin(assignment_stream(
            fixture.dispatcher.clone(),
            "n1",
            session.clone(),
        ))
    };
    let mut stream = open();
    next(&mut stream).await;
    let tasks = router::BACKLOG + 10;
    for number in 0..tasks {
        let task = task(&format!("t{number}"), "n1", TaskState::Assigned);
        fixture.put(|tx| tx.create_task(task)).await;
        tokio::task::yield_now().await;
    }
    let mut told = 0;
    let end = loop {
        match stream.next().await.unwrap() {
            Ok(message) => told += message.changes.len(),
            Err(end) => break end,
        }
    };
    assert_eq!(end.code(), tonic::Code::Aborted);
    assert!(told <= router::BACKLOG, "{told}");
    let mut again = open();
    assert_eq!(next(&mut again).await.changes.len(), tasks);
    // Each session has one stream.
    let mut newer = open();
    assert_eq!(next(&mut newer).await.changes.len(), tasks);
    let end = again.next().await.unwrap().unwrap_err();
    assert_eq!(end.code(), tonic::Code::Aborted);
    fixture.dispatcher.stop().await;
}
