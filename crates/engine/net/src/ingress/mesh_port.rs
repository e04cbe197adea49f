//! Ports that every node answers on, and where they lead to.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use skep_netlink::Protocol;
use skep_netlink::balance::Share;
use skep_netlink::nft::Value;
use skep_objects::swarmkit::PortConfig;
use skep_objects::swarmkit::port_config::{Protocol as ProtocolNumber, PublishMode};

use crate::endpoint_table::{BalancedService, NetworkTable};

/// A port that every node answers on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MeshPort {
    pub protocol: Protocol,
    pub published: u16,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Target {
    /// The service's id.
    pub owner: String,
    port: u16,
    pub service: Arc<BalancedService>,
}

impl Target {
    pub fn share(&self, port: MeshPort) -> Share {
        let backends = self.service.backends.iter();
        Share {
            keys: [port.key()].into(),
            backends: backends
                .map(|ip| Value::ip(*ip).and_port(self.port))
                .collect(),
        }
    }
}

/// The ingress ports of a service: published and target.
pub(crate) fn ingress_ports(ports: &[PortConfig]) -> impl Iterator<Item = (MeshPort, u16)> + '_ {
    ports
        .iter()
        .filter(|p| p.publish_mode == PublishMode::Ingress as i32)
        .filter_map(|p| {
            let protocol = match ProtocolNumber::try_from(p.protocol).ok()? {
                ProtocolNumber::Tcp => Protocol::Tcp,
                ProtocolNumber::Udp => Protocol::Udp,
                ProtocolNumber::Sctp => Protocol::Sctp,
            };
            let published = u16::try_from(p.published_port).ok().filter(|n| *n != 0)?;
            let target = u16::try_from(p.target_port).ok()?;
            Some((
                MeshPort {
                    protocol,
                    published,
                },
                target,
            ))
        })
}

/// The mesh ports of a service, in one family.
pub(super) fn targets(table: &NetworkTable, id: &str, v4: bool) -> BTreeMap<MeshPort, Target> {
    let Some(service) = table.service(id) else {
        return BTreeMap::new();
    };
    let ports: Vec<_> = ingress_ports(&service.ports).collect();
    if ports.is_empty() {
        return BTreeMap::new();
    }
    let service = Arc::new(table.balanced(id, v4).unwrap_or_default());
    let target = |(published, port)| {
        let (owner, service) = (id.to_owned(), Arc::clone(&service));
        let target = Target {
            owner,
            port,
            service,
        };
        (published, target)
    };
    ports.into_iter().map(target).collect()
}

/// `tcp/8080`.
impl fmt::Display for MeshPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.protocol, self.published)
    }
}

impl MeshPort {
    /// Protocol number and port of connections to it.
    pub(super) fn key_of_flow(self) -> (u8, u16) {
        (self.protocol.number(), self.published)
    }

    pub(super) fn key(self) -> Value {
        Value::proto(self.protocol.number()).and_port(self.published)
    }
}
