//! Tasks leave the tables of all nodes before they stop.

use skep_objects::swarmkit::TaskState;
use skep_objects::swarmkit::node_status::State;

use super::{Fixture, RUNNING};
use crate::endpoints::hub::drains::{DRAIN_LIMIT, FAILOVER_LIMIT};

#[tokio::test]
async fn a_task_is_drained_once_the_other_nodes_of_its_network_know() {
    let mut fixture = Fixture::new().await;
    for (id, node) in [("t1", "n1"), ("t2", "n2")] {
        fixture.task(id, node, &["a"], RUNNING).await;
    }
    let (one, two, three) = (
        fixture.hub.open("n1"),
        fixture.hub.open("n2"),
        fixture.hub.open("n3"),
    );
    fixture.settle();
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.said(&[(one, "a: +t1"), (two, "a: +t1")]);
    fixture.hub.acknowledge(one, 2);
    fixture.hub.acknowledge(three, 2);
    fixture.said(&[]);
    fixture.hub.acknowledge(two, 2);
    fixture.said(&[(one, "drained t1")]);
    fixture.want("t1", TaskState::Remove).await;
    fixture.said(&[]);
}

#[tokio::test]
async fn a_node_that_does_not_answer_is_waited_for_two_seconds() {
    let mut fixture = Fixture::new().await;
    for (id, node) in [("t1", "n1"), ("t2", "n2")] {
        fixture.task(id, node, &["a"], RUNNING).await;
    }
    let (one, two) = (fixture.hub.open("n1"), fixture.hub.open("n2"));
    fixture.settle();
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.sent();
    fixture.hub.close(two);
    assert_eq!(fixture.hub.next_limit(), Some(fixture.now + DRAIN_LIMIT));
    fixture.hub.expire(fixture.now + DRAIN_LIMIT / 2);
    fixture.said(&[]);
    fixture.hub.expire(fixture.now + DRAIN_LIMIT);
    fixture.said(&[(one, "drained t1")]);
}

#[tokio::test]
async fn a_node_that_is_down_is_not_waited_for() {
    let mut fixture = Fixture::new().await;
    for (id, node) in [("t1", "n1"), ("t2", "n2")] {
        fixture.task(id, node, &["a"], RUNNING).await;
    }
    let (one, _two) = (fixture.hub.open("n1"), fixture.hub.open("n2"));
    fixture.settle();
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.sent();
    fixture
        .put(|tx| {
            tx.edit_node("n2", |node| {
                node.status.as_mut().unwrap().state = State::Down.into()
            })
        })
        .await;
    let sent = fixture.sent();
    assert_eq!(sent[0], (one, "a: +t2 drained t1".to_owned()));
}

#[tokio::test]
async fn with_nobody_else_there_a_task_is_drained_at_once() {
    let mut fixture = Fixture::new().await;
    fixture.task("t1", "n1", &["a"], RUNNING).await;
    let one = fixture.hub.open("n1");
    fixture.settle();
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.said(&[(one, "a: +t1 drained t1")]);
}

#[tokio::test]
async fn after_a_change_of_leader_nodes_that_are_to_listen_are_waited_for() {
    let mut fixture = Fixture::new().await;
    for (id, node) in [("t1", "n1"), ("t2", "n2")] {
        fixture.task(id, node, &["a"], RUNNING).await;
    }
    fixture.run_skep(&["n1", "n2", "n3"]).await;
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.change_leader();
    let one = fixture.hub.open("n1");
    fixture.said(&[(one, "complete a!: +t1 +t2* in!: +n1 +n2 +n3")]);
    fixture.hub.expire(fixture.now + DRAIN_LIMIT);
    fixture.said(&[]);
    assert_eq!(fixture.hub.next_limit(), Some(fixture.now + FAILOVER_LIMIT));
    let two = fixture.hub.open("n2");
    fixture.sent();
    fixture.hub.acknowledge(two, 1);
    fixture.said(&[(one, "drained t1")]);
}

#[tokio::test]
async fn a_withdrawn_task_leaves_rotation_and_is_drained() {
    let mut fixture = Fixture::new().await;
    for (id, node) in [("t1", "n1"), ("t2", "n2")] {
        fixture.task(id, node, &["a"], RUNNING).await;
    }
    let (one, two) = (fixture.hub.open("n1"), fixture.hub.open("n2"));
    fixture.settle();
    let tasks = ["t1", "t2", "t9"].map(str::to_owned);
    fixture.hub.withdraw(one, &tasks, fixture.now);
    // A task of another node stays as it is, without an answer. A task that does not exist is
    // drained.
    fixture.said(&[(one, "a: +t1 drained t9"), (two, "a: +t1")]);
    fixture.hub.acknowledge(two, 2);
    fixture.said(&[(one, "drained t1")]);
    fixture.observe("t1", TaskState::Failed).await;
    assert!(fixture.hub.withdrawn.is_empty());
}

#[tokio::test]
async fn invented_tasks_do_not_pile_up_for_a_node_that_withdraws_them() {
    let mut fixture = Fixture::new().await;
    fixture.task("t2", "n2", &["a"], RUNNING).await;
    let one = fixture.hub.open("n1");
    fixture.settle();
    fixture.hub.withdraw(one, &["t2".to_owned()], fixture.now);
    fixture.said(&[]);
    let invented: Vec<String> = (0..5000).map(|number| format!("x{number}")).collect();
    fixture.hub.withdraw(one, &invented, fixture.now);
    let (_, message) = fixture.hub.messages().remove(0);
    assert_eq!(message.drained_tasks.len(), 1024);
}
