//! Nodes that come and go while somebody reads.

use std::time::Duration;

use skep_objects::swarmkit::{
    LogSubscriptionOptions, Node, SubscribeLogsMessage, TaskState, node_status,
};
use skep_store::Store;

use super::{FOLLOW, line, service, store, task};
use crate::logbroker::LogBroker;

#[tokio::test]
async fn a_node_that_goes_away_does_not_hold_up_the_others() {
    let broker = LogBroker::new(store(vec![task("t1", "n1", TaskState::Running)]).await);
    let (number, mut one) = broker.listen("n1").unwrap();
    let mut logs = broker
        .subscribe(service(), LogSubscriptionOptions::default())
        .unwrap();
    one.recv().await.unwrap();
    broker.unlisten("n1", number);
    let problem = logs.recv().await.unwrap().unwrap_err();
    assert!(
        problem
            .message()
            .ends_with("node n1 disconnected unexpectedly"),
        "{problem}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_that_says_nothing_is_given_up_while_somebody_reads() {
    let broker = LogBroker::new(store(vec![task("t1", "n1", TaskState::Running)]).await);
    let (_, mut one) = broker.listen("n1").unwrap();
    let mut logs = broker
        .subscribe(service(), LogSubscriptionOptions::default())
        .unwrap();
    let asked = one.recv().await.unwrap();
    let subscription = broker.find(&asked.id, "n1").unwrap();
    subscription.deliver("n1", line("n1", "one")).await.unwrap();
    // The reader takes its time, and the node waits for it.
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert!(logs.recv().await.unwrap().is_ok());
    subscription.deliver("n1", line("n1", "two")).await.unwrap();
    assert!(logs.recv().await.unwrap().is_ok());
    let problem = logs.recv().await.unwrap().unwrap_err();
    let text = "node n1 has sent nothing for 60 s";
    assert!(problem.message().ends_with(text), "{problem}");
}

#[tokio::test]
async fn followers_hear_of_new_tasks_and_of_nodes_that_come_back() {
    let store = store(vec![]).await;
    let broker = LogBroker::new(store.clone());
    let (number, mut one) = broker.listen("n1").unwrap();
    let logs = broker.subscribe(service(), FOLLOW).unwrap();
    let (_, mut other) = broker.listen("n2").unwrap();
    tokio::task::yield_now().await;
    store
        .update(|tx| tx.create_task(task("t1", "n1", TaskState::Assigned)))
        .await
        .unwrap();
    let asked = one.recv().await.unwrap();
    broker.unlisten("n1", number);
    let (_, mut again) = broker.listen("n1").unwrap();
    assert_eq!(again.recv().await.unwrap().id, asked.id);
    drop(logs);
    assert!(again.recv().await.unwrap().close);
    assert!(other.try_recv().is_err());
    broker.stop().await;
}

async fn go_down(store: &Store, node: &str) {
    let down = |node: &mut Node| {
        node.status.get_or_insert_default().state = node_status::State::Down.into();
    };
    store.update(|tx| tx.edit_node(node, down)).await.unwrap();
}

#[tokio::test]
async fn a_lost_node_is_named_though_it_seems_to_be_connected() {
    let tasks = vec![
        task("t1", "n1", TaskState::Running),
        task("t2", "n2", TaskState::Running),
    ];
    let store = store(tasks).await;
    let broker = LogBroker::new(store.clone());
    let (_, mut one) = broker.listen("n1").unwrap();
    let (_, _two) = broker.listen("n2").unwrap();
    let options = LogSubscriptionOptions::default;
    // The node is lost after it was asked.
    let mut logs = broker.subscribe(service(), options()).unwrap();
    let asked = one.recv().await.unwrap().id;
    broker.find(&asked, "n1").unwrap().done("n1", None);
    go_down(&store, "n2").await;
    let problem = logs.recv().await.unwrap().unwrap_err();
    let expect = "node n2 is not available";
    assert!(problem.message().ends_with(expect), "{problem}");
    // The node is lost before it could be asked. The other node's lines arrive all the same.
    let mut logs = broker.subscribe(service(), options()).unwrap();
    let asked = loop {
        let message = one.recv().await.unwrap();
        if !message.close {
            break message.id;
        }
    };
    let subscription = broker.find(&asked, "n1").unwrap();
    subscription
        .deliver("n1", line("n1", "hello"))
        .await
        .unwrap();
    subscription.done("n1", None);
    drop(subscription);
    assert_eq!(logs.recv().await.unwrap().unwrap(), line("n1", "hello"));
    let problem = logs.recv().await.unwrap().unwrap_err();
    assert!(problem.message().ends_with(expect), "{problem}");
    broker.stop().await;
}

#[tokio::test]
async fn a_removed_node_hears_no_more() {
    let store = store(vec![]).await;
    let broker = LogBroker::new(store.clone());
    let (_, mut one) = broker.listen("n1").unwrap();
    store.update(|tx| tx.remove_node("n1")).await.unwrap();
    assert!(one.recv().await.is_none());
    let refused = broker.listen("n1").unwrap_err();
    assert_eq!(refused.code(), tonic::Code::NotFound);
    broker.stop().await;
}

fn dated(seconds: i64) -> SubscribeLogsMessage {
    let mut message = line("n1", "x");
    let line = &mut message.messages[0];
    line.context.get_or_insert_default().task_id = "t1".to_owned();
    line.timestamp = Some(prost_types::Timestamp { seconds, nanos: 0 });
    message
}

#[tokio::test]
async fn a_node_that_listens_again_goes_on_where_it_was() {
    let broker = LogBroker::new(store(vec![task("t1", "n1", TaskState::Running)]).await);
    let (_, mut one) = broker.listen("n1").unwrap();
    let mut logs = broker.subscribe(service(), FOLLOW).unwrap();
    let asked = one.recv().await.unwrap().id;
    let subscription = broker.find(&asked, "n1").unwrap();
    for time in [1, 2] {
        subscription.deliver("n1", dated(time)).await.unwrap();
    }
    let (_, mut again) = broker.listen("n1").unwrap();
    let message = again.recv().await.unwrap();
    let since = message.options.unwrap().since;
    assert_eq!(since.map(|since| since.seconds), Some(2));
    let progress = message.progress.unwrap();
    assert_eq!(progress.last["t1"].seconds, 2);
    assert!(progress.asked_at.is_some());
    for time in [2, 3] {
        subscription.deliver("n1", dated(time)).await.unwrap();
    }
    let mut times = Vec::new();
    for _ in 0..3 {
        let message = logs.recv().await.unwrap().unwrap();
        times.extend(
            message
                .messages
                .iter()
                .map(|line| line.timestamp.unwrap().seconds),
        );
    }
    assert_eq!(times, [1, 2, 3]);
    broker.stop().await;
}
