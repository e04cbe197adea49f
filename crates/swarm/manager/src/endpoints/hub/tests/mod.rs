mod batching;
mod drains;
mod fixture;
mod services;

use skep_objects::swarmkit::TaskState;
use skep_objects::swarmkit::node_status::State;

use self::fixture::{Fixture, RUNNING};

#[tokio::test]
async fn a_node_gets_the_mesh_and_the_networks_of_its_tasks() {
    let mut fixture = Fixture::new().await;
    fixture.task("t1", "n1", &["a"], RUNNING).await;
    fixture.task("t2", "n2", &["b"], RUNNING).await;
    let one = fixture.hub.open("n1");
    let three = fixture.hub.open("n3");
    fixture.said(&[
        (one, "complete a!: +t1* in!: +n1 +n2 +n3"),
        (three, "complete in!: +n1 +n2 +n3"),
    ]);
    fixture.task("t3", "n3", &["a"], TaskState::Assigned).await;
    fixture.said(&[(one, "a: +t3"), (three, "a!: +t1* +t3")]);
    fixture.observe("t3", TaskState::Failed).await;
    fixture.said(&[(one, "a: -t3"), (three, "a-:")]);
    fixture.observe("t2", TaskState::Failed).await;
    fixture.said(&[]);
}

#[tokio::test]
async fn a_task_is_in_rotation_while_it_runs_and_is_to_run_on_a_node_that_is_there() {
    let mut fixture = Fixture::new().await;
    fixture.task("t1", "n1", &["a"], TaskState::Starting).await;
    fixture.task("t2", "n2", &["a"], RUNNING).await;
    let two = fixture.hub.open("n2");
    fixture.said(&[(two, "complete a!: +t1 +t2* in!: +n1 +n2 +n3")]);
    fixture.observe("t1", RUNNING).await;
    fixture.said(&[(two, "a: +t1*")]);
    fixture
        .put(|tx| {
            tx.edit_node("n1", |node| {
                node.status.as_mut().unwrap().state = State::Down.into()
            })
        })
        .await;
    fixture.said(&[(two, "a: +t1")]);
    fixture
        .put(|tx| {
            tx.edit_node("n1", |node| {
                node.status.as_mut().unwrap().state = State::Ready.into()
            })
        })
        .await;
    fixture.hub.acknowledge(two, 3);
    fixture.said(&[(two, "a: +t1*")]);
    fixture.want("t1", TaskState::Complete).await;
    fixture.said(&[]);
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.hub.acknowledge(two, 4);
    fixture.said(&[(two, "a: +t1")]);
}

#[tokio::test]
async fn a_node_that_comes_back_receives_everything_again() {
    let mut fixture = Fixture::new().await;
    for (id, node) in [("t1", "n1"), ("t2", "n2")] {
        fixture.task(id, node, &["a"], RUNNING).await;
    }
    let (_, two) = (fixture.hub.open("n1"), fixture.hub.open("n2"));
    fixture.settle();
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.sent();
    fixture.hub.close(two);
    let again = fixture.hub.open("n2");
    fixture.said(&[(again, "complete a!: +t1 +t2* in!: +n1 +n2 +n3")]);
    fixture.hub.acknowledge(two, 9);
    fixture.said(&[]);
    fixture.hub.acknowledge(again, 1);
    assert_eq!(fixture.sent().len(), 1);
    let one = fixture.hub.open("n1");
    fixture.said(&[(one, "complete a!: +t1 +t2* in!: +n1 +n2 +n3 drained t1")]);
}

#[tokio::test]
async fn a_slow_node_gets_what_is_left_in_one_message() {
    let mut fixture = Fixture::new().await;
    fixture.task("t0", "n1", &["a"], RUNNING).await;
    let one = fixture.hub.open("n1");
    fixture.sent();
    for number in 1..10 {
        fixture
            .task(&format!("t{number}"), "n2", &["a"], RUNNING)
            .await;
        fixture.sent();
    }
    fixture.put(|tx| tx.remove_task("t9")).await;
    fixture.said(&[]);
    fixture.hub.acknowledge(one, 1);
    fixture.said(&[(one, "a: +t4* +t5* +t6* +t7* +t8* -t9")]);
}

#[tokio::test]
async fn a_dockerd_never_listens_and_is_not_waited_for() {
    let mut fixture = Fixture::new().await;
    for (id, node) in [("t1", "n1"), ("t2", "n2")] {
        fixture.task(id, node, &["a"], RUNNING).await;
    }
    fixture.run_skep(&["n1"]).await;
    let one = fixture.hub.open("n1");
    fixture.settle();
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.said(&[(one, "a: +t1 drained t1")]);
}

#[tokio::test]
async fn containers_of_a_dockerd_get_traffic_unless_their_network_is_encrypted() {
    let mut fixture = Fixture::new().await;
    for (id, network) in [("t1", "a"), ("t2", "b")] {
        fixture.task(id, "n2", &[network], RUNNING).await;
        fixture
            .task(&format!("{id}b"), "n1", &[network], RUNNING)
            .await;
    }
    let encrypt = |network: &mut skep_objects::swarmkit::Network| {
        let driver = network.driver_state.get_or_insert_default();
        driver.options.insert("encrypted".into(), String::new());
    };
    fixture.put(|tx| tx.edit_network("b", encrypt)).await;
    let one = fixture.hub.open("n1");
    fixture.said(&[(
        one,
        "complete a!: +t1* +t1b* b!: +t2* +t2b* in!: +n1 +n2 +n3",
    )]);
    fixture.describe(&["n2"], &["some.label"]).await;
    fixture.said(&[(one, "a: +t1* b: +t2 in: +n2 dockerd 192.168.0.n2")]);
    fixture
        .describe(&["n2"], &[skep_objects::DATA_PATH_LABEL])
        .await;
    fixture.hub.acknowledge(one, 2);
    fixture.said(&[(one, "a: +t1* b: +t2* in: +n2 no dockerd")]);
}

/// `t1` is being replaced by `t2`, and is still in rotation.
async fn with_last_task_on_a_down_node() -> (Fixture, super::StreamId) {
    let mut fixture = Fixture::new().await;
    fixture.task("t1", "n1", &["a"], RUNNING).await;
    fixture.task("t2", "n2", &["a"], TaskState::Starting).await;
    for id in ["t1", "t2"] {
        fixture
            .put(|tx| tx.edit_task(id, |it| it.service_id = "web".into()))
            .await;
    }
    let two = fixture.hub.open("n2");
    fixture.settle();
    fixture
        .put(|tx| crate::dispatcher::liveness::mark_down(tx, "n1"))
        .await;
    fixture.want("t1", TaskState::Shutdown).await;
    fixture.said(&[]);
    (fixture, two)
}

#[tokio::test]
async fn the_last_task_leaves_the_rotation_when_another_serves_or_its_time_is_over() {
    let (mut fixture, two) = with_last_task_on_a_down_node().await;
    fixture.observe("t2", RUNNING).await;
    fixture.said(&[(two, "a: +t1 +t2*")]);
    let (mut fixture, two) = with_last_task_on_a_down_node().await;
    fixture
        .hub
        .expire(fixture.now + crate::orchestrator::STALL_TOLERANCE);
    fixture.said(&[(two, "a: +t1")]);
}
