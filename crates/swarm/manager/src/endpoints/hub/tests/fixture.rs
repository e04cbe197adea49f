//! A hub over a store in memory, and its messages as text.

use skep_objects::skep_v1::TaskEndpoint;
use skep_objects::swarmkit::endpoint::VirtualIp;
use skep_objects::swarmkit::node_status::State;
use skep_objects::swarmkit::{
    Annotations, Endpoint, EngineDescription, Network, NetworkAttachment, NetworkSpec, Node,
    NodeDescription, NodeStatus, PortConfig, Service, ServiceSpec, Task, TaskState, TaskStatus,
};
use skep_store::{Store, Tx, TxError, Watch};

use crate::endpoints::hub::*;

pub(super) struct Fixture {
    pub(super) store: Store,
    watch: Watch,
    pub(super) hub: Hub,
    pub(super) now: Instant,
}

/// A message as text, one word for each fact.
pub(super) fn words(message: &EndpointsMessage) -> String {
    let mut words = Vec::new();
    if message.complete {
        words.push("complete".to_owned());
    }
    for network in &message.networks {
        let mark = match (network.complete, network.gone) {
            (true, _) => "!",
            (_, true) => "-",
            _ => "",
        };
        words.push(format!("{}{mark}:", network.network_id));
        words.extend(
            network
                .set_services
                .iter()
                .map(|service| format!("+{}", service.service_id)),
        );
        words.extend(network.removed_services.iter().map(|id| format!("-{id}")));
        let rotation = |task: &TaskEndpoint| if task.in_rotation { "*" } else { "" };
        words.extend(
            network
                .set_tasks
                .iter()
                .map(|task| format!("+{}{}", task.task_id, rotation(task))),
        );
        words.extend(network.removed_tasks.iter().map(|id| format!("-{id}")));
        words.extend(
            network
                .set_nodes
                .iter()
                .map(|node| format!("+{}", node.node_id)),
        );
        words.extend(network.removed_nodes.iter().map(|id| format!("-{id}")));
    }
    words.extend(
        message
            .drained_tasks
            .iter()
            .map(|task| format!("drained {task}")),
    );
    match &message.dockerd_nodes {
        Some(nodes) if !nodes.addresses.is_empty() => {
            words.push(format!("dockerd {}", nodes.addresses.join(" ")));
        }
        Some(_) if !message.complete => words.push("no dockerd".to_owned()),
        _ => {}
    }
    words.join(" ")
}

impl Fixture {
    /// Creates two networks `a` and `b`, the routing mesh `in`, and three nodes with addresses on
    /// the mesh.
    pub(super) async fn new() -> Self {
        let store = Store::in_memory();
        for (id, ingress) in [("a", false), ("b", false), ("in", true)] {
            store
                .update(|tx| tx.create_network(network(id, ingress)))
                .await
                .unwrap();
        }
        for id in ["n1", "n2", "n3"] {
            store.update(|tx| tx.create_node(node(id))).await.unwrap();
        }
        let (view, watch) = store.watch();
        let now = Instant::now();
        Self {
            store,
            watch,
            hub: Hub::load(view, now),
            now,
        }
    }

    pub(super) async fn put<T>(&mut self, change: impl FnOnce(&mut Tx) -> Result<T, TxError>) {
        self.store.update(change).await.map(drop).unwrap();
        let commit = self.watch.recv_commit().await.unwrap();
        self.hub.follow(&commit, self.now);
    }

    /// Writes a task in this state, on this node and these networks.
    pub(super) async fn task(&mut self, id: &str, node: &str, networks: &[&str], state: TaskState) {
        let attachment = |network: &&str| NetworkAttachment {
            network: Some(
                Network {
                    id: (*network).to_owned(),
                    ..Default::default()
                }
                .into(),
            ),
            addresses: vec!["10.0.1.5/24".to_owned()],
            ..Default::default()
        };
        let task = Task {
            id: id.to_owned(),
            node_id: node.into(),
            networks: networks.iter().map(attachment).collect(),
            status: Some(TaskStatus::with_state(state)),
            desired_state: TaskState::Running.into(),
            ..Default::default()
        };
        self.put(|tx| tx.create_task(task)).await;
    }

    pub(super) async fn observe(&mut self, id: &str, state: TaskState) {
        let change = |task: &mut Task| task.status.get_or_insert_default().state = state.into();
        self.put(|tx| tx.edit_task(id, change)).await;
    }

    pub(super) async fn want(&mut self, id: &str, state: TaskState) {
        self.put(|tx| tx.edit_task(id, |task| task.desired_state = state.into()))
            .await;
    }

    /// Builds the messages to send now.
    pub(super) fn sent(&mut self) -> Vec<(StreamId, String)> {
        self.hub
            .messages()
            .iter()
            .map(|(id, message)| (*id, words(message)))
            .collect()
    }

    pub(super) fn said(&mut self, expect: &[(StreamId, &str)]) {
        let sent = self.sent();
        let sent: Vec<_> = sent
            .iter()
            .map(|(id, words)| (*id, words.as_str()))
            .collect();
        assert_eq!(sent, expect);
    }

    /// Sends and acknowledges messages until none is left.
    pub(super) fn settle(&mut self) {
        loop {
            let messages = self.hub.messages();
            if messages.is_empty() {
                return;
            }
            for (id, message) in messages {
                self.hub.acknowledge(id, message.sequence);
            }
        }
    }
}

pub(super) fn network(id: &str, ingress: bool) -> Network {
    let annotations = Annotations::named(id);
    let spec = NetworkSpec {
        annotations: Some(annotations),
        ingress,
        ..Default::default()
    };
    Network {
        id: id.to_owned(),
        spec: Some(spec),
        ..Default::default()
    }
}

pub(super) fn node(id: &str) -> Node {
    let attachment = NetworkAttachment {
        network: Some(network("in", true).into()),
        addresses: vec!["10.0.0.9/24".to_owned()],
        ..Default::default()
    };
    Node {
        id: id.to_owned(),
        status: Some(NodeStatus {
            state: State::Ready.into(),
            addr: format!("192.168.0.{id}"),
            ..Default::default()
        }),
        attachments: vec![attachment],
        ..Default::default()
    }
}

pub(super) fn service(id: &str, vips: &[(&str, &str)]) -> Service {
    let vip = |(network, addr): &(&str, &str)| VirtualIp {
        network_id: (*network).to_owned(),
        addr: (*addr).to_owned(),
    };
    let annotations = Annotations::named(id);
    Service {
        id: id.to_owned(),
        spec: Some(ServiceSpec {
            annotations: Some(annotations),
            ..Default::default()
        }),
        endpoint: Some(
            Endpoint {
                ports: vec![PortConfig {
                    published_port: 80,
                    ..Default::default()
                }],
                virtual_ips: vips.iter().map(vip).collect(),
                ..Default::default()
            }
            .into(),
        ),
        ..Default::default()
    }
}

pub(super) const RUNNING: TaskState = TaskState::Running;

impl Fixture {
    /// Makes these nodes run skep, so that they should have streams.
    pub(super) async fn run_skep(&mut self, nodes: &[&str]) {
        self.describe(nodes, &[skep_objects::DATA_PATH_LABEL]).await;
    }

    /// Sets the engine labels that these nodes report.
    pub(super) async fn describe(&mut self, nodes: &[&str], labels: &[&str]) {
        for id in nodes {
            let labels = labels
                .iter()
                .map(|label| ((*label).to_owned(), String::new()));
            let engine = EngineDescription {
                labels: labels.collect(),
                ..Default::default()
            };
            let description = NodeDescription {
                engine: Some(engine),
                ..Default::default()
            };
            self.put(|tx| tx.edit_node(id, |node| node.description = Some(description)))
                .await;
        }
    }

    /// Makes another manager the leader. No node has a stream there yet.
    pub(super) fn change_leader(&mut self) {
        let (view, watch) = self.store.watch();
        self.watch = watch;
        self.hub = Hub::load(view, self.now);
    }
}
