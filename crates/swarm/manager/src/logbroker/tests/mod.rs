mod nodes;

use skep_objects::swarmkit::{
    LogContext, LogMessage, LogSelector, LogSubscriptionOptions, Node, SubscribeLogsMessage, Task,
    TaskState, TaskStatus,
};
use skep_store::Store;

use super::{
    LogBroker,
    selection::{Selection, select},
};

fn task(id: &str, node: &str, state: TaskState) -> Task {
    Task {
        id: id.to_owned(),
        service_id: "s1".into(),
        node_id: node.into(),
        status: Some(TaskStatus::with_state(state)),
        desired_state: TaskState::Running.into(),
        ..Default::default()
    }
}

async fn store(tasks: Vec<Task>) -> Store {
    let store = Store::in_memory();
    for id in ["n1", "n2", "n3"] {
        let node = Node {
            id: id.to_owned(),
            ..Node::default()
        };
        store.update(|tx| tx.create_node(node)).await.unwrap();
    }
    for task in tasks {
        store.update(|tx| tx.create_task(task)).await.unwrap();
    }
    store
}

fn service() -> LogSelector {
    LogSelector {
        service_ids: vec!["s1".to_owned()],
        ..Default::default()
    }
}

fn line(node: &str, text: &str) -> SubscribeLogsMessage {
    let context = LogContext {
        node_id: node.to_owned(),
        ..Default::default()
    };
    let message = LogMessage {
        context: Some(context),
        data: text.into(),
        ..Default::default()
    };
    SubscribeLogsMessage {
        messages: vec![message],
    }
}

const FOLLOW: LogSubscriptionOptions = LogSubscriptionOptions {
    streams: vec![],
    follow: true,
    tail: 0,
    since: None,
    until: None,
};

#[tokio::test]
async fn nodes_with_tasks_that_have_run_are_asked() {
    let store = store(vec![
        task("t1", "n1", TaskState::Running),
        task("t2", "n2", TaskState::Failed),
        task("t3", "n3", TaskState::Preparing),
        task("t4", "", TaskState::Pending),
    ])
    .await;
    let nodes = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let unscheduled = vec!["t4".to_owned()];
    let view = store.view();
    let expect = Selection {
        nodes: nodes(&["n1", "n2"]),
        unscheduled: unscheduled.clone(),
    };
    assert_eq!(select(&view, &service(), false), expect);
    let expect = Selection {
        nodes: nodes(&["n1", "n2", "n3"]),
        unscheduled,
    };
    assert_eq!(select(&view, &service(), true), expect);
}

#[tokio::test]
async fn a_subscription_ends_when_all_its_nodes_have_said_all() {
    let store = store(vec![
        task("t1", "n1", TaskState::Running),
        task("t2", "n2", TaskState::Running),
    ])
    .await;
    let broker = LogBroker::new(store);
    let (_, mut one) = broker.listen("n1").unwrap();
    let (_, mut two) = broker.listen("n2").unwrap();
    let mut logs = broker
        .subscribe(service(), LogSubscriptionOptions::default())
        .unwrap();
    let (first, second) = (one.recv().await.unwrap(), two.recv().await.unwrap());
    assert_eq!(first.id, second.id);
    let subscription = broker.find(&first.id, "n1").unwrap();
    subscription
        .deliver("n1", line("n1", "hello"))
        .await
        .unwrap();
    subscription.done("n1", None);
    assert_eq!(logs.recv().await.unwrap().unwrap(), line("n1", "hello"));
    subscription.done("n2", None);
    drop(subscription);
    assert!(logs.recv().await.is_none());
    assert!(one.recv().await.unwrap().close);
}

#[tokio::test]
async fn nodes_and_tasks_that_cannot_be_asked_are_named() {
    let store = store(vec![
        task("t1", "n1", TaskState::Running),
        task("t2", "", TaskState::Pending),
    ])
    .await;
    let broker = LogBroker::new(store);
    let mut logs = broker
        .subscribe(service(), LogSubscriptionOptions::default())
        .unwrap();
    let problem = logs.recv().await.unwrap().unwrap_err();
    assert_eq!(
        problem.message(),
        "warning: incomplete log stream. some logs could not be retrieved for the following \
         reasons: task t2 has not been scheduled, node n1 is not available"
    );
}

#[tokio::test]
async fn nothing_selected_is_refused() {
    let broker = LogBroker::new(store(vec![]).await);
    let error = broker
        .subscribe(LogSelector::default(), FOLLOW)
        .unwrap_err();
    assert_eq!(error.message(), "log selector must be provided");
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_that_does_not_read_does_not_hold_up_the_end() {
    let store = store(vec![task("t1", "n1", TaskState::Running)]).await;
    let broker = LogBroker::new(store);
    let (_, mut one) = broker.listen("n1").unwrap();
    let mut logs = broker.subscribe(service(), FOLLOW).unwrap();
    let asked = one.recv().await.unwrap().id;
    let subscription = broker.find(&asked, "n1").unwrap();
    let publishing = skep_async::spawn(async move {
        while subscription.deliver("n1", line("n1", "x")).await.is_ok() {}
    });
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    assert!(!publishing.is_finished(), "nobody reads");
    broker.stop().await;
    publishing.await.unwrap();
    // Lines that have arrived by then can still be read.
    assert!(logs.recv().await.unwrap().is_ok());
}

#[tokio::test]
async fn one_who_reads_hears_of_the_end() {
    let broker = LogBroker::new(store(vec![]).await);
    let mut logs = broker.subscribe(service(), FOLLOW).unwrap();
    broker.stop().await;
    let end = logs.recv().await.unwrap().unwrap_err();
    assert_eq!(end.message(), "log broker is stopped");
}

#[tokio::test]
async fn lines_count_as_their_nodes_own_as_far_as_anybody_knows() {
    let tasks = ["t1", "t2"].map(|id| task(id, "n1", TaskState::Running));
    let store = store(tasks.into()).await;
    let broker = LogBroker::new(store.clone());
    let selector = LogSelector {
        task_ids: vec!["asked".to_owned()],
        ..service()
    };
    let _logs = broker.subscribe(selector, FOLLOW).unwrap();
    let (_, mut one) = broker.listen("n1").unwrap();
    let asked = one.recv().await.unwrap().id;
    let subscription = broker.find(&asked, "n1").unwrap();
    store.update(|tx| tx.remove_task("t2")).await.unwrap();
    tokio::task::yield_now().await;
    let is_own = |node: &str, task: &str, service: &str| {
        let context = LogContext {
            node_id: "n1".to_owned(),
            task_id: task.to_owned(),
            service_id: service.to_owned(),
        };
        broker.is_own(node, &subscription, &context).ok()
    };
    assert_eq!(is_own("n1", "t1", "s1"), Some(true));
    assert_eq!(is_own("n1", "t2", "s1"), Some(true), "deleted a moment ago");
    assert_eq!(is_own("n1", "t2", "other"), None);
    assert_eq!(is_own("n2", "t1", "s1"), None);
    assert_eq!(is_own("n1", "invented", "s1"), Some(false));
    assert_eq!(is_own("n1", "asked", "s1"), Some(true));

    assert!(broker.logged_task("t2").is_some());
    tokio::time::pause();
    tokio::time::advance(std::time::Duration::from_secs(600)).await;
    assert!(broker.logged_task("t2").is_none());
    broker.stop().await;
}
