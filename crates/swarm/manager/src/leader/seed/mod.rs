//! The first objects of a swarm: the cluster, its first node, and its first networks.

use skep_objects::{
    ids::new_id,
    swarmkit::{
        Annotations, CaConfig, Certificate, Cluster, ClusterSpec, DispatcherConfig, Driver,
        EncryptionConfig, EncryptionKey, IpamConfig, IssuanceStatus, Network, NetworkSpec, Node,
        NodeRole, NodeSpec, OrchestrationConfig, RaftConfig, RootCa, TaskDefaults,
        encryption_key::Algorithm,
        issuance_status::State,
        node_spec::{Availability, Membership},
    },
    timestamp::duration_message,
};
use skep_rpc::RootDigest;
use skep_store::records::NamedRecord as _;
use skep_store::{Tx, TxError};

use super::keys::initial_keys;
use crate::{
    allocator::{HostSubnets, Pools, local_v6},
    backup::Restoration,
    ca::tokens::new_tokens,
    control::network::PREDEFINED_LABEL,
    defaults,
    encryption::Encryption,
    unlock::{MANAGER_SUBSYSTEM, follow_autolock, unlock_key},
};

/// Networks that exist on every node without being created. Services can use them.
const PREDEFINED: [&str; 2] = ["bridge", "host"];

/// The settings of a new swarm.
#[derive(Clone, Default)]
pub struct NewCluster {
    /// The cluster's spec. Unset parts get their defaults.
    pub spec: ClusterSpec,
    /// The root's certificate, PEM.
    pub root_cert: Vec<u8>,
    /// The root's key, PEM. Empty if an external CA has it.
    pub root_key: Vec<u8>,
    /// The address pools for networks. Empty for the default.
    pub default_address_pool: Vec<String>,
    /// Prefix length of those subnets; 0 for the default.
    pub subnet_size: u32,
    /// The subnets that the first host uses for itself, as [`skep_objects::SUBNETS_LABEL`] has them.
    pub host_subnets: String,
    /// UDP port of the data path; 0 for the default.
    pub data_path_port: u32,
    /// Whether the traffic between its nodes is encrypted.
    pub is_encrypted: bool,
    /// The unlock key, if managers lock themselves. The first manager's key file is already locked
    /// with it.
    pub unlock_key: Option<Vec<u8>>,
    /// A backup to restore. It replaces all fields above.
    pub restore: Option<Restoration>,
}

/// The keys stay out of logs.
impl std::fmt::Debug for NewCluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewCluster")
            .field("default_address_pool", &self.default_address_pool)
            .field("subnet_size", &self.subnet_size)
            .field("data_path_port", &self.data_path_port)
            .field("restores", &self.restore.is_some())
            .finish_non_exhaustive()
    }
}

/// The manager that writes the first objects.
#[derive(Debug, Clone)]
pub struct Founder<'a> {
    pub node_id: &'a str,
    /// The cluster's id in its certificate.
    pub cluster_id: &'a str,
    pub certificate: &'a [u8],
    /// Whether the node accepts tasks.
    pub availability: Availability,
}

/// Creates the objects that are missing. Only the manager that founds the swarm knows its settings;
/// `new` is none on all others.
pub fn seed(tx: &mut Tx, founder: &Founder<'_>, new: Option<&NewCluster>) -> Result<(), TxError> {
    if tx.the_cluster().is_none()
        && let Some(new) = new.filter(|new| new.restore.is_none())
    {
        let cluster = cluster(founder.cluster_id, new);
        let subnet = ingress_subnet(&cluster, &new.host_subnets);
        tx.create_cluster(cluster)?;
        tx.create_network(ingress(founder.cluster_id, subnet))?;
        if new.is_encrypted {
            Encryption::of_new_swarm().put(tx)?;
        }
    }
    if tx.node(founder.node_id).is_none() {
        let port = tx
            .the_cluster()
            .map_or(defaults::VXLAN_PORT, |cluster| cluster.vxlanudp_port);
        tx.create_node(Node {
            vxlanudp_port: port,
            ..own_node(founder)
        })?;
    }
    for name in PREDEFINED {
        if tx.network_by_name(name).is_none() {
            tx.create_network(predefined(name))?;
        }
    }
    Ok(())
}

fn cluster(id: &str, new: &NewCluster) -> Cluster {
    let (keys, clock) = initial_keys();
    let or = |value: u32, default: u32| if value == 0 { default } else { value };
    let mut cluster = Cluster {
        id: id.to_owned(),
        spec: Some(with_defaults(new.spec.clone())),
        root_ca: Some(RootCa {
            ca_key: new.root_key.clone(),
            ca_cert: new.root_cert.clone(),
            ca_cert_hash: RootDigest::of(&new.root_cert).to_hash_string(),
            join_tokens: Some(new_tokens(&new.root_cert)),
            ..RootCa::default()
        }),
        network_bootstrap_keys: keys,
        encryption_key_lamport_clock: clock,
        default_address_pool: new.default_address_pool.clone(),
        subnet_size: or(new.subnet_size, defaults::SUBNET_SIZE),
        vxlanudp_port: or(new.data_path_port, defaults::VXLAN_PORT),
        ..Cluster::default()
    };
    if cluster.default_address_pool.is_empty() {
        cluster
            .default_address_pool
            .push(defaults::ADDRESS_POOL.to_owned());
    }
    if let Some(key) = &new.unlock_key {
        cluster.unlock_keys.push(EncryptionKey {
            subsystem: MANAGER_SUBSYSTEM.to_owned(),
            algorithm: Algorithm::Aes128Gcm.into(),
            key: key.clone(),
            lamport_time: 0,
        });
    }
    follow_autolock(&mut cluster, false);
    tracing::info!(
        cluster.id = id,
        is_locked = unlock_key(&cluster).is_some(),
        "new swarm created"
    );
    cluster
}

fn with_defaults(mut spec: ClusterSpec) -> ClusterSpec {
    spec.annotations.get_or_insert_default().name = defaults::CLUSTER_NAME.to_owned();
    spec.orchestration.get_or_insert(OrchestrationConfig {
        task_history_retention_limit: defaults::TASK_HISTORY,
    });
    spec.raft.get_or_insert(RaftConfig {
        snapshot_interval: defaults::SNAPSHOT_INTERVAL,
        keep_old_snapshots: 0,
        log_entries_for_slow_followers: defaults::LOG_ENTRIES_FOR_SLOW_FOLLOWERS,
        heartbeat_tick: defaults::HEARTBEAT_TICK,
        election_tick: defaults::ELECTION_TICK,
    });
    let dispatcher = spec
        .dispatcher
        .get_or_insert_with(DispatcherConfig::default);
    dispatcher
        .heartbeat_period
        .get_or_insert(duration_message(defaults::HEARTBEAT_PERIOD));
    let ca = spec.ca_config.get_or_insert_with(CaConfig::default);
    ca.node_cert_expiry
        .get_or_insert(duration_message(defaults::NODE_CERT_EXPIRY));
    spec.task_defaults.get_or_insert_with(TaskDefaults::default);
    spec.encryption_config
        .get_or_insert_with(EncryptionConfig::default);
    spec
}

fn own_node(founder: &Founder<'_>) -> Node {
    let role = NodeRole::Manager.into();
    Node {
        id: founder.node_id.to_owned(),
        role,
        spec: Some(NodeSpec {
            annotations: Some(Annotations::default()),
            desired_role: role,
            membership: Membership::Accepted.into(),
            availability: founder.availability.into(),
        }),
        certificate: Some(Certificate {
            role,
            cn: founder.node_id.to_owned(),
            status: Some(IssuanceStatus {
                state: State::Issued.into(),
                err: String::new(),
            }),
            certificate: founder.certificate.to_vec(),
            csr: Vec::new(),
        }),
        ..Node::default()
    }
}

/// The subnet of the ingress network. It is chosen before the node has reported which subnets it uses. The host
/// itself is on that network, so an overlap would make its own neighbours unreachable.
fn ingress_subnet(cluster: &Cluster, host_subnets: &str) -> IpamConfig {
    let next = |used: &str| {
        let mut pools = Pools::new(&cluster.default_address_pool, cluster.subnet_size);
        pools.avoid(HostSubnets::parse(used));
        pools.take_next("ingress")
    };
    let chosen = next(host_subnets).filter(|subnet| next("").as_ref() != Some(subnet));
    IpamConfig {
        subnet: chosen.map(|subnet| subnet.to_string()).unwrap_or_default(),
        ..IpamConfig::default()
    }
}

/// Creates the network of the routing mesh. It has a subnet of each address family, so that clients
/// of both keep their own addresses. The spec does not enable IPv6, so a dockerd ignores that
/// subnet.
fn ingress(cluster_id: &str, subnet: IpamConfig) -> Network {
    let annotations = Annotations::named("ingress");
    let spec = NetworkSpec {
        annotations: Some(annotations),
        ingress: true,
        driver_config: Some(Driver::default()),
        ipam: Some(skep_objects::swarmkit::IpamOptions {
            driver: Some(Driver::default()),
            configs: vec![subnet, local_v6(cluster_id)],
        }),
        ..NetworkSpec::default()
    };
    Network {
        id: new_id(),
        spec: Some(spec),
        ..Network::default()
    }
}

fn predefined(name: &str) -> Network {
    let labels = [(PREDEFINED_LABEL.to_owned(), "true".to_owned())].into();
    let annotations = Annotations {
        name: name.to_owned(),
        labels,
        ..Annotations::default()
    };
    let driver = Driver::named(name);
    let spec = NetworkSpec {
        annotations: Some(annotations),
        driver_config: Some(driver),
        ..NetworkSpec::default()
    };
    Network {
        id: new_id(),
        spec: Some(spec),
        ..Network::default()
    }
}

#[cfg(test)]
mod tests;
