//! Ports that a task publishes on one address of its node.
//!
//! They are only in a label, never in the service's endpoint: a node that does not know the label publishes nothing.
//! They do not use the routing mesh, because every task on the ingress network could reach them there.

use std::fmt;
use std::net::SocketAddr;

use crate::PORTS_LABEL;
use crate::swarmkit::port_config::{Protocol, PublishMode};
use crate::swarmkit::{PortConfig, ServiceSpec, TaskSpec};

/// A host-mode port with its address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BoundPort {
    /// With port 0, the node chooses one.
    pub host: SocketAddr,
    target: u16,
    protocol: Protocol,
}

impl BoundPort {
    fn parse(text: &str) -> Option<Self> {
        let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let (host, target) = ports.rsplit_once(':')?;
        Some(Self {
            host: host.parse().ok()?,
            target: target.parse::<u16>().ok().filter(|it| *it != 0)?,
            protocol: Protocol::from_str_name(&format!("PROTOCOL_{}", protocol.to_uppercase()))?,
        })
    }

    /// `tcp`, `udp` or `sctp`.
    #[must_use]
    pub fn protocol_name(self) -> String {
        self.protocol
            .as_str_name()
            .trim_start_matches("PROTOCOL_")
            .to_lowercase()
    }

    /// The port without its address.
    #[must_use]
    pub fn config(self) -> PortConfig {
        PortConfig {
            name: String::new(),
            protocol: self.protocol.into(),
            target_port: self.target.into(),
            published_port: self.host.port().into(),
            publish_mode: PublishMode::Host.into(),
        }
    }
}

/// As in `docker ps`.
impl fmt::Display for BoundPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}/{}", self.host, self.target, self.protocol_name())
    }
}

/// Parses the value of the label. The error says what it must be.
pub fn parse(value: &str) -> Result<Vec<BoundPort>, String> {
    let entries = value.split(',').map(str::trim).filter(|it| !it.is_empty());
    let invalid = |it: &str| format!("must be IP:PUBLISHED:TARGET[/PROTOCOL], not {it:?}");
    entries
        .map(|it| BoundPort::parse(it).ok_or_else(|| invalid(it)))
        .collect()
}

/// The ports of a task. An invalid label, which managers refuse, publishes none.
#[must_use]
pub fn of(spec: Option<&TaskSpec>) -> Vec<BoundPort> {
    let label = spec.and_then(|it| it.container_spec()?.labels.get(PORTS_LABEL));
    label.and_then(|it| parse(it).ok()).unwrap_or_default()
}

/// Fails if an update moves a port from one address to all addresses, as a client does that drops addresses.
pub fn refuse_opening(old: &ServiceSpec, new: &ServiceSpec) -> Result<(), String> {
    let is_public = |spec: &ServiceSpec, bound: &BoundPort| {
        let mut ports = spec.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
        ports.any(|port| {
            port.target_port == u32::from(bound.target) && port.protocol() == bound.protocol
        })
    };
    let kept = of(new.task.as_deref());
    let mut dropped = of(old.task.as_deref()).into_iter();
    let opened =
        dropped.find(|port| !kept.contains(port) && is_public(new, port) && !is_public(old, port));
    let Some(port) = opened else {
        return Ok(());
    };
    let name = new.annotations.as_ref().map_or("", |own| &own.name);
    Err(format!(
        "service {name} publishes {port} on one address, and would publish it on all. Docker's CLI drops the addresses of ports. \
         To open the port, first run: docker service update --container-label-rm {PORTS_LABEL} {name}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarmkit::{ContainerSpec, EndpointSpec};

    fn spec(bound: &str, public: &[u32]) -> ServiceSpec {
        let mut container = ContainerSpec::default();
        container.labels.insert(PORTS_LABEL.into(), bound.into());
        let ports = public.iter().map(|target| PortConfig {
            target_port: *target,
            ..PortConfig::default()
        });
        ServiceSpec {
            task: Some(TaskSpec::with_container(container).into()),
            endpoint: Some(EndpointSpec {
                ports: ports.collect(),
                ..EndpointSpec::default()
            }),
            ..ServiceSpec::default()
        }
    }

    #[test]
    fn one_update_does_not_make_a_bound_port_public() {
        let bound = "127.0.0.1:5432:5432";
        let old = spec(bound, &[]);
        assert!(refuse_opening(&old, &spec("", &[5432])).is_err());
        for new in [spec("", &[]), spec("", &[80]), spec(bound, &[5432])] {
            assert_eq!(refuse_opening(&old, &new), Ok(()));
        }
        assert_eq!(refuse_opening(&spec("", &[]), &spec("", &[5432])), Ok(()));
    }

    #[test]
    fn every_port_needs_an_address() {
        let ports = parse("127.0.0.1:8080:80, [::1]:0:53/udp").unwrap();
        assert_eq!(ports[0].config().published_port, 8080);
        assert_eq!(ports[1].host.to_string(), "[::1]:0");
        assert_eq!((ports[1].target, ports[1].protocol), (53, Protocol::Udp));
        assert_eq!(ports[1].protocol_name(), "udp");
        for wrong in [
            "80:80",
            ":80:80",
            "localhost:80:80",
            "[::1]:80:0",
            "[::1]:80:80/x",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
