//! What this node announces of its tasks and of itself. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use skep_gossip::{EndpointRecord, OwnEndpoint, PeerRecord, PortRecord};
use skep_objects::swarmkit::port_config::PublishMode;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{Network, NetworkAttachment, Node, Task};
use skep_template::task::{TaskContext, service_name, task_name};

use crate::presence::Presence;
use crate::task_networks::{ipv4, is_encrypted, is_overlay, without_prefix};

/// The networks that this node shares with dockerd nodes, and what it has on them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Announcements {
    pub networks: BTreeSet<String>,
    pub endpoints: Vec<OwnEndpoint>,
    /// Whether encrypted networks are among them.
    shares_encrypted: bool,
}

impl Announcements {
    /// `node_address` is where the others send packets of overlay networks to.
    pub fn new<'a>(
        node: Option<&Node>,
        tasks: impl IntoIterator<Item = &'a Task>,
        presences: &BTreeMap<String, Presence>,
        node_address: IpAddr,
        shares_encrypted: bool,
    ) -> Announcements {
        let mut all = Announcements {
            shares_encrypted,
            ..Announcements::default()
        };
        // The mesh forwards from the node's own address. On other networks it has none in use.
        for attachment in node.iter().flat_map(|node| &node.attachments) {
            if attachment.network.as_deref().is_some_and(is_ingress) {
                all.add("node", attachment, node_address, None);
            }
        }
        for task in tasks {
            let Some(presence) = presences.get(&task.id) else {
                continue;
            };
            for attachment in &task.networks {
                let record = record(task, node, attachment, *presence);
                all.add(&task.id, attachment, node_address, record);
            }
        }
        all
    }

    fn add(
        &mut self,
        id: &str,
        attachment: &NetworkAttachment,
        node_address: IpAddr,
        record: Option<EndpointRecord>,
    ) {
        let is_shared =
            |it: &&Network| is_overlay(it) && (self.shares_encrypted || !is_encrypted(it));
        let network = attachment.network.as_deref().filter(is_shared);
        let (Some(network), Some((address, ip))) = (network, ipv4(attachment)) else {
            return;
        };
        self.networks.insert(network.id.clone());
        self.endpoints.push(OwnEndpoint {
            id: id.to_owned(),
            network: network.id.clone(),
            peer: PeerRecord {
                address: address.to_owned(),
                mac: mac(ip),
                node_address: node_address.to_string(),
            },
            record,
        });
    }
}

/// Whether any of the tasks is on an encrypted network.
pub(super) fn has_encrypted<'a>(tasks: impl IntoIterator<Item = &'a Task>) -> bool {
    let attachments = tasks.into_iter().flat_map(|task| &task.networks);
    let mut networks = attachments.filter_map(|it| it.network.as_deref());
    networks.any(is_encrypted)
}

fn is_ingress(network: &Network) -> bool {
    network.spec.as_ref().is_some_and(|spec| spec.ingress)
}

/// The hardware address that endpoints of overlay networks have.
fn mac(ip: Ipv4Addr) -> String {
    let [a, b, c, d] = ip.octets();
    format!("02:42:{a:02x}:{b:02x}:{c:02x}:{d:02x}")
}

/// The endpoint at the address; `None` before the task runs.
fn record(
    task: &Task,
    node: Option<&Node>,
    attachment: &NetworkAttachment,
    presence: Presence,
) -> Option<EndpointRecord> {
    let (_, ip) = ipv4(attachment).filter(|_| presence != Presence::Prepared)?;
    let network = attachment.network.as_deref()?;
    let unnamed = EndpointRecord {
        address: ip.to_string(),
        is_disabled: presence == Presence::Leaving,
        ..EndpointRecord::default()
    };
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    if let Some(Runtime::Attachment(container)) = runtime {
        // A container outside of services: the first of its names is the name.
        let short_id: String = container.container_id.chars().take(12).collect();
        let names = skep_objects::attachment_names::of(container, attachment).into_iter();
        let mut names: Vec<String> = names.chain([short_id]).collect();
        return Some(EndpointRecord {
            name: names.remove(0),
            own_aliases: names,
            ..unnamed
        });
    }
    let endpoint = task.endpoint.as_ref();
    let mut vips = endpoint.iter().flat_map(|endpoint| &endpoint.virtual_ips);
    let vip = vips.find(|vip| vip.network_id == network.id && !vip.addr.contains(':'));
    let ports = endpoint.iter().flat_map(|endpoint| &endpoint.ports);
    let ports = ports.filter(|port| port.publish_mode() == PublishMode::Ingress);
    let ports = ports.map(|port| PortRecord {
        name: port.name.clone(),
        protocol: port.protocol,
        target: port.target_port,
        published: port.published_port,
    });
    let hostname = node.and_then(|node| {
        let context = TaskContext {
            task,
            node: node.description.as_ref()?,
            payload: None,
        };
        context.hostname()
    });
    Some(EndpointRecord {
        name: task_name(task),
        own_aliases: hostname.into_iter().collect(),
        service_name: service_name(task).to_owned(),
        service_id: task.service_id.to_string(),
        virtual_ip: vip.map_or("", |vip| without_prefix(&vip.addr)).to_owned(),
        ports: ports.filter(|_| is_ingress(network)).collect(),
        aliases: attachment.aliases.clone(),
        ..unnamed
    })
}

#[cfg(test)]
mod tests;
