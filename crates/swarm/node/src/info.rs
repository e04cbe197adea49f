//! Describes this node's membership for `docker info` and `_ping`.

use skep_manager::metrics::MetricFamily;
use skep_objects::api::swarm::{Info, Peer};
use skep_objects::swarmkit::raft_member_status::Reachability;
use skep_objects::swarmkit::{ListClustersRequest, ListNodesRequest, Node};
use skep_rpc::{LocalDialer, swarmkit::control_server::Control};
use tonic::Request;

use crate::error::SwarmError;
use crate::membership::MembershipState;
use crate::task_feed::TaskFeed;
use crate::tls_info::cluster_info;
use crate::{SwarmNode, objects};

const TWO_MANAGERS: &str =
    "The swarm has two managers, so it loses its quorum if either fails. Promote a third node.";

impl SwarmNode {
    /// The metrics of this node's manager; nothing without a manager.
    pub fn metrics(&self) -> Vec<MetricFamily> {
        let manager = self.membership().manager();
        manager.map(|manager| manager.metrics()).unwrap_or_default()
    }

    /// The uses of secrets and configs other than in containers.
    pub fn references(&self) -> Result<Vec<skep_manager::Reference>, SwarmError> {
        Ok(self.inner.config.features.leader.references(&self.view()?))
    }

    /// Every object of the swarm, for users to read; none on a node that is not a manager.
    pub fn objects(&self) -> Option<serde_json::Value> {
        let manager = self.membership().manager().ok()?;
        Some(objects::readable(&manager.capture().0))
    }

    /// All tasks of the swarm, and then their changes, or why this node knows none.
    pub fn tasks(&self) -> Result<TaskFeed, SwarmError> {
        let manager = self.membership().manager()?;
        manager.tasks().ok_or(SwarmError::ManagerNotReady)
    }

    /// The value of `X-Registry-Auth` for an image, if this is a manager of a swarm with credentials for its
    /// registry.
    pub fn registry_credentials(&self, image: &str) -> Option<String> {
        let manager = self.membership().manager().ok()?;
        manager.registry_credentials(image)
    }

    /// Whether this is a manager of a swarm in which each node gets images from the others. Those that run dockerd do not.
    pub fn hands_images_on(&self) -> bool {
        let view = self.view();
        view.is_ok_and(|view| !view.nodes().any(|node| node.runs_dockerd()))
    }

    /// This node's identity; `None` outside a swarm.
    pub fn identity(&self) -> Option<skep_rpc::NodeIdentity> {
        match &*self.membership() {
            MembershipState::Member(member) => member.status.borrow().identity.clone(),
            MembershipState::Inactive | MembershipState::Locked | MembershipState::Broken(..) => {
                None
            }
        }
    }

    /// The connection to the manager of this process, or why there is none.
    pub fn local_dialer(&self) -> Result<LocalDialer, SwarmError> {
        Ok(self.membership().manager()?.local_dialer())
    }

    /// The header `Swarm` of `_ping`: `inactive`, `active/manager`, `active/worker`, …
    pub fn header(&self) -> String {
        let membership = self.membership();
        let state = membership.name();
        let role = match &*membership {
            MembershipState::Member(member) if state == "active" => {
                if member.manager.borrow().is_some() {
                    "/manager"
                } else {
                    "/worker"
                }
            }
            _ => "",
        };
        format!("{state}{role}")
    }

    /// The block `Swarm` of `info`.
    pub async fn info(&self) -> Info {
        self.settled().await;
        let (mut info, manager) = {
            let membership = self.membership();
            (local_info(&membership), membership.manager().ok())
        };
        let reports = self.inner.config.features.reports();
        let problems = reports.iter().filter_map(crate::features::problem);
        info.warnings
            .extend(problems.map(|it| format!("WARNING: {it}")));
        if let Some(manager) = manager {
            info.control_available = true;
            add_cluster(&mut info, &*manager.control()).await;
            if let Some(trouble) = manager.trouble() {
                info.error = trouble;
            }
        }
        info
    }
}

/// The information that this node has without asking a manager.
fn local_info(membership: &MembershipState) -> Info {
    let mut info = Info {
        local_node_state: membership.name().to_owned(),
        ..Info::default()
    };
    match membership {
        MembershipState::Inactive | MembershipState::Locked => {}
        MembershipState::Broken(settings, error) => {
            info.node_addr = settings.advertise_addr.ip().to_string();
            info.error = error.to_string();
        }
        MembershipState::Member(member) => {
            let status = member.status.borrow();
            info.node_addr = member.settings.advertise_addr.ip().to_string();
            info.error = status.error.clone().unwrap_or_default();
            if status.session.lacks_ingress_address() {
                info.warnings.push(format!(
                    "WARNING: {}",
                    skep_objects::problems::NO_INGRESS_ADDRESS
                ));
            }
            let id = status.identity.as_ref().map(|i| i.node_id().to_owned());
            info.node_id = id.unwrap_or_default();
            let peers = status.remotes.iter();
            let peers: Vec<Peer> = peers
                .map(|p| Peer {
                    node_id: p.node_id.clone(),
                    addr: p.addr.clone(),
                })
                .collect();
            info.remote_managers = (!peers.is_empty()).then_some(peers);
        }
    }
    info
}

async fn add_cluster(info: &mut Info, control: &dyn Control) {
    let clusters = control
        .list_clusters(Request::new(ListClustersRequest::default()))
        .await;
    match clusters {
        Ok(answer) => {
            info.cluster = answer.into_inner().clusters.first().map(cluster_info);
        }
        Err(status) => {
            info.error = skep_rpc::rpc_text(&status);
            return;
        }
    }
    if let Ok(nodes) = nodes(control).await {
        let managers = nodes.iter().filter(|n| n.manager_status.is_some()).count();
        info.nodes = nodes.len() as u64;
        info.managers = managers as u64;
        if managers == 2 {
            info.warnings.push(format!("WARNING: {TWO_MANAGERS}"));
        }
    }
}

pub(super) async fn nodes(control: &dyn Control) -> Result<Vec<Node>, tonic::Status> {
    let answer = control
        .list_nodes(Request::new(ListNodesRequest::default()))
        .await?;
    Ok(answer.into_inner().nodes)
}

/// How many managers answer and how many do not.
pub(super) fn reachability(nodes: &[Node]) -> (usize, usize) {
    let managers = nodes.iter().filter_map(|n| n.manager_status.as_ref());
    let (up, down): (Vec<_>, Vec<_>) =
        managers.partition(|m| m.reachability() == Reachability::Reachable);
    (up.len(), down.len())
}
