//! Checks that a host serves published ports. A node is ready some time before its routing mesh knows the tasks.

use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

use crate::json::each;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A firewall may drop them all.
const MAX_TRIED_PORTS: usize = 4;

/// A published port of the mesh that accepts connections at this host, if there is one.
pub(super) fn answering_port(addr: &str, services: &Value) -> Option<SocketAddr> {
    let addr: IpAddr = addr.parse().ok()?;
    let ports = each(services).flat_map(|service| each(&service["Endpoint"]["Ports"]));
    let of_mesh =
        ports.filter(|port| port["PublishMode"] == "ingress" && port["Protocol"] == "tcp");
    let numbers = of_mesh.filter_map(|port| u16::try_from(port["PublishedPort"].as_u64()?).ok());
    let mut addresses = numbers
        .take(MAX_TRIED_PORTS)
        .map(|port| (addr, port).into());
    addresses.find(|address| refusal(*address).is_none())
}

pub(super) fn refusal(address: SocketAddr) -> Option<String> {
    let connected = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
    connected.err().map(|error| format!("{address}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_port_of_the_mesh_that_answers_is_waited_for() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let found = |mode: &str| {
            let port =
                json!({"PublishMode": mode, "Protocol": "tcp", "PublishedPort": address.port()});
            answering_port("127.0.0.1", &json!([{}, {"Endpoint": {"Ports": [port]}}]))
        };
        assert_eq!((found("ingress"), found("host")), (Some(address), None));
        drop(listener);
        assert_eq!(found("ingress"), None);
    }
}
