//! Tests of workers that request what belongs to others, and of nodes that were removed. Tests in
//! skep-rpc check the roles for every method; these tests check what a role alone does not decide.

mod streams;

use std::collections::BTreeSet;

use skep_grpc::Streaming;
use skep_objects::swarmkit::{
    AssignmentsMessage, CreateSecretRequest, DetachNetworkRequest, JoinRequest, Placement,
    SecretReference, SecretSpec, SubscribeLogsRequest, WatchRequest,
};
use skep_rpc::swarmkit::ca_client::CaClient;
use skep_rpc::swarmkit::control_client::ControlClient;
use skep_rpc::swarmkit::logs_client::LogsClient;
use skep_rpc::swarmkit::raft_membership_client::RaftMembershipClient;
use skep_rpc::swarmkit::resource_allocator_client::ResourceAllocatorClient;
use skep_rpc::swarmkit::watch_client::WatchClient;
use tonic::transport::Channel;

use self::streams::attachment_of;
use super::*;

/// A worker with its connection to the manager and its session.
struct Worker {
    identity: NodeIdentity,
    channel: Channel,
    session: String,
    messages: Streaming<skep_objects::swarmkit::SessionMessage>,
}

impl Worker {
    async fn join(fixture: &Fixture) -> Self {
        let identity = NodeIdentity::new(fixture.join(false).await);
        let addr = fixture.manager.listen_addr().to_string();
        let channel = skep_rpc::connect(&addr, &identity).await.unwrap();
        let request = SessionRequest {
            running_tasks: Vec::new(),
            description: Some(NodeDescription::default()),
            session_id: String::new(),
        };
        let mut dispatcher = DispatcherClient::new(channel.clone());
        let mut messages = dispatcher.session(request).await.unwrap().into_inner();
        let session = messages.message().await.unwrap().unwrap().session_id;
        Self {
            identity,
            channel,
            session,
            messages,
        }
    }

    fn id(&self) -> &str {
        self.identity.node_id()
    }

    fn dispatcher(&self) -> DispatcherClient {
        DispatcherClient::new(self.channel.clone())
    }

    async fn assignments(&self) -> Streaming<AssignmentsMessage> {
        let request = AssignmentsRequest {
            session_id: self.session.clone(),
        };
        let answer = self.dispatcher().assignments(request).await;
        answer.unwrap().into_inner()
    }

    async fn report(&self, task: &str) -> Result<(), tonic::Status> {
        let status = TaskStatus::with_state(TaskState::Failed);
        let update = TaskStatusUpdate {
            task_id: task.to_owned(),
            status: Some(status),
        };
        let request = UpdateTaskStatusRequest {
            session_id: self.session.clone(),
            updates: vec![update],
        };
        let answer = self.dispatcher().update_task_status(request).await;
        answer.map(|_| ())
    }
}

/// Creates a service with a secret of its own that runs on one node only.
async fn service_with_secret(fixture: &Fixture, name: &str, node: &str) {
    let control = fixture.manager.control();
    let spec = SecretSpec {
        annotations: Some(Annotations::named(name)),
        data: b"hush".to_vec(),
        ..Default::default()
    };
    let request = Request::new(CreateSecretRequest { spec: Some(spec) });
    let answer = control.create_secret(request).await.unwrap().into_inner();
    let reference = SecretReference {
        secret_id: answer.secret.unwrap().id,
        secret_name: name.to_owned(),
        target: Some(skep_objects::swarmkit::secret_reference::Target::File(
            skep_objects::swarmkit::FileTarget {
                name: name.to_owned(),
                ..Default::default()
            },
        )),
    };
    let mut spec = web();
    spec.annotations.as_mut().unwrap().name = name.to_owned();
    let task = spec.task.as_mut().unwrap();
    if let Some(Runtime::Container(container)) = &mut task.runtime {
        container.secrets = vec![reference];
    }
    task.placement = Some(Placement {
        constraints: vec![format!("node.id=={node}")],
        ..Default::default()
    });
    let request = Request::new(CreateServiceRequest { spec: Some(spec) });
    control.create_service(request).await.unwrap();
}

/// The content of a message: for tasks `(kind, node)`, for secrets `(kind, name)`.
fn contents(message: &AssignmentsMessage) -> BTreeSet<(&'static str, String)> {
    let items = message.changes.iter().filter_map(|change| {
        match change.assignment.as_ref()?.item.as_ref()? {
            Item::Task(task) => Some(("task", task.node_id.to_string())),
            Item::Secret(secret) => {
                let annotations = secret.annotations()?;
                Some(("secret", annotations.name.clone()))
            }
            Item::Config(_) | Item::Volume(_) => Some(("other", String::new())),
        }
    });
    items.collect()
}

#[track_caller]
fn denied<T: std::fmt::Debug>(answer: Result<T, tonic::Status>) {
    assert_eq!(answer.unwrap_err().code(), Code::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_gets_its_own_assignments_and_reports_for_its_own_tasks_only() {
    within(async {
        let fixture = founded().await;
        let (good, bad) = (Worker::join(&fixture).await, Worker::join(&fixture).await);
        service_with_secret(&fixture, "mine", good.id()).await;
        service_with_secret(&fixture, "yours", bad.id()).await;
        let task = fixture
            .task(|task| task.node_id == good.id() && task.observed_state() >= TaskState::Assigned)
            .await;
        fixture
            .task(|task| task.node_id == bad.id() && task.observed_state() >= TaskState::Assigned)
            .await;
        let mut given = BTreeSet::new();
        let mut stream = bad.assignments().await;
        while given.len() < 2 {
            given.extend(contents(&stream.message().await.unwrap().unwrap()));
        }
        let own = [
            ("secret", "yours".to_owned()),
            ("task", bad.id().to_owned()),
        ];
        assert_eq!(given, BTreeSet::from(own));

        denied(bad.report(&task.id).await);
        assert_eq!(
            fixture
                .manager
                .store()
                .view()
                .task(&task.id)
                .unwrap()
                .observed_state(),
            task.observed_state()
        );
        // A session id of another node does not give access to that node's assignments.
        let session_id = good.session.clone();
        let answer = bad
            .dispatcher()
            .assignments(AssignmentsRequest {
                session_id: session_id.clone(),
            })
            .await;
        assert_eq!(answer.unwrap_err().code(), Code::InvalidArgument);
        let answer = bad
            .dispatcher()
            .heartbeat(HeartbeatRequest { session_id })
            .await;
        assert_eq!(answer.unwrap_err().code(), Code::InvalidArgument);
        good.report(&task.id).await.unwrap();
        fixture.manager.stop().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_cannot_act_as_a_manager_or_for_another_node() {
    within(async {
        let fixture = founded().await;
        let (good, bad) = (Worker::join(&fixture).await, Worker::join(&fixture).await);
        let channel = || bad.channel.clone();
        denied(
            ControlClient::new(channel())
                .list_nodes(ListNodesRequest::default())
                .await,
        );
        denied(
            RaftMembershipClient::new(channel())
                .join(JoinRequest::default())
                .await,
        );
        denied(
            WatchClient::new(channel())
                .watch(WatchRequest::default())
                .await,
        );
        denied(
            LogsClient::new(channel())
                .subscribe_logs(SubscribeLogsRequest::default())
                .await,
        );
        denied(
            CaClient::new(channel())
                .get_unlock_key(skep_objects::swarmkit::GetUnlockKeyRequest::default())
                .await,
        );
        // A caller cannot become a manager or another node by claiming to be one.
        for (role, node) in [
            ("swarm-manager", fixture.manager.node_id()),
            ("swarm-worker", good.id()),
        ] {
            let mut request = Request::new(HeartbeatRequest {
                session_id: good.session.clone(),
            });
            let metadata = request.metadata_mut();
            metadata.insert("forwarded_cert", "true".parse().unwrap());
            metadata.insert("forwarded_cert_cn", node.parse().unwrap());
            let org = good.identity.cluster_id().parse().unwrap();
            metadata.insert("forwarded_cert_org", org);
            metadata.insert("forwarded_cert_ou", role.parse().unwrap());
            denied(bad.dispatcher().heartbeat(request).await);
        }
        let request = DetachNetworkRequest {
            attachment_id: attachment_of(&fixture, &good).await,
        };
        denied(
            ResourceAllocatorClient::new(channel())
                .detach_network(request)
                .await,
        );
        fixture.manager.stop().await;
    })
    .await;
}
