//! Tests of the dispatcher over a store in memory. Time advances only while everything waits.

mod assignments;
mod lost_nodes;
mod outdated;
mod reports;

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::{Stream, StreamExt};
use skep_objects::swarmkit::{
    Node, NodeDescription, NodeRole, Task, TaskState, TaskStatus, node_status,
};
use skep_rpc::Caller;
use skep_store::{Tx, TxError};

use super::{session_stream::session_stream, sessions::Session, *};

/// Hosts that answer, or do not.
#[derive(Debug, Default)]
struct FakeHosts {
    are_there: AtomicBool,
}

#[skep_async_trait::async_trait]
impl Hosts for FakeHosts {
    async fn answers(&self, _node: &str, address: &str, within: Duration) -> bool {
        assert_eq!(address.trim_end_matches(":2377"), "10.0.0.7");
        let answers = self.are_there.load(Ordering::Relaxed);
        if !answers {
            tokio::time::sleep(within).await;
        }
        answers
    }
}

struct Fixture {
    store: Store,
    hosts: Arc<FakeHosts>,
    dispatcher: Arc<Dispatcher>,
    managers: watch::Sender<Vec<WeightedPeer>>,
}

impl Fixture {
    async fn new() -> Self {
        Self::with(vec![]).await
    }

    async fn with(tasks: Vec<Task>) -> Self {
        let store = Store::in_memory();
        for task in tasks {
            store.update(|tx| tx.create_task(task)).await.unwrap();
        }
        for id in ["n1", "n2"] {
            let node = Node {
                id: id.to_owned(),
                ..Default::default()
            };
            store.update(|tx| tx.create_node(node)).await.unwrap();
        }
        let managers = watch::Sender::new(Vec::new());
        let hosts = Arc::new(FakeHosts::default());
        let dispatcher = Dispatcher::spawn(
            store.clone(),
            "m1".to_owned(),
            managers.subscribe(),
            hosts.clone(),
            Box::new(crate::LeaderServices::default()),
            skep_plugin::Plugins::default(),
            None,
        );
        Self {
            store,
            hosts,
            dispatcher,
            managers,
        }
    }

    async fn register(&self, node: &str) -> Session {
        let description = NodeDescription {
            hostname: node.to_owned(),
            ..Default::default()
        };
        self.dispatcher
            .register(&caller(node), Some(description), "", &[])
            .await
            .unwrap()
    }

    /// Registers a node whose host answers until now.
    async fn register_and_cut_off(&self, node: &str) -> Session {
        self.hosts.are_there.store(true, Ordering::Relaxed);
        let session = self.register(node).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
        self.hosts.are_there.store(false, Ordering::Relaxed);
        session
    }

    async fn put<T>(&self, change: impl FnOnce(&mut Tx) -> Result<T, TxError>) {
        self.store.update(change).await.map(drop).unwrap();
    }

    fn state(&self, node: &str) -> node_status::State {
        let view = self.store.view();
        view.node(node)
            .unwrap()
            .status
            .as_ref()
            .map_or(node_status::State::Unknown, |s| s.state())
    }

    /// Waits until the stored node has this state.
    async fn reaches(&self, node: &str, state: node_status::State) {
        let (_, mut watch) = self.store.watch();
        while self.state(node) != state {
            watch.recv().await.unwrap();
        }
    }
}

fn caller(node: &str) -> Caller {
    Caller {
        node_id: node.to_owned(),
        role: Some(NodeRole::Worker),
        remote_addr: Some("10.0.0.7:4242".to_owned()),
        forwarded_by: None,
        is_local: false,
    }
}

fn task(id: &str, node: &str, state: TaskState) -> Task {
    Task {
        id: id.to_owned(),
        node_id: node.into(),
        status: Some(TaskStatus::with_state(state)),
        desired_state: TaskState::Running.into(),
        ..Default::default()
    }
}

async fn next<T>(stream: &mut (impl Stream<Item = Result<T, Status>> + Unpin)) -> T {
    stream.next().await.unwrap().unwrap()
}

use tonic::Status;

#[tokio::test(start_paused = true)]
async fn a_node_is_ready_with_its_address_once_it_has_a_session() {
    let fixture = Fixture::new().await;
    fixture.register("n1").await;
    let view = fixture.store.view();
    let node = view.node("n1").unwrap();
    assert_eq!(node.status.as_ref().unwrap().addr, "10.0.0.7");
    assert_eq!(node.description.as_ref().unwrap().hostname, "n1");
    assert_eq!(fixture.state("n1"), node_status::State::Ready);
    let version = view.version();
    fixture.register("n1").await;
    assert_eq!(
        fixture.store.view().version(),
        version,
        "a return writes nothing new"
    );
    let unknown = fixture
        .dispatcher
        .register(&caller("x"), None, "", &[])
        .await;
    assert_eq!(unknown.unwrap_err().message(), "node not found");
    let description = NodeDescription {
        hostname: "h".repeat(1 << 20),
        ..Default::default()
    };
    let caller = caller("n1");
    let large = fixture
        .dispatcher
        .register(&caller, Some(description), "", &[]);
    assert_eq!(
        large.await.unwrap_err().code(),
        tonic::Code::InvalidArgument
    );
    assert_eq!(fixture.store.view().version(), version);
}

#[tokio::test(start_paused = true)]
async fn a_session_tells_what_changed_and_only_that() {
    let fixture = Fixture::new().await;
    let session = fixture.register("n1").await;
    let stream = session_stream(fixture.dispatcher.clone(), "n1".to_owned(), session.clone());
    let mut stream = Box::pin(stream);
    let first = next(&mut stream).await;
    assert_eq!(first.session_id, *session.id);
    assert_eq!(first.node.unwrap().id, "n1");

    fixture
        .put(|tx| {
            tx.edit_node("n1", |node| {
                node.status.get_or_insert_default().message.push('x')
            })
        })
        .await;
    fixture
        .put(|tx| tx.edit_node("n1", |node| node.role = 1))
        .await;
    assert_eq!(next(&mut stream).await.node.unwrap().role, 1);

    let peer = WeightedPeer {
        weight: 10,
        ..Default::default()
    };
    fixture.managers.send_replace(vec![peer]);
    assert_eq!(next(&mut stream).await.managers.len(), 1);

    let cluster = Cluster {
        id: "c".to_owned(),
        ..Default::default()
    };
    fixture.put(|tx| tx.create_cluster(cluster)).await;
    let keys =
        |cluster: &mut Cluster| cluster.network_bootstrap_keys = vec![EncryptionKey::default()];
    fixture.put(|tx| tx.edit_cluster("c", keys)).await;
    assert_eq!(next(&mut stream).await.network_bootstrap_keys.len(), 1);

    fixture.register("n1").await;
    let ended = stream.next().await.unwrap().unwrap_err();
    assert_eq!(ended.message(), "session invalid");
    assert!(stream.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn heartbeats_on_a_stream_all_count_and_every_fifth_is_answered() {
    let fixture = Fixture::new().await;
    let session = fixture.register_and_cut_off("n1").await;
    let answers = |count| {
        let session_id = session.id.to_string();
        let heartbeat = skep_objects::swarmkit::HeartbeatRequest { session_id };
        let sent = futures::stream::repeat(heartbeat)
            .take(count)
            .then(|it| async {
                tokio::time::sleep(Timing::DEFAULT.period).await;
                Ok(it)
            });
        heartbeats::answers(fixture.dispatcher.clone(), "n1".to_owned(), sent).collect::<Vec<_>>()
    };
    assert_eq!(answers(40).await.into_iter().flatten().count(), 8);
    assert_eq!(fixture.state("n1"), node_status::State::Ready);
    fixture.register("n1").await;
    let refused = answers(1).await.remove(0).unwrap_err();
    assert_eq!(refused.message(), "session invalid");
}

#[tokio::test(start_paused = true)]
async fn a_node_behind_a_hung_follower_has_time_to_reach_another_manager() {
    let fixture = Fixture::new().await;
    fixture.hosts.are_there.store(true, Ordering::Relaxed);
    let forwarded = Caller {
        forwarded_by: Some("m2".to_owned()),
        ..caller("n1")
    };
    for (is_closed, calls_again, seconds) in
        [(false, false, 10), (true, false, 6), (true, true, 11)]
    {
        let begun = Instant::now();
        let session = fixture
            .dispatcher
            .register(&forwarded, None, "", &[])
            .await
            .unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        if is_closed {
            fixture
                .dispatcher
                .sessions()
                .disconnected("n1", &session.id, Instant::now());
        }
        if calls_again {
            fixture.dispatcher.beat("n1", &session.id).unwrap();
        }
        fixture.reaches("n1", node_status::State::Down).await;
        assert_eq!(begun.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_node_whose_host_answers_probes_sends_fewer_heartbeats() {
    for (answers, millis) in [(false, 360..=440), (true, 720..=750)] {
        let fixture = Fixture::new().await;
        fixture.hosts.are_there.store(answers, Ordering::Relaxed);
        let session = fixture
            .dispatcher
            .register(&caller("n1"), None, "", &[])
            .await
            .unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
        // A further probe would now fail.
        fixture.hosts.are_there.store(false, Ordering::Relaxed);
        for _ in 0..20 {
            let period = fixture.dispatcher.beat("n1", &session.id).unwrap();
            assert!(millis.contains(&period.as_millis()), "{period:?}");
            tokio::time::sleep(period).await;
        }
        fixture.dispatcher.beat("n1", &session.id).unwrap();
        let last = Instant::now();
        fixture.reaches("n1", node_status::State::Down).await;
        assert_eq!(
            last.elapsed().as_millis(),
            if answers { 1750 } else { 1900 }
        );
    }
}
