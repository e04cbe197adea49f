//! Checks a server, installs skep on it, and opens its firewall.

use std::net::IpAddr;
use std::path::Path;

use super::server::Server;
use super::server_program::ServerProgram;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::output::bytes_decimal;

const SCRIPT: &str = include_str!("setup.sh");
const SYSCTL: &str = include_str!("../../../../../../packaging/files/sysctl.conf");
const SOCKET: &str = include_str!("../../../../../../packaging/files/skep.socket");
const SERVICE: &str = include_str!("../../../../../../packaging/files/skep.service");
const NEEDRESTART: &str = include_str!("../../../../../../packaging/files/needrestart.conf");

/// What the script has found on a server, as lines of `key=value`.
pub(super) struct Facts(String);

impl Facts {
    pub async fn of(server: &Server) -> Result<Self, CliError> {
        server.run(SCRIPT, &["facts"], None).await.map(Self)
    }

    fn get(&self, key: &str) -> &str {
        self.0
            .lines()
            .find_map(|it| it.strip_prefix(key)?.strip_prefix('='))
            .unwrap_or_default()
    }

    pub fn has_firewall(&self) -> bool {
        !self.get("firewall").is_empty()
    }

    /// The server's own address in the SSH connection.
    pub fn address(&self) -> Option<IpAddr> {
        let address: IpAddr = self.get("connection").split(' ').nth(2)?.parse().ok()?;
        Some(address.to_canonical()).filter(|it| !it.is_loopback())
    }
}

/// Returns when the server's daemon runs. An installed skep is kept.
pub(super) async fn ensure_daemon(server: &Server, matches: &Matches) -> Result<Facts, CliError> {
    let named = matches.given_text("program").map(Path::new);
    let named = named.map(ServerProgram::open).transpose()?;
    server.report("checking the server");
    let facts = Facts::of(server).await?;
    check(&facts, matches.flag("beside-docker")).map_err(|why| server.error(&why))?;
    if facts.get("skep").is_empty() {
        let found = ServerProgram::for_server(server, facts.get("machine"), named).await?;
        let program = &found.path;
        if !facts.get("docker").is_empty() {
            server.report("Docker is installed, and is left as it is");
        }
        server.report(&format!(
            "installing skep ({})",
            bytes_decimal(program.metadata()?.len() as f64)
        ));
        let digest = skep_client::upgrade::digest_of(program).await?;
        server
            .run(
                SCRIPT,
                &["install", &digest, SYSCTL, SOCKET, SERVICE, NEEDRESTART],
                Some(program),
            )
            .await?;
    } else {
        server.report("skep is installed, and is kept: `skep swarm upgrade` replaces it");
    }
    server.run(SCRIPT, &["start"], None).await?;
    Ok(facts)
}

fn check(facts: &Facts, allows_docker: bool) -> Result<(), String> {
    if facts.get("system") != "Linux" || facts.get("systemd").is_empty() {
        return Err(
            "it is not Linux with systemd: start `skep daemon` there, and use `skep swarm join`"
                .to_owned(),
        );
    }
    if !facts.get("unmanaged").is_empty() {
        return Err("a skep daemon that was not started by systemd runs there: stop it, and repeat this command".to_owned());
    }
    if facts.get("skep").is_empty() && facts.get("docker") == "running" && !allows_docker {
        return Err("Docker runs there. To migrate its containers, install skep's package there and run `skep adopt`. \
                    To keep both, add --beside-docker; they cannot use the same ports, nor both be in a swarm"
            .to_owned());
    }
    Ok(())
}

/// The daemon reads the name each time, so it needs no restart.
pub(super) async fn set_hostname(server: &Server, name: &str) -> Result<(), CliError> {
    // The lost node has chosen it.
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-._".contains(it);
    if !name.starts_with(|it: char| it.is_ascii_alphanumeric()) || !name.chars().all(is_plain) {
        return Err(server.error(&format!("{name:?} is no valid host name")));
    }
    server.report(&format!("setting its host name to {name}"));
    server
        .run(SCRIPT, &["hostname", name], None)
        .await
        .map(drop)
}

/// A rule is `PORT/PROTOCOL`, or `PORT@ADDRESS` for UDP from one address. `own` selects firewalld's zone.
pub(super) async fn open_ports(
    server: &Server,
    facts: &Facts,
    own: &str,
    rules: &[String],
) -> Result<(), CliError> {
    if facts.has_firewall() && !rules.is_empty() {
        let firewall = facts.get("firewall");
        server.report(&format!(
            "opening {} in {firewall}",
            rules.join(", ").replace('@', "/udp from ")
        ));
        let arguments: Vec<&str> = ["open", firewall, own]
            .into_iter()
            .chain(rules.iter().map(String::as_str))
            .collect();
        server.run(SCRIPT, &arguments, None).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_cannot_be_set_up_gets_advice() {
        let with = |more: &str| Facts(format!("system=Linux\nmachine=aarch64\n{more}"));
        let refusal = |more| check(&with(more), false).unwrap_err();
        assert!(refusal("").contains("systemd"));
        assert!(refusal("systemd=yes\ndocker=running").contains("skep adopt"));
        assert_eq!(check(&with("systemd=yes\ndocker=running"), true), Ok(()));
        assert_eq!(check(&with("systemd=yes\nskep=yes"), false), Ok(()));
    }
}
