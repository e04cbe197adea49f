//! Networks of one host, including this host's part of the swarm's networks.
//!
//! Local networks have records on disk. Overlay networks come from the managers and are kept in memory
//! only. `skep-net` manages the kernel's side. The engine assigns the addresses of local networks;
//! after a restart it reads them from the states of running containers.

mod address_plugin;
mod addresses;
mod attachments;
mod bridge_address;
mod connect;
mod containers;
mod create;
mod default_bridge;
mod endpoint_settings;
mod endpoints;
mod ipsec;
mod kernel;
mod lease;
mod options;
mod plan;
mod plugin;
mod pools;
mod prune;
mod publishing;
mod queries;
mod record;
mod shared_wire;
mod swarm;
mod swarm_plugin;
mod swarm_record;
mod swarm_view;
mod view;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::{Mutex, MutexGuard};

pub use skep_net::{Cidr, PROXY_UID};
use skep_net::{Net, NetConfig};
use skep_objects::ErrorKind;
use skep_objects::api::network as api;
use skep_plugin::{PluginUse, Plugins};
use tokio::sync::watch;

use crate::config::EngineConfig;
use crate::error::{EngineError, Result};
use crate::events::Events;
use crate::interface::SwarmInfo;
use address_plugin::GivenAddresses;
use addresses::Addresses;
pub use addresses::subnet_status;
pub use attachments::{AttachRequest, Attacher, Attachment, Attachments, PendingRequest};
pub(crate) use containers::ConnectedContainers;
pub(crate) use endpoint_settings::names_of;
use kernel::refused;
pub(crate) use lease::{JoinedLease, Lease, Member};
pub use pools::host_subnets;
pub use prune::prunable;
pub(crate) use publishing::Publishing;
pub(crate) use record::NetworkRecord;

/// The network that connects containers on swarm networks to the outside.
pub(crate) const GATEWAY_BRIDGE: &str = "docker_gwbridge";

/// The networks of one host. A cheap clone.
#[derive(Debug, Clone)]
pub struct Networks(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    config: Arc<EngineConfig>,
    net: Net,
    events: Events,
    plugins: Plugins,
    state: Mutex<State>,
    /// Held while networks are made and removed, so that two never get the same subnet.
    changes: tokio::sync::Mutex<()>,
    /// Held until endpoint tables are applied, also if the session that brought them has ended. So they cannot overtake
    /// those of the next session, or pile up behind a busy kernel.
    applying_endpoints: Arc<tokio::sync::Mutex<()>>,
    containers: OnceLock<Weak<dyn ConnectedContainers>>,
    /// None until the daemon has its swarm node.
    attacher: watch::Sender<Option<Arc<dyn Attacher>>>,
    attachments: Attachments,
    /// Whether the addresses of all containers that ran before the daemon are known.
    are_members_counted: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    by_id: BTreeMap<String, Arc<NetworkRecord>>,
    addresses: Addresses,
    /// By network id, then by container id.
    members: BTreeMap<String, BTreeMap<String, api::EndpointResource>>,
    /// Counts networks among the users of their plugins, by network id.
    plugin_uses: BTreeMap<String, Vec<PluginUse>>,
    /// By network id. Read while a plugin is notified of an endpoint's end, so that the network's end comes after it.
    farewells: BTreeMap<String, Arc<tokio::sync::RwLock<()>>>,
    /// Addresses that plugins have given out, by network id.
    given: BTreeMap<String, Arc<GivenAddresses>>,
    swarm: Option<SwarmInfo>,
    /// This node's addresses by network id.
    node_addresses: BTreeMap<String, Vec<String>>,
}

impl Networks {
    /// Reads the local networks and makes the three that every host has.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub(crate) async fn open(
        config: Arc<EngineConfig>,
        events: Events,
        plugins: Plugins,
    ) -> Result<Self> {
        let dir = config.data_root.join("networks");
        std::fs::create_dir_all(&dir).map_err(EngineError::io("create", &dir))?;
        skep_files::remove_unfinished(&dir);
        let mut by_id = BTreeMap::new();
        for entry in std::fs::read_dir(&dir).map_err(EngineError::io("read", &dir))? {
            let path = entry.map_err(EngineError::io("read", &dir))?.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            match NetworkRecord::load(&path) {
                Ok(record) => {
                    by_id.insert(record.id.clone(), Arc::new(record));
                }
                Err(error) => {
                    tracing::error!(network.file = %path.display(), %error, "reading the record of a network failed; the network is dropped and can be re-created with the same name");
                    let _ = std::fs::rename(&path, path.with_extension("json.damaged"));
                }
            }
        }
        let mut net = NetConfig::new(&config.exec_root, crate::instance::name(&config)?);
        net.upstream_dns = config.dns.iter().filter_map(|ip| ip.parse().ok()).collect();
        net.ip_forward = config.ip_forward;
        net.forward_drop = config.forward_drop;
        net.rules = config.firewall_rules;
        net.tunnel_plan = dir.join("tunnel-plan");
        net.tunnel_launcher = swarm::TUNNEL_LAUNCHER;
        let net = Net::open(net).map_err(|error| refused("open the network", &error))?;
        let networks = Self(Arc::new(Inner {
            dir,
            config,
            net,
            events,
            plugins,
            state: Mutex::new(State {
                by_id,
                ..State::default()
            }),
            changes: tokio::sync::Mutex::default(),
            applying_endpoints: Arc::default(),
            containers: OnceLock::new(),
            attacher: watch::Sender::default(),
            attachments: Attachments::default(),
            are_members_counted: AtomicBool::default(),
        }));
        networks.make_predefined().await?;
        Ok(networks)
    }

    /// Tells where containers are found; called once.
    pub(crate) fn set_containers(&self, containers: Weak<dyn ConnectedContainers>) {
        let _ = self.0.containers.set(containers);
    }

    fn containers(&self) -> Result<Arc<dyn ConnectedContainers>> {
        self.0
            .containers
            .get()
            .and_then(Weak::upgrade)
            .ok_or_else(|| {
                EngineError::refused(ErrorKind::Unavailable, "the engine is shutting down")
            })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// The kernel's side.
    pub(crate) fn net(&self) -> &Net {
        &self.0.net
    }

    /// A network by id, name, or the unique beginning of an id.
    pub(crate) fn find(&self, reference: &str) -> Result<Arc<NetworkRecord>> {
        let state = self.state();
        if let Some(network) = state.by_id.get(reference) {
            return Ok(network.clone());
        }
        let named = state.only(reference, |network| network.name == reference);
        match named {
            Err(error) if error.kind() == ErrorKind::NotFound && !reference.is_empty() => {
                state.only(reference, |network| network.id.starts_with(reference))
            }
            named => named,
        }
    }

    /// The same for a container. The beginning of a swarm network's id is left to the managers: it may be the name of
    /// a network that this host does not have yet.
    pub(crate) fn find_for_container(&self, reference: &str) -> Result<Arc<NetworkRecord>> {
        let network = self.find(reference)?;
        match network.is_of_swarm() && network.id != reference {
            true => self.named(reference),
            false => Ok(network),
        }
    }

    /// A network by its name alone.
    pub(crate) fn named(&self, name: &str) -> Result<Arc<NetworkRecord>> {
        self.state().only(name, |network| network.name == name)
    }

    /// Endpoints by their networks' names, however the networks were named, with the ids of those that are
    /// known.
    pub(crate) fn by_name(
        &self,
        wanted: BTreeMap<String, api::EndpointSettings>,
    ) -> BTreeMap<String, api::EndpointSettings> {
        let named = |(name, mut settings): (String, api::EndpointSettings)| match self
            .find_for_container(&name)
        {
            Ok(network) => {
                if settings.network_id.is_empty() {
                    settings.network_id.clone_from(&network.id);
                }
                (network.name.clone(), settings)
            }
            Err(_) => (name, settings),
        };
        wanted.into_iter().map(named).collect()
    }

    /// How ports of containers on a network are published.
    pub(crate) fn publishing(&self, network: &NetworkRecord) -> Result<Publishing> {
        Ok(Publishing {
            direct: self.0.config.allow_direct_routing,
            relay: self.0.config.userland_proxy,
            ..Publishing::of(network)?
        })
    }

    fn publish(&self, action: &str, network: &NetworkRecord, container: Option<&str>) {
        let mut attributes = BTreeMap::from([
            ("name".to_owned(), network.name.clone()),
            ("type".to_owned(), network.driver.clone()),
        ]);
        if let Some(container) = container {
            attributes.insert("container".to_owned(), container.to_owned());
        }
        self.0
            .events
            .publish("network", action, &network.id, attributes);
    }
}

impl State {
    /// The single network that matches; `asked` is the reference that the user gave.
    fn only(
        &self,
        asked: &str,
        is_meant: impl Fn(&NetworkRecord) -> bool,
    ) -> Result<Arc<NetworkRecord>> {
        let mut found = self.by_id.values().filter(|network| is_meant(network));
        match (found.next(), found.next()) {
            (Some(one), None) => Ok(one.clone()),
            (None, _) => Err(EngineError::not_found(format!("network {asked} not found"))),
            _ => Err(EngineError::invalid(format!(
                "network {asked} is ambiguous (2 matches found based on name)"
            ))),
        }
    }
}

impl Networks {
    /// Calls a container by its new name in what `inspect` shows.
    pub(crate) fn rename_member(&self, container: &str, name: &str) {
        let mut state = self.state();
        let members = state.members.values_mut();
        for member in members.filter_map(|members| members.get_mut(container)) {
            name.clone_into(&mut member.name);
        }
    }

    /// Whether a container is counted as a member of a network.
    pub(crate) fn is_member(&self, network: &str, container: &str) -> bool {
        self.state()
            .members
            .get(network)
            .is_some_and(|members| members.contains_key(container))
    }
}
