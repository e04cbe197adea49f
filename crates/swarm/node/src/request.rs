//! Validates the requests for init and join before anything is changed.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use skep_manager::{NewCluster, certify_founder};
use skep_objects::api::swarm::{InitRequest, JoinRequest};
use skep_objects::convert::{node, swarm};
use skep_objects::ids::new_id;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::timestamp;
use skep_rpc::{Credentials, JoinToken, NODE_LIFE, SigningRoot};
use time::{Duration, OffsetDateTime};

use super::SwarmConfig;
use super::address::with_default_port;
use super::address_change::{current_addresses, note_interfaces};
use super::error::SwarmError;
use super::state::{PendingJoin, Settings};

const DATA_PATH_PORTS: std::ops::RangeInclusive<u32> = 1024..=49151;
const MAX_SUBNET_SIZE: u32 = 29;
const DEFAULT_SUBNET_SIZE: u32 = 24;
/// The managers' answer to a missing or rotated token.
const NO_TOKEN: &str = "rpc error: code = InvalidArgument desc = A valid join token is necessary to \
                        join this cluster";

fn invalid(text: impl Into<String>) -> SwarmError {
    SwarmError::Invalid(text.into())
}

/// Refuses an address that the host does not have, as dockerd does at init and join.
pub(super) fn refuse_empty(what: &str, addr: &str) -> Result<(), SwarmError> {
    match addr {
        "" => Err(invalid(format!(
            "invalid {what} \"\": invalid empty address"
        ))),
        _ => Ok(()),
    }
}

/// The parameters of a new swarm.
pub(super) struct NewSwarm {
    pub(super) settings: Settings,
    pub(super) new_cluster: NewCluster,
    pub(super) availability: Availability,
}

/// Checks an init request.
pub(super) fn init(config: &SwarmConfig, request: &InitRequest) -> Result<NewSwarm, SwarmError> {
    let availability = availability(&request.availability)?;
    if !matches!(request.spec.name.as_str(), "" | "default") {
        return Err(invalid("swarm spec must be named \"default\""));
    }
    let addresses = current_addresses(config)?;
    let listen = addresses.listen(&request.listen_addr)?;
    let default = config.default_advertise_addr.as_deref();
    let advertise = addresses.advertise(&request.advertise_addr, default, listen)?;
    let mut settings = Settings::new(listen, advertise);
    settings.data_path_addr = addresses.data_path(&request.data_path_addr)?;
    note_interfaces(&mut settings, &addresses);
    if request.data_path_port != 0 && !DATA_PATH_PORTS.contains(&request.data_path_port) {
        return Err(invalid(
            "Datapath port number is not in valid range (1024-49151)",
        ));
    }
    let pools = request.default_addr_pool.clone().unwrap_or_default();
    check_pools(&pools, request.subnet_size)?;
    let mut asked = request.spec.clone();
    asked.encryption_config.auto_lock_managers |= request.auto_lock_managers;
    let spec = swarm::to_spec(asked, swarm::default_spec()).map_err(|e| invalid(e.to_string()))?;
    let ca = spec.ca_config.clone().unwrap_or_default();
    let new_cluster = NewCluster {
        root_cert: ca.signing_ca_cert,
        root_key: ca.signing_ca_key,
        is_encrypted: !skep_objects::encryption::is_plain_text_chosen(&spec),
        spec,
        default_address_pool: pools,
        subnet_size: request.subnet_size,
        host_subnets: skep_engine::host_subnets(),
        data_path_port: request.data_path_port,
        unlock_key: None,
        restore: None,
    };
    Ok(NewSwarm {
        settings,
        new_cluster,
        availability,
    })
}

/// Creates the root CA, unless it was given, and this node's certificate.
pub(super) fn found(mut new: NewCluster) -> Result<(Credentials, NewCluster), SwarmError> {
    let now = OffsetDateTime::now_utc();
    let refused = |e: &dyn std::fmt::Display| invalid(format!("invalid CA certificate: {e}"));
    let root = if new.root_cert.is_empty() {
        SigningRoot::create(now).map_err(|e| refused(&e))?
    } else {
        SigningRoot::new(&new.root_cert, &new.root_key, b"").map_err(|e| refused(&e))?
    };
    let expiry = new
        .spec
        .ca_config
        .as_ref()
        .and_then(|ca| ca.node_cert_expiry.as_ref());
    let life = expiry
        .map(timestamp::duration)
        .and_then(|d| Duration::try_from(d).ok())
        .unwrap_or(NODE_LIFE);
    let cluster_id = match &new.restore {
        Some(restoration) => restoration.cluster_id().to_owned(),
        None => new_id(),
    };
    let credentials = certify_founder(&root, &cluster_id, life, now).map_err(|e| refused(&e))?;
    new.root_cert = root.cert_pem().to_vec();
    new.root_key = root.key_pem().into_bytes();
    Ok((credentials, new))
}

/// Checks a join request.
pub(super) fn join(config: &SwarmConfig, request: &JoinRequest) -> Result<Settings, SwarmError> {
    let availability = availability(&request.availability)?;
    refuse_empty("ListenAddr", &request.listen_addr)?;
    let mut remotes = Vec::new();
    for remote in request.remote_addrs.iter().flatten() {
        refuse_empty("remoteAddr", remote)?;
        let bad = || invalid(format!("invalid remote address {remote:?}"));
        remotes.push(with_default_port(remote).ok_or_else(bad)?);
    }
    if remotes.is_empty() {
        return Err(invalid("at least 1 RemoteAddr is required to join"));
    }
    if request.join_token.is_empty() {
        return Err(invalid(NO_TOKEN));
    }
    JoinToken::parse(&request.join_token).map_err(|e| invalid(e.to_string()))?;
    let addresses = current_addresses(config)?;
    let listen = addresses.listen(&request.listen_addr)?;
    let told = request.advertise_addr.as_str();
    let default = config.default_advertise_addr.as_deref();
    // By default this is the source address of packets to the manager.
    let is_given = !told.is_empty() || default.is_some_and(|d| !d.is_empty());
    let routed = remotes.first().and_then(|remote| source_address(remote));
    let advertise = match routed {
        Some(ip) if !is_given && listen.ip().is_unspecified() => SocketAddr::new(ip, listen.port()),
        _ => addresses.advertise(told, default, listen)?,
    };
    let mut settings = Settings::new(listen, advertise);
    settings.data_path_addr = addresses.data_path(&request.data_path_addr)?;
    note_interfaces(&mut settings, &addresses);
    settings.joining = Some(PendingJoin {
        remotes,
        token: request.join_token.clone(),
        availability: availability.into(),
    });
    Ok(settings)
}

/// The address that packets to `remote` leave from; nothing is sent.
fn source_address(remote: &str) -> Option<IpAddr> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    let is_connected = socket.connect(remote).is_ok();
    let socket = if is_connected {
        socket
    } else {
        let socket = UdpSocket::bind("[::]:0").ok()?;
        socket.connect(remote).ok()?;
        socket
    };
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_unspecified()).then_some(ip)
}

fn availability(text: &str) -> Result<Availability, SwarmError> {
    if text.is_empty() {
        return Ok(Availability::Active);
    }
    node::to_availability(text).map_err(|e| invalid(e.to_string()))
}

fn check_pools(pools: &[String], subnet_size: u32) -> Result<(), SwarmError> {
    if pools.is_empty() {
        return Ok(());
    }
    let size = if subnet_size == 0 {
        DEFAULT_SUBNET_SIZE
    } else {
        subnet_size
    };
    if size > MAX_SUBNET_SIZE {
        return Err(invalid(format!("subnet size is out of range: {size}")));
    }
    let mut seen: Vec<(u32, u32)> = Vec::new();
    for pool in pools {
        let (base, prefix) =
            parse_pool(pool).ok_or_else(|| invalid(format!("invalid base pool {pool}")))?;
        if prefix > size {
            return Err(invalid(format!(
                "invalid CIDR: {pool:?}. Subnet size is too small for pool: {size}"
            )));
        }
        let overlaps = |(other, length): &(u32, u32)| {
            let mask = mask(prefix.min(*length));
            (base & mask) == (other & mask)
        };
        if seen.iter().any(overlaps) {
            return Err(invalid(format!(
                "invalid default address pools: {pool} overlaps another"
            )));
        }
        seen.push((base, prefix));
    }
    Ok(())
}

fn mask(prefix: u32) -> u32 {
    u32::MAX.checked_shl(32 - prefix).unwrap_or(0)
}

fn parse_pool(text: &str) -> Option<(u32, u32)> {
    let (base, prefix) = text.split_once('/')?;
    let base: std::net::Ipv4Addr = base.parse().ok()?;
    let prefix: u32 = prefix.parse().ok()?;
    (prefix <= 32).then(|| (u32::from(base), prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(pools: &[&str], size: u32, expect: Option<&str>) {
        let pools: Vec<String> = pools.iter().map(|p| (*p).to_owned()).collect();
        let got = check_pools(&pools, size).err().map(|e| e.to_string());
        assert_eq!(got.as_deref(), expect);
    }

    #[test]
    fn pools_are_checked() {
        check(&[], 0, None);
        check(&["10.10.0.0/16", "10.20.0.0/16"], 24, None);
        check(&["10.0.0.0/8"], 30, Some("subnet size is out of range: 30"));
        check(
            &["10.0.0.0/25"],
            0,
            Some("invalid CIDR: \"10.0.0.0/25\". Subnet size is too small for pool: 24"),
        );
        check(
            &["10.0.0.0/8", "10.1.0.0/16"],
            0,
            Some("invalid default address pools: 10.1.0.0/16 overlaps another"),
        );
        check(&["nonsense"], 0, Some("invalid base pool nonsense"));
    }

    #[test]
    fn loopback_is_reached_from_loopback() {
        assert!(source_address("127.0.0.1:2377").unwrap().is_loopback());
        assert_eq!(source_address("nonsense"), None);
    }
}
