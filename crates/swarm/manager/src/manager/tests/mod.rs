//! Tests of a manager from the creation of its swarm on, over loopback sockets, with a worker that
//! joins.

use std::time::Duration as Wait;

use skep_grpc::Streaming;
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::node_status::State;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::update_task_status_request::TaskStatusUpdate;
use skep_objects::swarmkit::{
    Annotations, AssignmentsMessage, AssignmentsRequest, ContainerSpec, CreateServiceRequest,
    HeartbeatRequest, ListClustersRequest, ListNodesRequest, ListTasksRequest, NodeDescription,
    NodeRole, NodeStatus, ReplicatedService, ServiceSpec, SessionRequest, Task, TaskSpec,
    TaskState, TaskStatus, UpdateTaskStatusRequest,
};
use skep_rpc::{
    Credentials, JoinToken, NODE_LIFE, NodeIdentity, SigningRoot,
    swarmkit::dispatcher_client::DispatcherClient,
};
use time::OffsetDateTime;
use tonic::{Code, Request};

use self::quorum::free_addr;
use super::*;
use crate::founding::certify_founder;

mod external;
mod hostile;
mod quorum;
mod restart;

const EVENT_TIMEOUT: Wait = Wait::from_secs(20);

struct Fixture {
    _dir: tempfile::TempDir,
    manager: Manager,
}

async fn founded() -> Fixture {
    let dir = tempfile::tempdir().unwrap();
    let now = OffsetDateTime::now_utc();
    let root = SigningRoot::create(now).unwrap();
    let credentials = certify_founder(&root, "cluster1", NODE_LIFE, now).unwrap();
    let files = NodeFiles::new(dir.path());
    files.save_roots(credentials.roots()).unwrap();
    files
        .save(credentials.key(), credentials.certificate(), None)
        .unwrap();
    let addr = free_addr();
    let config = ManagerConfig {
        state_dir: dir.path().to_owned(),
        identity: NodeIdentity::new(credentials),
        listen_addr: addr,
        advertise_addr: addr.to_string(),
        join_addrs: Vec::new(),
        lost_place: false,
        force_new_cluster: false,
        kek: None,
        new_cluster: Some(NewCluster {
            root_cert: root.cert_pem().to_vec(),
            root_key: root.key_pem().into_bytes(),
            ..NewCluster::default()
        }),
        availability: Availability::Active,
        plugins: skep_plugin::Plugins::default(),
        services: Default::default(),
        stop: CancellationToken::new(),
    };
    let manager = Manager::start(config).await.unwrap();
    let mut leads = manager.leads();
    leads.wait_for(|leads| *leads).await.unwrap();
    Fixture { _dir: dir, manager }
}

impl Fixture {
    async fn join(&self, manager: bool) -> Credentials {
        let control = self.manager.control();
        let clusters = control.list_clusters(Request::new(ListClustersRequest::default()));
        let cluster = clusters.await.unwrap().into_inner().clusters.remove(0);
        let tokens = cluster.root_ca.unwrap().join_tokens.unwrap();
        let token = if manager {
            tokens.manager
        } else {
            tokens.worker
        };
        let token = JoinToken::parse(&token).unwrap();
        let addr = self.manager.listen_addr().to_string();
        let roots = skep_rpc::fetch_root(&addr, &token).await.unwrap();
        let issued = skep_rpc::request_certificate(&addr, &roots, &token, Availability::Active)
            .await
            .unwrap();
        issued.credentials
    }

    async fn task(&self, wanted: impl Fn(&Task) -> bool) -> Task {
        let (view, mut watch) = self.manager.store().watch();
        let mut view = view;
        loop {
            if let Some(task) = view.tasks().find(|task| wanted(task)) {
                return Task::clone(task);
            }
            view = watch.recv_commit().await.unwrap().view;
        }
    }
}

fn web() -> ServiceSpec {
    let container = ContainerSpec::with_image("web");
    ServiceSpec {
        annotations: Some(Annotations::named("web")),
        task: Some(TaskSpec::with_container(container).into()),
        mode: Some(Mode::Replicated(ReplicatedService { replicas: 1 })),
        ..Default::default()
    }
}

async fn within<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(EVENT_TIMEOUT, work)
        .await
        .expect("in time")
}

/// The worker is ready, and the other node is the leader.
async fn check_nodes(fixture: &Fixture, worker: &NodeIdentity) {
    let control = fixture.manager.control();
    let listed = control.list_nodes(Request::new(ListNodesRequest::default()));
    let nodes = listed.await.unwrap().into_inner().nodes;
    let (workers, managers): (Vec<_>, Vec<_>) =
        nodes.iter().partition(|node| node.id == worker.node_id());
    let status: &NodeStatus = workers[0].status.as_ref().unwrap();
    assert_eq!(
        (status.state(), status.addr.as_str()),
        (State::Ready, "127.0.0.1")
    );
    assert!(managers[0].manager_status.as_ref().unwrap().leader);
}

/// Waits for a message with a task.
async fn assigned_task(assignments: &mut Streaming<AssignmentsMessage>) -> Task {
    loop {
        let message = assignments.message().await.unwrap().unwrap();
        let items = message
            .changes
            .into_iter()
            .filter_map(|change| change.assignment?.item);
        let mut tasks = items.filter_map(|item| match item {
            Item::Task(task) => Some(task),
            _ => None,
        });
        if let Some(task) = tasks.next_back() {
            return task;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_joins_is_given_a_task_and_reports_it_running() {
    within(async {
        let fixture = founded().await;
        let credentials = fixture.join(false).await;
        let identity = NodeIdentity::new(credentials);
        assert_eq!(identity.role(), NodeRole::Worker);
        let addr = fixture.manager.listen_addr().to_string();
        let channel = skep_rpc::connect(&addr, &identity).await.unwrap();
        let mut dispatcher = DispatcherClient::new(channel);
        let description = NodeDescription {
            hostname: "host1".to_owned(),
            ..Default::default()
        };
        let request = SessionRequest {
            running_tasks: Vec::new(),
            description: Some(description),
            session_id: String::new(),
        };
        let mut session = dispatcher.session(request).await.unwrap().into_inner();
        let first = session.message().await.unwrap().unwrap();
        assert_eq!(first.managers.len(), 1);
        assert_eq!(first.network_bootstrap_keys.len(), 6);
        let session_id = first.session_id;

        let request = CreateServiceRequest { spec: Some(web()) };
        fixture
            .manager
            .control()
            .create_service(Request::new(request))
            .await
            .unwrap();
        let request = AssignmentsRequest {
            session_id: session_id.clone(),
        };
        let mut assignments = dispatcher.assignments(request).await.unwrap().into_inner();
        let task = assigned_task(&mut assignments).await;
        assert_eq!(task.node_id, identity.node_id());
        let status = TaskStatus::with_state(TaskState::Running);
        let update = TaskStatusUpdate {
            task_id: task.id.clone(),
            status: Some(status),
        };
        let request = UpdateTaskStatusRequest {
            session_id: session_id.clone(),
            updates: vec![update],
        };
        dispatcher.update_task_status(request).await.unwrap();
        let running = fixture
            .task(|task| task.observed_state() == TaskState::Running)
            .await;
        assert_eq!(running.id, task.id);

        let beat = HeartbeatRequest { session_id };
        let period = dispatcher
            .heartbeat(beat)
            .await
            .unwrap()
            .into_inner()
            .period
            .unwrap();
        assert!(period.seconds == 0 && period.nanos > 0);
        check_nodes(&fixture, &identity).await;
        fixture.manager.stop().await;
        assert!(session.message().await.is_err());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_may_not_use_the_control_api_and_a_wrong_token_gives_nothing() {
    within(async {
        let fixture = founded().await;
        let worker = NodeIdentity::new(fixture.join(false).await);
        let addr = fixture.manager.listen_addr().to_string();
        let channel = skep_rpc::connect(&addr, &worker).await.unwrap();
        let mut control = skep_rpc::swarmkit::control_client::ControlClient::new(channel);
        let error = control
            .list_tasks(ListTasksRequest::default())
            .await
            .unwrap_err();
        assert_eq!(error.code(), Code::PermissionDenied);

        let wrong = JoinToken::generate(b"another root");
        assert!(skep_rpc::fetch_root(&addr, &wrong).await.is_err());
        let roots = fixture.manager.quorum().store().unwrap().view();
        let roots = roots
            .the_cluster()
            .unwrap()
            .root_ca
            .as_ref()
            .unwrap()
            .ca_cert
            .clone();
        let stale = JoinToken::generate(&roots);
        let roots = skep_rpc::fetch_root(&addr, &stale).await.unwrap();
        let error = skep_rpc::request_certificate(&addr, &roots, &stale, Availability::Active)
            .await
            .unwrap_err();
        assert!(
            error
                .to_string()
                .contains("A valid join token is necessary to join this cluster"),
            "{error}"
        );
        fixture.manager.stop().await;
    })
    .await;
}
