//! A worker's session with the leader.

use std::time::Duration;

use futures::stream::{BoxStream, select_all};
use futures::{StreamExt as _, TryStreamExt as _};
use skep_lease::messages::{Assignments, Hello};
use skep_manager::testing::SimManager;
use skep_objects::swarmkit::{
    AssignmentsMessage, AssignmentsRequest, EngineDescription, NodeDescription, NodeRole,
    PluginDescription, Resources, SessionRequest,
};
use skep_objects::volume_moves::{self, Report};
use skep_rpc::Caller;
use skep_rpc::skep_v1::copies_client::CopiesClient;
use skep_rpc::skep_v1::local_data_client::LocalDataClient;
use skep_rpc::swarmkit::dispatcher_server::Dispatcher as _;
use tokio::sync::mpsc;
use tonic::{Request, Status};

/// Longer than the restart delay, so that a task which does not wait for an inventory starts before it.
const INVENTORY_TIME: Duration = Duration::from_secs(6);

pub enum Received {
    Session(String),
    Tasks(AssignmentsMessage),
    Volumes(Assignments),
    Moves(volume_moves::Assignments),
    /// The managers have stored the removal of this volume.
    Removal(String),
}

/// Registers, and forwards the leader's messages until either side ends the session.
pub async fn run_session(
    node: &'static str,
    leader: SimManager,
    inbox: mpsc::UnboundedSender<Received>,
    reports: Option<mpsc::UnboundedReceiver<Report>>,
) -> Result<(), Status> {
    let hello = SessionRequest {
        running_tasks: Vec::new(),
        description: Some(description(node, reports.is_some())),
        session_id: String::new(),
    };
    let mut session = leader
        .dispatcher
        .session(request(node, hello))
        .await?
        .into_inner();
    let session_id = session.try_next().await?.unwrap_or_default().session_id;
    let _ = inbox.send(Received::Session(session_id.clone()));
    let hello = Hello {
        session_id: session_id.clone(),
        // Nothing connects to it.
        addr: ([127, 0, 0, 1], 1).into(),
        sends_inventory: true,
    };
    let hello = request(node, serde_json::to_vec(&hello).unwrap());
    let volumes = CopiesClient::new(leader.routes.clone())
        .watch(hello)
        .await?
        .into_inner();
    let tasks = request(
        node,
        AssignmentsRequest {
            session_id: session_id.clone(),
        },
    );
    let tasks = leader.dispatcher.assignments(tasks).await?.into_inner();
    let streams: [BoxStream<_>; 2] = [
        tasks.map_ok(Received::Tasks).boxed(),
        volumes
            .map_ok(|it| Received::Volumes(serde_json::from_slice(&it).unwrap()))
            .boxed(),
    ];
    let mut messages = select_all(streams);
    if let Some(reports) = reports {
        let mut client = LocalDataClient::new(leader.routes.clone());
        let moves = client.watch(request(node, session_id)).await?.into_inner();
        messages.push(
            moves
                .map_ok(|text| Received::Moves(serde_json::from_slice(&text).unwrap()))
                .boxed(),
        );
        messages.push(send_reports(node, client, reports));
    }
    while messages
        .try_next()
        .await?
        .is_some_and(|it| inbox.send(it).is_ok())
    {}
    Ok(())
}

/// Sends them in order, and yields the removals that are stored.
fn send_reports(
    node: &'static str,
    client: LocalDataClient,
    mut reports: mpsc::UnboundedReceiver<Report>,
) -> BoxStream<'static, Result<Received, Status>> {
    let reports = futures::stream::poll_fn(move |context| reports.poll_recv(context));
    let send = move |report: Report| {
        let mut client = client.clone();
        async move {
            if matches!(report, Report::Inventory { .. }) {
                tokio::time::sleep(INVENTORY_TIME).await;
            }
            client
                .report(request(node, serde_json::to_vec(&report).unwrap()))
                .await?;
            Ok(match report {
                Report::Volume {
                    name,
                    content: None,
                    ..
                } => Some(Received::Removal(name)),
                _ => None,
            })
        }
    };
    reports.map(Ok).try_filter_map(send).boxed()
}

/// The first worker has 2 CPUs, and the others have 4.
fn description(node: &str, has_local_volumes: bool) -> NodeDescription {
    let cpus = if node == "w1" { 2 } else { 4 };
    let capabilities = has_local_volumes.then(|| skep_objects::capabilities::own_labels(true));
    let plugins = vec![PluginDescription {
        r#type: "Volume".to_owned(),
        name: skep_lease::DRIVER.to_owned(),
    }];
    NodeDescription {
        hostname: node.to_owned(),
        resources: Some(Resources {
            nano_cpus: cpus * 1_000_000_000,
            ..Resources::default()
        }),
        engine: Some(EngineDescription {
            plugins,
            labels: capabilities.into_iter().flatten().collect(),
            ..EngineDescription::default()
        }),
        ..NodeDescription::default()
    }
}

pub fn request<T>(node: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(Caller {
        node_id: node.to_owned(),
        role: Some(NodeRole::Worker),
        remote_addr: None,
        forwarded_by: None,
        is_local: false,
    });
    request
}
