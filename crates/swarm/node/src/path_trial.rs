//! Tests the path between this host and the managers of an encrypted swarm, before the host becomes a member.
//!
//! The host is a guest of the managers meanwhile. Their tunnels answer its handshakes, which proves the way there and back.
//! They also greet it from another port, which proves that its firewall lets in what it has not asked for.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use skep_net::{Guest, greet};
use skep_objects::encryption::tunnel_ports;
use skep_objects::problems::list;
use skep_objects::skep_v1::{TunnelGuest, TunnelPeer, VisitRequest, VisitResponse, VisitedManager};
use skep_rpc::{BootstrapError, JoinToken, Visits};
use tokio::time::Instant;

/// Less than a client waits for its join.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(12);
/// The first rounds follow each other quickly, because the managers need only a moment to learn of a guest.
const FIRST_PAUSE: Duration = Duration::from_millis(25);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);
/// The managers' own addresses have this long to answer, before the address of the join is tried too.
const TRANSLATION_DELAY: Duration = Duration::from_secs(2);

/// Why the trial has not passed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TrialError {
    /// Another manager or a later attempt may do better.
    #[error(transparent)]
    Manager(#[from] BootstrapError),
    /// The end of the sentence "the swarm is encrypted and".
    #[error("{0}")]
    Failed(String),
}

/// Returns `addr`, resolved, if the managers' tunnels answer only there.
pub(crate) async fn run(
    addr: &str,
    token: &JoinToken,
    own: IpAddr,
    data_path_port: u16,
) -> Result<Option<SocketAddr>, TrialError> {
    let mut visits = Visits::connect(addr, &skep_rpc::fetch_root(addr, token).await?).await?;
    let ports = tunnel_ports(data_path_port);
    let mut guest = Guest::bind(own, ports)
        .map_err(|error| TrialError::Failed(format!("it has no port for its tunnel: {error}")))?;
    let request = VisitRequest {
        token: token.to_string(),
        guest: Some(TunnelGuest {
            public_key: guest.public_key(),
            address: own.to_string(),
        }),
    };
    let resolved = tokio::net::lookup_host(addr).await.into_iter().flatten();
    let joined_at = resolved
        .into_iter()
        .find(|addr| addr.is_ipv4() == own.is_ipv4());
    let start = Instant::now();
    loop {
        let Some(answer) = visits.visit(request.clone()).await? else {
            return Ok(None);
        };
        let advertised: Vec<IpAddr> = peers(&answer).flat_map(TunnelPeer::own_addresses).collect();
        let translated = joined_at
            .filter(|addr| !advertised.contains(&addr.ip()) && start.elapsed() > TRANSLATION_DELAY);
        for peer in peers(&answer) {
            for address in peer.own_addresses().chain(translated.map(|addr| addr.ip())) {
                // A manager that was alone has yet to choose its port.
                greet(address, ports);
                let endpoint = SocketAddr::new(address, peer.tunnel_port(data_path_port));
                guest.send_handshake(&peer.public_key, endpoint);
            }
        }
        let pause = (start.elapsed() / 4).clamp(FIRST_PAUSE, LONGEST_PAUSE);
        let needs_greeting = is_directly_connected(own, &answer) && guest.has_tunnel_port();
        if guest.await_packets(needs_greeting, pause).await {
            return Ok(translated.filter(|addr| guest.is_answered_only_by(addr.ip())));
        }
        if start.elapsed() > TRIAL_TIMEOUT {
            let cause = failure(&answer, guest.is_answered(), own, data_path_port);
            return Err(TrialError::Failed(cause));
        }
    }
}

fn peers(answer: &VisitResponse) -> impl Iterator<Item = &TunnelPeer> {
    let managers = answer.managers.iter();
    managers.filter_map(|manager| manager.peer.as_ref())
}

/// Whether no NAT is between this host and the managers. A host behind one needs no open port.
fn is_directly_connected(own: IpAddr, answer: &VisitResponse) -> bool {
    let is_local = |address: IpAddr| UdpSocket::bind((address.to_canonical(), 0)).is_ok();
    let seen = answer.seen_endpoint.parse::<SocketAddr>();
    is_local(own) && seen.is_ok_and(|seen| is_local(seen.ip()))
}

fn failure(answer: &VisitResponse, is_answered: bool, own: IpAddr, data_path_port: u16) -> String {
    let [first, spare] = tunnel_ports(data_path_port);
    if is_answered {
        return format!(
            "the managers' packets do not reach {own} on {first}/udp or {spare}/udp: open one of these ports on this host"
        );
    }
    let mut addresses = peers(answer).flat_map(TunnelPeer::own_addresses).peekable();
    if addresses.peek().is_none() {
        return "no manager is ready: run `skep swarm doctor` on one".to_owned();
    }
    if addresses.all(|address| address.is_ipv4() != own.is_ipv4()) {
        return format!(
            "its managers use another address family than {own}: give this host a --data-path-addr of theirs"
        );
    }
    if let Some(broken) = answer
        .managers
        .iter()
        .find(|manager| !manager.error.is_empty())
    {
        return format!(
            "the tunnel of {} does not work: {}",
            broken.name, broken.error
        );
    }
    let describe = |manager: &VisitedManager| {
        let peer = manager.peer.as_ref()?;
        let endpoint = SocketAddr::new(
            peer.own_addresses().next()?,
            peer.tunnel_port(data_path_port),
        );
        Some(format!("{} at {endpoint}/udp", manager.name))
    };
    let tried: Vec<String> = answer.managers.iter().filter_map(describe).collect();
    format!(
        "no tunnel of a manager answers ({}): open {first}/udp or {spare}/udp on the managers and on this host",
        list(tried.iter().map(String::as_str))
    )
}
