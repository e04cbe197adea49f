//! Which tasks get a service's connections.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{NetworkTable, parse_ips};

/// The addresses of a service, and the tasks that get its connections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BalancedService {
    /// Virtual addresses of one family.
    pub vips: BTreeSet<IpAddr>,
    /// Tasks in rotation.
    pub backends: Vec<IpAddr>,
    /// Tasks on the network, in rotation or not.
    pub present: BTreeSet<IpAddr>,
    /// Tasks on nodes that do not answer.
    pub lost: BTreeSet<IpAddr>,
}

impl BalancedService {
    /// Whether there are backends where there were none before.
    pub fn has_first_backends(&self, before: &BalancedService) -> bool {
        before.backends.is_empty() && !self.backends.is_empty()
    }
}

impl NetworkTable {
    /// The IPv4 addresses of a service's tasks on dockerd nodes.
    pub fn dockerd_tasks(&self, service_id: &str) -> BTreeSet<IpAddr> {
        let tasks = self.tasks_by_service.get(service_id).into_iter().flatten();
        let tasks = tasks.filter_map(|id| self.tasks.get(id));
        let there = tasks.filter(|task| task.is_dockerd);
        let addresses = there.flat_map(|task| parse_ips(&task.addresses));
        addresses.filter(IpAddr::is_ipv4).collect()
    }

    /// The IPv4 addresses of the dockerd nodes themselves.
    pub fn dockerd_nodes(&self) -> BTreeSet<IpAddr> {
        let nodes = self.dockerds.iter().filter_map(|id| self.nodes.get(id));
        let addresses = nodes.flat_map(|node| parse_ips(&node.addresses));
        addresses.filter(IpAddr::is_ipv4).collect()
    }

    /// Whether tasks of the service are on the network. They are for a while after it was removed.
    pub fn has_tasks(&self, service_id: &str) -> bool {
        self.tasks_by_service.contains_key(service_id)
    }

    /// A service with its backends of one family. One that was removed has no addresses.
    pub fn balanced(&self, service_id: &str, v4: bool) -> Option<BalancedService> {
        let service = self.services.get(service_id);
        if service.is_none() && !self.has_tasks(service_id) {
            return None;
        }
        let of_family = |ip: &IpAddr| ip.is_ipv4() == v4;
        let vips = service
            .into_iter()
            .flat_map(|it| parse_ips(&it.virtual_ips));
        let mut out = BalancedService {
            vips: vips.filter(of_family).collect(),
            ..BalancedService::default()
        };
        let tasks = self.tasks_by_service.get(service_id).into_iter().flatten();
        for task in tasks.filter_map(|id| self.tasks.get(id)) {
            for ip in parse_ips(&task.addresses).filter(of_family) {
                out.present.insert(ip);
                if task.node_lost {
                    out.lost.insert(ip);
                }
                if task.in_rotation && service.is_some() {
                    out.backends.push(ip);
                }
            }
        }
        out.backends.sort_unstable();
        Some(out)
    }
}
