//! Registers the feature, with its routes and its findings for `swarm doctor`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use skep_api::{ApiError, Call, Daemon, Feature, Response, Result, Role, Route, Setup, call};
use skep_async_trait::async_trait;
use skep_manager::support::{Encryption, EncryptionStage, data_path_address};
use skep_node::Finding;
use skep_objects::api::route::AuditInput;
use skep_objects::encryption::{EncryptionStatus, NodePath, PathState, is_public};
use skep_objects::problems::{Problem, list};
use skep_objects::skep_v1::SwitchEncryptionRequest;
use skep_rpc::skep_v1::tunnels_client::TunnelsClient;
use skep_store::View;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::CHECK;
use crate::leading::is_plain_text_chosen;
use crate::members::{Reports, members};
use crate::service::EncryptionLeader;
use crate::switch::check_members;

/// How long a switch is asked for again while the managers elect a leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const DOCTOR_TIMEOUT: Duration = Duration::from_secs(10);

const ROUTES: &[Route] = &[
    Route::unaudited("GET swarm/encryption", Role::Admin, |call, _| {
        Box::pin(async move { call::ok(&status(&call.api, "").await?) })
    }),
    Route::audited("POST swarm/encryption", Role::Admin, switched, |call, _| {
        Box::pin(switch(call))
    })
    .with_body(),
    Route::unaudited("GET nodes/*/paths", Role::Viewer, |call, id| {
        Box::pin(node_paths(call, id))
    }),
];

#[derive(Debug)]
pub struct EncryptionFeature;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SwitchRequest {
    enabled: bool,
}

#[async_trait]
impl Feature for EncryptionFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(EncryptionLeader::default());
    }

    async fn findings(&self, daemon: &Daemon) -> Vec<Finding> {
        let is_off = |view: &View| {
            Encryption::load(view).is_ok_and(|record| record.stage == EncryptionStage::Off)
        };
        match daemon.swarm.view() {
            Ok(view) if is_off(&view) => return plain_text_findings(daemon, &view).await,
            Err(_) if !daemon.swarm.is_encrypted() => return Vec::new(),
            _ => {}
        }
        let asked = timeout(DOCTOR_TIMEOUT, status(daemon, "")).await;
        match asked.unwrap_or_else(|_| Err(ApiError::unavailable("the managers do not answer"))) {
            Ok(status) => findings(&status),
            Err(error) if error.status == http::StatusCode::FORBIDDEN => vec![Finding::warning(
                CHECK,
                "swarm",
                "the managers refuse this node, which has probably been removed",
                "run `skep swarm leave` here, and join again",
            )],
            Err(error) => vec![Finding::warning(
                CHECK,
                "swarm",
                format!(
                    "the paths between nodes could not be tested: {}",
                    error.message
                ),
                "without a leader the nodes keep their tunnel, and still choose their relays",
            )],
        }
    }
}

fn switched(input: &AuditInput<'_>) -> String {
    let state = if input.body["Enabled"] == false {
        "off"
    } else {
        "on"
    };
    format!("turned the encryption between nodes {state}")
}

async fn switch(mut call: Call) -> Result<Response> {
    let SwitchRequest { enabled } = call.json().await?;
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    // This fails on a worker, and after a while without a leader.
    skep_api::lookup::cluster(&call.api.manager()?).await?;
    loop {
        let Err(status) = TunnelsClient::new(call.api.leader()?)
            .switch(SwitchEncryptionRequest { enabled })
            .await
        else {
            return call::ok(&serde_json::Map::new());
        };
        match status.code() {
            // The leader is a dockerd, so encryption is off.
            Code::Unimplemented if !enabled => return call::ok(&serde_json::Map::new()),
            Code::Unimplemented => {
                let refusal = check_members(&members(&call.api.swarm.view()?, &Reports::new()));
                return Err(refusal.map_or_else(ApiError::invalid, |()| status.into()));
            }
            Code::Unavailable | Code::Aborted | Code::Cancelled | Code::Unknown
                if Instant::now() < deadline =>
            {
                sleep(RETRY_PAUSE).await;
            }
            Code::InvalidArgument => return Err(ApiError::invalid(status.message())),
            _ => return Err(status.into()),
        }
    }
}

async fn node_paths(call: Call, id: &str) -> Result<Response> {
    let node = skep_api::lookup::node(&call.api.manager()?, id).await?;
    call::ok(&status(&call.api, &node.id).await?)
}

/// Has the node with this id test its paths, or all nodes if it is empty.
async fn status(daemon: &Daemon, node: &str) -> Result<EncryptionStatus> {
    let ask = |channel: Channel| async move {
        let mut client = TunnelsClient::new(channel).max_decoding_message_size(usize::MAX);
        client.status(node.to_owned()).await
    };
    // A manager asks once, because each request makes all nodes test their paths.
    let answer: Option<std::result::Result<Vec<u8>, Status>> = match daemon.leader() {
        Ok(channel) => Some(ask(channel).await.map(tonic::Response::into_inner)),
        Err(_) => daemon.swarm.ask_leader(ask).await,
    };
    match answer.ok_or(skep_node::SwarmError::NotMember)? {
        Ok(json) => {
            serde_json::from_slice(&json).map_err(|error| ApiError::internal(error.to_string()))
        }
        Err(status) if status.code() == Code::Unimplemented => Ok(EncryptionStatus::default()),
        Err(status) => Err(status.into()),
    }
}

/// Why the leader has not encrypted the swarm. Where that is not its task, only public addresses are worth a warning.
async fn plain_text_findings(daemon: &Daemon, view: &View) -> Vec<Finding> {
    if !is_plain_text_chosen(view)
        && let Ok(Ok(status)) = timeout(DOCTOR_TIMEOUT, status(daemon, "")).await
        && !status.problems.is_empty()
    {
        return findings(&status);
    }
    Vec::from_iter(plain_text_warning(view))
}

fn plain_text_warning(view: &View) -> Option<Finding> {
    let is_exposed =
        |node: &skep_objects::swarmkit::Node| data_path_address(node).parse().is_ok_and(is_public);
    let exposed = view.nodes().filter(|node| is_exposed(node));
    let names = list(exposed.map(|node| skep_manager::local_data::hostname(view, &node.id)));
    (view.nodes().count() > 1 && !names.is_empty())
        .then(|| Finding::plain_text(&format!("the public addresses of {names}")))
}

/// A line for each node with its direct paths, one for each relayed path, and the problems.
fn findings(status: &EncryptionStatus) -> Vec<Finding> {
    let summary = format!(
        "all traffic between nodes is encrypted, with an MTU of {}",
        status.mtu
    );
    let mut found = Vec::from_iter(status.problems.iter().map(problem_finding));
    if status.state == skep_objects::encryption::EncryptionState::On {
        found.push(Finding::ok(CHECK, "swarm", summary));
    }
    let mut direct: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for path in &status.paths {
        let NodePath { from, to, .. } = path;
        match path.state {
            PathState::Direct => {
                let millis = f64::from(path.round_trip_micros) / 1000.0;
                direct
                    .entry(from)
                    .or_default()
                    .push(format!("{to} ({millis:.1} ms)"));
            }
            PathState::Relayed => found.push(Finding::ok(
                CHECK,
                from,
                format!("the path to {to} is {}", path.describe()),
            )),
            // The problems have those that are not explained by a node that is down.
            PathState::Testing | PathState::Unreachable => {}
        }
    }
    let lines = direct.iter().map(|(from, nodes)| {
        Finding::ok(CHECK, from, format!("direct paths to {}", nodes.join(", ")))
    });
    found.extend(lines);
    found
}

fn problem_finding(problem: &Problem) -> Finding {
    let node = problem
        .about
        .first()
        .map_or("swarm", |subject| &subject.name);
    if problem.needs_operator() {
        Finding::problem(CHECK, node, problem.line(), &problem.advice)
    } else {
        Finding::warning(CHECK, node, problem.line(), &problem.advice)
    }
}
