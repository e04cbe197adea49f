//! A server that takes the place of a lost node.

use skep_objects::api::node::Node;
use skep_objects::recovery::{LostNode, Plan, ReplacementState};

use super::info;
use crate::cmd::servers::Server;
use crate::cmd::servers::add::in_another_swarm;
use crate::cmd::servers::install::set_hostname;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;

pub(in crate::cmd::servers) struct Successor {
    pub server: Server,
    /// The name that it is to have.
    pub hostname: String,
    /// The lost node of that name, whose role and labels it gets. `None` for an additional server, and once that is done.
    pub lost: Option<LostNode>,
    /// Empty until it has joined.
    pub node_id: String,
}

impl Successor {
    pub fn new(server: Server, hostname: String, plan: &Plan) -> Self {
        let named = plan.nodes.iter().filter(|node| node.hostname == hostname);
        let latest = named.min_by_key(|node| node.state);
        Self {
            lost: latest
                .filter(|node| node.state != ReplacementState::Replaced)
                .cloned(),
            server,
            hostname,
            node_id: String::new(),
        }
    }

    /// Whether it gets tasks only at the end of this recovery.
    pub fn starts_paused(&self, plan: &Plan) -> bool {
        let is_additional = plan.nodes.iter().all(|node| node.hostname != self.hostname);
        let has_begun = plan
            .nodes
            .iter()
            .any(|node| node.state == ReplacementState::Begun);
        self.lost.is_some() || is_additional && has_begun
    }

    pub fn is_manager(&self) -> bool {
        self.lost.as_ref().is_some_and(|node| node.is_manager)
    }

    /// Gives a server outside any swarm its name. A node of the swarm is accepted only if it has that name, as after an earlier run.
    pub async fn prepare(&self, managers: &Context) -> Result<(), CliError> {
        let found = info(&self.server).await?;
        let has_name = found.name == self.hostname;
        if found.swarm.local_node_state == "inactive" {
            if !has_name {
                set_hostname(&self.server, &self.hostname).await?;
            }
            return Ok(());
        }
        // A swarm that is not restored yet has no nodes.
        let nodes: Vec<Node> = get(&managers.client, "/nodes").await.unwrap_or_default();
        match nodes.iter().find(|node| node.id == found.swarm.node_id) {
            None => Err(in_another_swarm(&self.server)),
            Some(_) if has_name => Ok(()),
            Some(_) => Err(self.server.error(&format!(
                "it is the node {} of this swarm: name a new server",
                found.name
            ))),
        }
    }
}
