//! Secrets, endpoint tables and logs.

use skep_agent::testing::{FakeDispatcher, FakeExecutor, Phase};
use skep_objects::skep_v1::EndpointsMessage;
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::{
    LogSelector, LogSubscriptionOptions, NetworkAttachment, ResourceReference, Secret,
    SubscriptionMessage, TaskSpec, TaskState,
};

use super::{agent, item, task};

#[tokio::test]
async fn a_task_waits_for_its_secret() {
    let dir = tempfile::tempdir().unwrap();
    let (machine, dispatcher) = (FakeExecutor::default(), FakeDispatcher::spawn());
    let agent = agent(dir.path(), &machine, Some(&dispatcher)).await;
    dispatcher.connected().await;
    let mut with_secret = task("t1", TaskState::Running);
    let reference = ResourceReference {
        resource_id: "s1".into(),
        ..Default::default()
    };
    with_secret.spec = Some(
        TaskSpec {
            resource_references: vec![reference],
            ..Default::default()
        }
        .into(),
    );
    let secret = Secret {
        id: "s1".into(),
        ..Default::default()
    };
    dispatcher.assign(vec![item(with_secret), Item::Secret(secret)]);
    dispatcher.reached("t1", TaskState::Running).await;
    assert_eq!(
        machine
            .take_log()
            .iter()
            .filter(|l| *l == "prepare t1")
            .count(),
        1
    );
    agent.stop().await;
}

#[tokio::test]
async fn endpoint_tables_are_acknowledged_and_open_the_drain_gate() {
    let dir = tempfile::tempdir().unwrap();
    let (machine, dispatcher) = (FakeExecutor::default(), FakeDispatcher::spawn());
    let agent = agent(dir.path(), &machine, Some(&dispatcher)).await;
    dispatcher.connected().await;
    let mut networked = task("t1", TaskState::Running);
    networked.networks = vec![NetworkAttachment {
        addresses: vec!["10.0.1.3/24".into()],
        ..Default::default()
    }];
    dispatcher.assign(vec![item(networked.clone())]);
    dispatcher.reached("t1", TaskState::Running).await;
    dispatcher.send_endpoints(EndpointsMessage {
        sequence: 1,
        ..Default::default()
    });
    let mut acks = dispatcher.acks();
    acks.wait_for(|all| all.contains(&1)).await.unwrap();
    networked.desired_state = TaskState::Shutdown.into();
    dispatcher.update(vec![item(networked)]);
    let drained_tasks = vec!["t1".to_owned()];
    let drained = EndpointsMessage {
        sequence: 2,
        drained_tasks,
        ..Default::default()
    };
    acks.wait_for(|all| all.contains(&1)).await.unwrap();
    assert_eq!(machine.phase("t1"), Some(Phase::Running));
    dispatcher.send_endpoints(drained);
    dispatcher.reached("t1", TaskState::Shutdown).await;
    assert_eq!(machine.endpoints(), [1, 2]);
    agent.stop().await;
}

#[tokio::test]
async fn a_log_subscription_gets_the_lines_of_its_tasks_and_an_end() {
    let dir = tempfile::tempdir().unwrap();
    let (machine, dispatcher) = (FakeExecutor::default(), FakeDispatcher::spawn());
    let agent = agent(dir.path(), &machine, Some(&dispatcher)).await;
    dispatcher.connected().await;
    dispatcher.assign(vec![
        item(task("t1", TaskState::Running)),
        item(task("t2", TaskState::Running)),
    ]);
    dispatcher.reached("t1", TaskState::Running).await;
    dispatcher.reached("t2", TaskState::Running).await;
    let selector = LogSelector {
        task_ids: vec!["t2".into()],
        ..Default::default()
    };
    dispatcher.subscribe(SubscriptionMessage {
        id: "sub1".into(),
        selector: Some(selector),
        options: Some(LogSubscriptionOptions::default()),
        ..Default::default()
    });
    let mut published = dispatcher.published();
    let all = published
        .wait_for(|all| all.iter().any(|m| m.close))
        .await
        .unwrap()
        .clone();
    let lines: Vec<_> = all.iter().flat_map(|m| &m.messages).collect();
    assert_eq!(lines.len(), 1);
    assert_eq!(lines[0].data, b"hello from t2\n");
    assert_eq!(lines[0].context.as_ref().unwrap().node_id, "node1");
    agent.stop().await;
}

#[tokio::test]
async fn heartbeats_do_not_wait_for_the_setup_of_networks() {
    let dir = tempfile::tempdir().unwrap();
    let (machine, dispatcher) = (FakeExecutor::default(), FakeDispatcher::spawn());
    let _blocked = machine.block_configuration().await;
    let _agent = agent(dir.path(), &machine, Some(&dispatcher)).await;
    let mut heartbeats = dispatcher.heartbeats();
    let first = heartbeats.wait_for(|count| *count > 0);
    assert!(
        tokio::time::timeout(std::time::Duration::from_secs(30), first)
            .await
            .is_ok()
    );
}
