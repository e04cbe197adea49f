//! The variables that Docker sets for links on the default bridge.

use skep_net::Protocol;

use super::Link;

pub(super) fn variables(link: &Link, parent: &str) -> Vec<String> {
    let prefix = link.alias.to_ascii_uppercase().replace(['-', '.'], "_");
    let mut env = Vec::new();
    let url = |(port, proto): &(u16, Protocol)| format!("{proto}://{}:{port}", link.ip);
    // The lowest is the link's own; of one number TCP goes first.
    let mut ports = link.ports.clone();
    ports.sort_by_key(|(port, proto)| (*port, *proto != Protocol::Tcp));
    if let Some(first) = ports.first() {
        env.push(format!("{prefix}_PORT={}", url(first)));
    }
    for port in &ports {
        let name = format!(
            "{prefix}_PORT_{}_{}",
            port.0,
            port.1.to_string().to_ascii_uppercase()
        );
        env.push(format!("{name}={}", url(port)));
        env.push(format!("{name}_ADDR={}", link.ip));
        env.push(format!("{name}_PORT={}", port.0));
        env.push(format!("{name}_PROTO={}", port.1));
    }
    env.push(format!("{prefix}_NAME=/{parent}/{}", link.alias));
    let theirs = link.env.iter().filter_map(|entry| entry.split_once('='));
    for (key, value) in theirs.filter(|(key, _)| !matches!(*key, "HOME" | "PATH")) {
        env.push(format!("{prefix}_ENV_{key}={value}"));
    }
    env
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_sets_docker_s_variables() {
        let link = Link {
            alias: "my-db".into(),
            ip: "172.17.0.5".parse().unwrap(),
            name: "pg".into(),
            hostname: "h".into(),
            env: vec!["PATH=/bin".into(), "USER=pg".into()],
            ports: vec![(53, Protocol::Udp), (5432, Protocol::Tcp)],
        };
        let env = variables(&link, "web");
        assert_eq!(env[0], "MY_DB_PORT=udp://172.17.0.5:53");
        for expect in [
            "MY_DB_PORT_5432_TCP_ADDR=172.17.0.5",
            "MY_DB_PORT_53_UDP_PROTO=udp",
            "MY_DB_NAME=/web/my-db",
            "MY_DB_ENV_USER=pg",
        ] {
            assert!(env.iter().any(|have| have == expect), "{expect}");
        }
        assert!(!env.iter().any(|have| have.contains("PATH")));
    }
}
