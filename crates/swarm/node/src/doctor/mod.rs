//! Implements `swarm doctor`: checks everything that a swarm needs, from this node and through all
//! others, and explains the findings. See `docs/internals/doctor.md`.

mod cluster;
mod features;
mod finding;
mod firewall;
mod host;
mod mesh;
mod node_facts;
mod node_paths;
mod ping;
mod setup;
mod store;
mod subnets;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use skep_objects::problems::{CHECKS, Problem};
use skep_objects::skep_v1::{ExamineRequest, ExamineResponse};
use skep_objects::swarmkit::{GetServiceRequest, HealthCheckRequest, Node, NodeRole, Peer, Task};
use skep_rpc::{
    NodeIdentity, skep_v1::probes_client::ProbesClient, swarmkit::health_client::HealthClient,
};
use tonic::{Code, Request};

pub use finding::{Finding, Level};

use crate::error::SwarmError;
use crate::manager::RunningManager;
use crate::member::Member;
use crate::membership::MembershipState;
use crate::probe::hedged;
use crate::{SwarmNode, info};

/// How long a manager may take to answer.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the examination of all nodes may take: the leader ends it well before.
const EXAMINATION_TIMEOUT: Duration = Duration::from_secs(15);

/// The doctor finds these problems itself, with a finding for each node.
const DETAILED_CHECKS: [&str; 4] = ["quorum", "nodes", "features", "encryption"];

/// What is known about this node before other nodes are contacted.
struct ExaminedNode {
    name: String,
    identity: Option<NodeIdentity>,
    addr: IpAddr,
    remotes: Vec<Peer>,
}

impl ExaminedNode {
    fn of(member: &Member) -> Self {
        let status = member.status.borrow();
        let translated = member.settings.translated_addr();
        let mut remotes = status.remotes.clone();
        remotes.retain(|peer| translated.as_ref() != Some(&peer.addr));
        Self {
            name: host::name(),
            identity: status.identity.clone(),
            addr: member.settings.overlay_addr(),
            remotes,
        }
    }
}

impl SwarmNode {
    /// Everything that was found, the worst first.
    pub async fn doctor(&self) -> Result<Vec<Finding>, SwarmError> {
        if matches!(*self.membership(), MembershipState::Inactive) {
            // A host outside a swarm is migrated too, and a rollback takes skep out of the swarm.
            let found = host::examine_migration(&host::name(), &*self.inner.config.host).await;
            if !found.is_empty() {
                return Ok(found);
            }
        }
        let node = match &*self.membership() {
            MembershipState::Inactive => return Err(SwarmError::NotMember),
            MembershipState::Locked => return Err(SwarmError::Locked),
            MembershipState::Broken(_, error) => return Ok(vec![broken_membership(error)]),
            MembershipState::Member(member) => ExaminedNode::of(member),
        };
        let manager = self.membership().manager();
        let mut found = Vec::from_iter(store::not_ready(manager.as_ref().err(), &node.name));
        let mut targets = Vec::new();
        let own = |found: &mut Vec<Finding>| {
            let state_dir = &self.inner.config.state_dir;
            found.extend(host::examine(&node.name, state_dir, node.addr));
            found.extend(features::examine(
                &node.name,
                &self.inner.config.features.reports(),
            ));
        };
        if let Ok(manager) = manager {
            let (broken, examined, problems) = tokio::join!(
                quorum(&*manager, &node.name),
                examination(&*manager),
                self.problems()
            );
            found.extend(broken);
            found.extend(store::examine(
                &*manager,
                &self.inner.config.features,
                &node.name,
            ));
            let snapshot = manager.capture().0;
            let nodes = info::nodes(&*manager.control()).await;
            let nodes = nodes.unwrap_or(snapshot.nodes);
            found.extend(subnets::examine(&nodes, &snapshot.networks));
            match examined {
                Ok(examined) => {
                    found.extend(self::examined(&nodes, &snapshot.tasks, &examined));
                    targets.extend(unseen(&nodes, &examined).filter_map(data_path_of));
                }
                Err(finding) => {
                    found.push(finding);
                    found.extend(cluster::examine(&nodes, &snapshot.tasks, &BTreeSet::new()));
                    own(&mut found);
                    targets.extend(nodes.iter().filter_map(data_path_of));
                }
            }
            add_listed(&mut found, problems.into_iter().flatten());
        } else {
            own(&mut found);
            found.extend(node.identity.as_ref().map(host::certificate));
            let host = |peer: &Peer| host_of(&peer.addr).map(|ip| (peer.addr.clone(), ip));
            targets.extend(node.remotes.iter().filter_map(host));
        }
        for finding in host::examine_engine(&node.name, &*self.inner.config.host).await {
            if !found.contains(&finding) {
                found.push(finding);
            }
        }
        if let Some(identity) = &node.identity {
            found.extend(ports(&node.remotes, identity).await);
        }
        // An encrypted swarm tests its paths inside the tunnel.
        let is_encrypted = self.is_encrypted();
        targets.retain(|(_, ip)| *ip != node.addr && !is_encrypted);
        // A ping does not test the swarm's ports.
        let has_untested_ports = !targets.is_empty();
        found.extend(paths(targets).await);
        if has_untested_ports || found.iter().any(firewall::may_explain) {
            found.extend(self.firewall_finding().await);
        }
        found.sort_by_key(|finding| std::cmp::Reverse(finding.level));
        Ok(found)
    }
}

fn broken_membership(error: &SwarmError) -> Finding {
    let check = match error {
        SwarmError::AddressLost { .. } => "addresses",
        _ => "certificates",
    };
    Finding::problem(check, &host::name(), error.to_string(), "see above")
}

/// Adds the swarm's list of problems, except those that the doctor has found with more detail.
fn add_listed(found: &mut Vec<Finding>, problems: impl Iterator<Item = Problem>) {
    for problem in problems {
        // The list keeps a service's problem while the node of its new task does not count it yet.
        let is_missing = problem.about.iter().any(|it| it.kind != "nodes")
            && !found.iter().any(|it| it.text.contains(&problem.why));
        if is_missing || !DETAILED_CHECKS.contains(&problem.check.as_str()) {
            let mut new = listed(problem);
            // A disk is judged both by its free bytes and by its share.
            let is_same = |it: &Finding| it.check == new.check && it.node == new.node;
            if new.check == "disk"
                && let Some(at) = found.iter().position(is_same)
            {
                let old = found.remove(at);
                new.level = new.level.max(old.level);
                new.text = format!("{}; {}", new.text, old.text);
            }
            found.push(new);
        }
    }
}

/// Turns an entry of the swarm's list of problems into a finding.
fn listed(problem: Problem) -> Finding {
    let node = match &problem.about[..] {
        [one] if one.kind == "nodes" => one.name.clone(),
        _ => "swarm".to_owned(),
    };
    let check = CHECKS.into_iter().find(|check| *check == problem.check);
    Finding {
        // A newer leader may know more kinds.
        check: check.unwrap_or("services"),
        node,
        level: if problem.needs_operator() {
            Level::Problem
        } else {
            Level::Warning
        },
        text: problem.line(),
        advice: problem.advice,
    }
}

/// Asks the leader to examine all nodes, or explains why it cannot.
async fn examination(manager: &dyn RunningManager) -> Result<ExamineResponse, Finding> {
    let call = async {
        let channel = skep_rpc::connect_local(&manager.local_dialer());
        let channel = channel.map_err(|error| error.to_string())?;
        let mut client = ProbesClient::new(channel).max_decoding_message_size(usize::MAX);
        let answer = client.examine(ExamineRequest {}).await;
        Ok(answer
            .map_err(|status| status.message().to_owned())?
            .into_inner())
    };
    let answer = tokio::time::timeout(EXAMINATION_TIMEOUT, call).await;
    let answer = answer.unwrap_or_else(|_| Err("no answer in time".to_owned()));
    answer.map_err(|error: String| {
        Finding::warning(
            "path",
            "swarm",
            format!("the nodes could not be examined: {error}"),
            "the nodes test the connections between them when the leader asks for it: without a leader, \
             or with dockerd as the leader, the results below are from this node only",
        )
    })
}

/// The findings from the store and from the nodes' own reports.
fn examined(nodes: &[Node], tasks: &[Task], examined: &ExamineResponse) -> Vec<Finding> {
    let reported = examined.nodes.iter().filter(|node| node.report.is_some());
    let reported: BTreeSet<&str> = reported.map(|node| node.node_id.as_str()).collect();
    let mut found = cluster::examine(nodes, tasks, &reported);
    let name = |id: &str| {
        let node = nodes.iter().find(|node| node.id == id);
        node.map_or_else(|| id.to_owned(), cluster::name)
    };
    found.extend(node_paths::examine(examined, &name));
    let missing = unseen(nodes, examined).filter(|node| node.runs_skep());
    found.extend(missing.filter_map(data_path_of).map(|(name, _)| {
        Finding::warning(
            "nodes",
            &name,
            "not checked, because its agent is not connected to the leader",
            "its daemon may be restarting: run the doctor again",
        )
    }));
    found
}

/// Nodes that do not take part in examinations, because they run dockerd or are not connected.
fn unseen<'a>(
    nodes: &'a [Node],
    examined: &ExamineResponse,
) -> impl Iterator<Item = &'a Node> + use<'a> {
    let attending = examined.nodes.iter().filter(|node| node.attends);
    let attending: BTreeSet<String> = attending.map(|node| node.node_id.clone()).collect();
    nodes
        .iter()
        .filter(move |node| !attending.contains(&node.id))
}

/// A node that should answer, and where its data path is.
fn data_path_of(node: &Node) -> Option<(String, IpAddr)> {
    use skep_objects::swarmkit::node_status::State;
    let status = node.status.as_ref().filter(|s| s.state() == State::Ready)?;
    let engine = node.description.as_ref().and_then(|d| d.engine.as_ref());
    let told = engine.and_then(|e| e.labels.get(skep_objects::DATA_PATH_LABEL));
    let ip = told.unwrap_or(&status.addr).parse().ok()?;
    Some((cluster::name(node), ip))
}

/// `ip:port` without the port.
fn host_of(addr: &str) -> Option<IpAddr> {
    let (host, _) = addr.rsplit_once(':')?;
    host.trim_matches(['[', ']']).parse().ok()
}

/// Whether writes are possible; if not, the managers say why.
async fn quorum(manager: &dyn RunningManager, name: &str) -> Vec<Finding> {
    let request = GetServiceRequest {
        service_id: "doctor".to_owned(),
        ..Default::default()
    };
    match manager.control().get_service(Request::new(request)).await {
        Err(status) if status.code() == Code::Unavailable => vec![Finding::problem(
            "quorum",
            name,
            status.message(),
            "nothing can be changed until there is a leader; tasks keep running",
        )],
        _ => Vec::new(),
    }
}

/// Whether each manager answers on its port, with a certificate that is trusted.
async fn ports(managers: &[Peer], identity: &NodeIdentity) -> Vec<Finding> {
    let mut asked = Vec::new();
    for peer in managers {
        asked.push(port(&peer.addr, identity));
    }
    futures::future::join_all(asked).await
}

async fn port(addr: &str, identity: &NodeIdentity) -> Finding {
    let answer = tokio::time::timeout(MANAGER_TIMEOUT, hedged(|| ask(addr, identity))).await;
    match answer.unwrap_or_else(|_| Err("no answer in time".to_owned())) {
        Ok(()) => Finding::ok("ports", addr, "manager answers on its port"),
        Err(error) => Finding::problem(
            "ports",
            addr,
            format!("manager does not answer: {error}"),
            "its daemon is not running, or a firewall drops its port (2377/tcp unless another was \
             given with --listen-addr)",
        ),
    }
}

async fn ask(addr: &str, identity: &NodeIdentity) -> Result<(), String> {
    let channel = skep_rpc::connect(addr, identity).await;
    let channel = channel.map_err(|error| error.to_string())?;
    if identity.role() != NodeRole::Manager {
        return Ok(()); // Only managers may ask for more than a handshake.
    }
    let request = HealthCheckRequest {
        service: "Raft".to_owned(),
    };
    let answer = HealthClient::new(channel).check(request).await;
    answer.map(|_| ()).map_err(|s| s.message().to_owned())
}

/// Whether packets, including full-size ones, reach the other nodes and come back.
async fn paths(targets: Vec<(String, IpAddr)>) -> Vec<Finding> {
    let mut tried = Vec::new();
    for (name, ip) in targets {
        tried.push(skep_async::spawn_blocking(move || match ping::ping(ip) {
            Ok(answers) => path(&name, ip, answers),
            Err(error) => vec![Finding::warning(
                "path",
                &name,
                format!("cannot test the path to {ip}: {error}"),
                "the daemon needs permission to open raw sockets (CAP_NET_RAW)",
            )],
        }));
    }
    let found = futures::future::join_all(tried).await;
    found.into_iter().flatten().flatten().collect()
}

fn path(name: &str, ip: IpAddr, answers: ping::Answers) -> Vec<Finding> {
    let Some(small) = answers.small else {
        return vec![Finding::warning(
            "path",
            name,
            format!("{ip} does not answer ping"),
            "the host or the route to it is down, or a firewall drops ICMP; overlay networks need \
             4789/udp (the swarm's data path port) in both directions between all nodes, and closed to other hosts",
        )];
    };
    let text = format!("{ip} answers in {:.1} ms", small.as_secs_f64() * 1e3);
    let path = Finding::ok("path", name, text);
    let mtu = match answers.full {
        Some(_) => Finding::ok("mtu", name, format!("frames of 1500 bytes reach {ip}")),
        None => Finding::problem(
            "mtu",
            name,
            format!("frames of 1500 bytes do not reach {ip}"),
            "full-size overlay packets are lost on this path. Raise the MTU of the hosts' \
             network, or create networks with --opt com.docker.network.driver.mtu=1400 or less",
        ),
    };
    vec![path, mtu]
}
