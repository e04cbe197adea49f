//! The state of one stream: what it must still send.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::skep_v1::{DockerdNodes, EndpointsMessage, NetworkEndpoints};

use crate::endpoints::table::NetworkTable;

/// Messages that may be sent to a node and not yet be acknowledged.
const MAX_UNACKNOWLEDGED: u64 = 4;

/// What a stream must still send about a network.
#[derive(Debug)]
pub(super) enum NetworkUpdate {
    Whole,
    Removed,
    Changes {
        services: BTreeSet<String>,
        tasks: BTreeSet<String>,
        nodes: BTreeSet<String>,
    },
}

/// A changed endpoint of a network.
#[derive(Debug, Clone, Copy)]
pub(super) enum Change<'a> {
    Service(&'a str),
    Task(&'a str),
    Node(&'a str),
}

/// A node's stream.
#[derive(Debug, Default)]
pub(super) struct Stream {
    pub node: String,
    pub follows: BTreeSet<String>,
    pub pending: BTreeMap<String, NetworkUpdate>,
    pub drained: BTreeSet<String>,
    /// Nothing has been sent yet. The first message is complete.
    pub fresh: bool,
    /// The set of nodes that run dockerd has changed since it was last sent.
    pub tells_dockerds: bool,
    pub sent: u64,
    pub acknowledged: u64,
}

impl Stream {
    /// Whether the next message has to wait for an acknowledgement. With `is_batching`, all changes during one
    /// message go into the next.
    pub fn is_full(&self, is_batching: bool) -> bool {
        self.sent - self.acknowledged >= if is_batching { 1 } else { MAX_UNACKNOWLEDGED }
    }

    pub fn note(&mut self, network: &str, change: Change<'_>) {
        let pending =
            self.pending
                .entry(network.to_owned())
                .or_insert_with(|| NetworkUpdate::Changes {
                    services: BTreeSet::new(),
                    tasks: BTreeSet::new(),
                    nodes: BTreeSet::new(),
                });
        let NetworkUpdate::Changes {
            services,
            tasks,
            nodes,
        } = pending
        else {
            return;
        };
        let (ids, id) = match change {
            Change::Service(id) => (services, id),
            Change::Task(id) => (tasks, id),
            Change::Node(id) => (nodes, id),
        };
        ids.insert(id.to_owned());
    }

    /// Builds the next message from the current tables.
    pub fn message(
        &mut self,
        tables: &BTreeMap<String, NetworkTable>,
        dockerds: &BTreeMap<String, String>,
    ) -> EndpointsMessage {
        let empty = NetworkTable::default();
        let pending = std::mem::take(&mut self.pending);
        let networks = pending.into_iter().map(|(network, pending)| {
            pending.message(network.clone(), tables.get(&network).unwrap_or(&empty))
        });
        let networks = networks.collect();
        self.sent += 1;
        let tells_dockerds = std::mem::take(&mut self.tells_dockerds) || self.fresh;
        let dockerd_nodes = tells_dockerds.then(|| DockerdNodes {
            addresses: dockerds.values().cloned().collect(),
        });
        EndpointsMessage {
            // The server sets it.
            requires_tunnel: false,
            sequence: self.sent,
            complete: std::mem::take(&mut self.fresh),
            networks,
            drained_tasks: std::mem::take(&mut self.drained).into_iter().collect(),
            dockerd_nodes,
        }
    }
}

impl NetworkUpdate {
    fn message(self, network_id: String, table: &NetworkTable) -> NetworkEndpoints {
        match self {
            NetworkUpdate::Removed => NetworkEndpoints {
                network_id,
                gone: true,
                ..Default::default()
            },
            NetworkUpdate::Whole => NetworkEndpoints {
                network_id,
                complete: true,
                set_services: table.services.values().cloned().collect(),
                set_tasks: table.tasks.values().cloned().collect(),
                set_nodes: table.nodes.values().cloned().collect(),
                subnets: table.subnets.clone(),
                ..Default::default()
            },
            NetworkUpdate::Changes {
                services,
                tasks,
                nodes,
            } => {
                let (set_services, removed_services) = split(services, &table.services);
                let (set_tasks, removed_tasks) = split(tasks, &table.tasks);
                let (set_nodes, removed_nodes) = split(nodes, &table.nodes);
                NetworkEndpoints {
                    network_id,
                    set_services,
                    removed_services,
                    set_tasks,
                    removed_tasks,
                    set_nodes,
                    removed_nodes,
                    ..Default::default()
                }
            }
        }
    }
}

/// Splits changed ids into the endpoints that exist now and the ids that do not.
fn split<T: Clone>(
    changed: BTreeSet<String>,
    table: &BTreeMap<String, T>,
) -> (Vec<T>, Vec<String>) {
    let (set, removed): (Vec<String>, Vec<String>) =
        changed.into_iter().partition(|id| table.contains_key(id));
    (
        set.iter().filter_map(|id| table.get(id).cloned()).collect(),
        removed,
    )
}
