//! The ports of the host that the engine published for a task.

use skep_objects::bound_ports;
use skep_objects::swarmkit::{PortConfig, Task, port_config};

/// Ports with a host address are left out: clients would show them as open on all addresses.
pub(super) fn published(
    task: &Task,
    ports: std::collections::BTreeMap<
        String,
        Option<Vec<skep_objects::api::container::PortBinding>>,
    >,
) -> Vec<PortConfig> {
    let bound = bound_ports::of(task.spec.as_deref());
    let mut out = Vec::new();
    for (key, bindings) in ports {
        let Some((target, protocol)) = key.split_once('/') else {
            continue;
        };
        let protocol = match protocol {
            "udp" => port_config::Protocol::Udp,
            "sctp" => port_config::Protocol::Sctp,
            _ => port_config::Protocol::Tcp,
        };
        for binding in bindings.into_iter().flatten() {
            if bound
                .iter()
                .any(|it| binding.host_ip.parse::<std::net::IpAddr>() == Ok(it.host.ip()))
            {
                continue;
            }
            let (Ok(target_port), Ok(published_port)) = (target.parse(), binding.host_port.parse())
            else {
                continue;
            };
            let port = PortConfig {
                name: String::new(),
                protocol: protocol.into(),
                target_port,
                published_port,
                publish_mode: port_config::PublishMode::Host.into(),
            };
            // The engine reports one binding for each address family.
            if !out.contains(&port) {
                out.push(port);
            }
        }
    }
    out
}
