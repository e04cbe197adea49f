//! The ports of the host that the engine published for a task.

use skep_objects::swarmkit::{PortConfig, port_config};

pub(super) fn published(
    ports: std::collections::BTreeMap<
        String,
        Option<Vec<skep_objects::api::container::PortBinding>>,
    >,
) -> Vec<PortConfig> {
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
