//! The networks that this node shares with others: the managers' endpoint tables, and what of them is in the
//! kernel.

mod filter;
mod ingress;
mod ipsec;
mod namespaces;
mod peers;
mod services;
pub(crate) mod tunnel_plan;
mod tunnel_trial;
mod wireguard;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use skep_objects::encryption::VXLAN_OVERHEAD;
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints, TunnelMode, TunnelPlan};

use self::ipsec::KernelIpsec;
use crate::config::NetConfig;
use crate::endpoint_table::{NetworkTable, TableChange};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::ingress::{Ingress, IngressSpec};
use crate::overlay::wireguard::process::ProcessControl;
use crate::overlay::wireguard::{NodeKey, WantedPeer, WireGuard, tunnel};
use crate::overlay::{
    ETHERNET_MTU, InheritedFilter, IpsecKey, Journal, MIN_IPV6_MTU, Mtu, Overlay, SwarmSpec,
    Tunnel, VxlanFilter, find_data_path, raise_neighbour_limits,
};
use crate::warning::Warning;

/// The other nodes on encrypted networks, by their ids.
type TunnelNodes = BTreeMap<String, WantedPeer>;

#[derive(Debug)]
pub(crate) struct SwarmNetworks {
    /// This node in the swarm; `None` outside of one.
    spec: Option<SwarmSpec>,
    pub overlays: BTreeMap<String, Overlay>,
    /// Networks whose interfaces another program makes. Of those that span the swarm there are endpoint tables too.
    pub foreign: BTreeSet<String>,
    /// Endpoint tables by network; they may come before their networks.
    pub tables: BTreeMap<String, NetworkTable>,
    pub ingress: Option<Ingress>,
    /// The networks that are not set up completely, with their warnings. They are tried again.
    pub incomplete: BTreeMap<String, BTreeSet<Warning>>,
    /// The node's place on the ingress network, if setting it up failed. It is tried again too.
    pub failed_ingress: Option<IngressSpec>,
    /// The last messages of the managers, on disk.
    journal: Journal,
    /// Whether the managers have sent a message since the daemon started.
    pub has_current_tables: bool,
    /// MTU beneath overlay networks.
    underlay_mtu: u32,
    /// Whether firewall rules are written, for IPv4 and for IPv6.
    has_rules: [bool; 2],
    filter: VxlanFilter,
    /// It stays in the filter until the sweep, because this daemon learns of its networks and nodes one by one.
    inherited: InheritedFilter,
    /// The routers that the filter accepts beside the nodes.
    routers: BTreeSet<IpAddr>,
    /// Addresses of nodes that came or went since the filter was synced.
    changed_sources: BTreeSet<IpAddr>,
    wireguard: Option<WireGuard>,
    tunnel_process: ProcessControl,
    /// Whether and how the swarm is encrypted; `None` until the managers have said so.
    pub plan: Option<TunnelPlan>,
    pub plan_path: PathBuf,
    ipsec: KernelIpsec,
    ipsec_keys: BTreeSet<IpsecKey>,
    /// Whether what an earlier run of the daemon left is removed: until then there may be networks that are not known.
    is_swept: bool,
    node_key: NodeKey,
    key_path: PathBuf,
    /// The folder where namespaces are pinned.
    pins: PathBuf,
}

impl SwarmNetworks {
    /// Reads what an earlier run of the daemon left.
    pub fn open(
        config: &NetConfig,
        host: &mut HostNamespace,
        pins: &Path,
        tunnel_process: ProcessControl,
    ) -> Result<SwarmNetworks, NetError> {
        let (journal, messages) = Journal::open(&config.exec_root);
        let failed = NetError::netlink("read the filter of VXLAN packets");
        let (filter, inherited) = VxlanFilter::open(host).map_err(failed)?;
        let key_path = config.exec_root.join("wireguard.key");
        Ok(SwarmNetworks {
            spec: None,
            overlays: BTreeMap::new(),
            foreign: BTreeSet::new(),
            tables: tables_of(&messages),
            ingress: None,
            incomplete: BTreeMap::new(),
            failed_ingress: None,
            journal,
            has_current_tables: false,
            underlay_mtu: ETHERNET_MTU,
            has_rules: config.rules,
            filter,
            inherited,
            routers: BTreeSet::new(),
            changed_sources: BTreeSet::new(),
            wireguard: None,
            tunnel_process,
            plan: tunnel_plan::load(&config.tunnel_plan),
            plan_path: config.tunnel_plan.clone(),
            ipsec: KernelIpsec::default(),
            ipsec_keys: BTreeSet::new(),
            is_swept: false,
            node_key: NodeKey::load_or_create(
                &key_path,
                &tunnel_plan::key_path(&config.tunnel_plan),
            )?,
            key_path,
            pins: pins.to_owned(),
        })
    }

    /// Sets this node's place in the swarm. Returns whether it changed: then all networks are to be synced.
    pub fn join(&mut self, host: &mut HostNamespace, spec: SwarmSpec) -> Result<bool, NetError> {
        let (data_path_addr, mtu) = find_data_path(host, spec.data_path_addr)?;
        self.underlay_mtu = mtu;
        let spec = Some(SwarmSpec {
            data_path_addr,
            ..spec
        });
        if self.spec == spec {
            return Ok(false);
        }
        self.spec = spec;
        // The node may be behind NAT now.
        self.filter.written = None;
        raise_neighbour_limits(Path::new("/proc/sys/net"));
        let namespaces = self.overlays.values_mut();
        for namespace in namespaces.filter_map(|overlay| overlay.namespace.as_mut()) {
            namespace.reconnect_later();
        }
        Ok(true)
    }

    pub fn has_joined(&self) -> bool {
        self.spec.is_some()
    }

    /// Forgets this node's place in the swarm. Returns whether it had one.
    pub fn leave(&mut self) -> bool {
        self.spec.take().is_some()
    }

    /// Removes all endpoint tables, in memory and on disk.
    pub fn forget_tables(&mut self) {
        self.underlay_mtu = ETHERNET_MTU;
        self.tables.clear();
        if let Err(error) = self.journal.remove() {
            tracing::warn!(%error, "removing the endpoint tables of the swarm from disk failed");
        }
    }

    /// Whether it is the network of the routing mesh.
    pub fn is_ingress(&self, network_id: &str) -> bool {
        let overlay = self.overlays.get(network_id);
        overlay.is_some_and(|overlay| overlay.spec.ingress)
    }

    /// Whether containers on it reach services by their virtual addresses.
    pub fn has_service_addresses(&self, network_id: &str) -> bool {
        let is_here = self.overlays.contains_key(network_id) || self.foreign.contains(network_id);
        is_here && !self.is_ingress(network_id) && self.tables.contains_key(network_id)
    }

    pub fn tunnel_of(&self, network_id: &str) -> Result<Tunnel, NetError> {
        let mut tunnel = self.tunnel_over(network_id, ETHERNET_MTU)?;
        let overlay = self.overlays.get(network_id).into_iter();
        let mut subnets = overlay.flat_map(|overlay| &overlay.spec.subnets);
        if subnets.any(|it| !it.subnet.is_ipv4()) {
            tunnel.mtu = tunnel.mtu.max(MIN_IPV6_MTU);
        }
        Ok(tunnel)
    }

    pub fn mtu_of(&self, network_id: &str) -> Result<Mtu, NetError> {
        let path = self.tunnel_over(network_id, self.underlay_mtu)?.mtu;
        Ok(Mtu {
            link: self.tunnel_of(network_id)?.mtu,
            path: self.swarm_mtu().map_or(path, |limit| path.min(limit)),
        })
    }

    /// The largest packet of a container that fits all paths, while this node sends through the tunnel.
    pub fn swarm_mtu(&self) -> Option<u32> {
        let settings = self.plan.as_ref()?.settings?;
        let sends = settings.mode() >= TunnelMode::Sending;
        sends.then(|| settings.mtu.saturating_sub(VXLAN_OVERHEAD))
    }

    /// `default_mtu` is that of the underlay, unless the network's options say otherwise.
    fn tunnel_over(&self, network_id: &str, default_mtu: u32) -> Result<Tunnel, NetError> {
        let unknown = || NetError::UnknownNetwork(network_id.to_owned());
        let node = self.spec.as_ref().ok_or(NetError::NoSwarm)?;
        let spec = &self.overlays.get(network_id).ok_or_else(unknown)?.spec;
        let mtu = match spec.underlay_mtu {
            0 => default_mtu,
            mtu => mtu,
        };
        Ok(if spec.encrypted {
            tunnel(node, mtu)
        } else {
            Tunnel::plain(node, mtu)
        })
    }

    pub fn endpoint_tables(&self) -> Vec<NetworkEndpoints> {
        let tables = self.tables.iter();
        tables.map(|(id, table)| table.to_message(id)).collect()
    }

    /// The endpoint table of a network; empty before the managers have sent it.
    pub fn endpoints_of(&self, network_id: &str) -> NetworkEndpoints {
        let table = self.tables.get(network_id);
        let message = table.map(|table| table.to_message(network_id));
        message.unwrap_or_default()
    }

    /// The networks that a message with all tables does not have any more.
    pub fn tables_missing_in(&self, message: &EndpointsMessage) -> Vec<NetworkEndpoints> {
        if !message.complete {
            return Vec::new();
        }
        let networks = message.networks.iter();
        let kept: BTreeSet<&str> = networks.map(|it| it.network_id.as_str()).collect();
        let missing = self.tables.keys().filter(|id| !kept.contains(id.as_str()));
        let gone = missing.map(|id| NetworkEndpoints {
            network_id: id.clone(),
            gone: true,
            ..NetworkEndpoints::default()
        });
        gone.collect()
    }

    /// Merges a message into the table of a network. Returns what changed, or `None` if the table is new.
    pub fn merge(
        &mut self,
        host: &HostNamespace,
        message: &NetworkEndpoints,
    ) -> Option<TableChange> {
        let own = self.for_this_node(host, message);
        let message = own.as_ref().unwrap_or(message);
        let id = &message.network_id;
        let is_new = !self.tables.contains_key(id);
        // Also an empty one: no table would mean that the managers have not sent it yet.
        let table = self.tables.entry(id.clone()).or_default();
        let changed = if message.gone {
            table.clear()
        } else {
            table.merge(message)
        };
        self.changed_sources.extend(&changed.sources);
        (!is_new).then_some(changed)
    }

    /// Forgets the table of a network that is not on this node, once the managers have removed all that
    /// was in it.
    pub fn drop_empty_table(&mut self, network_id: &str) {
        let is_here = self.overlays.contains_key(network_id);
        let table = self.tables.get(network_id);
        if !is_here && table.is_some_and(|table| *table == NetworkTable::default()) {
            self.tables.remove(network_id);
        }
    }

    /// Stores a message of the managers, so that a restart without a manager knows it.
    pub fn store(&mut self, message: &EndpointsMessage) {
        self.has_current_tables = true;
        let tables = &self.tables;
        let stored = self.journal.append(message, || EndpointsMessage {
            complete: true,
            networks: tables
                .iter()
                .map(|(id, table)| table.to_message(id))
                .collect(),
            ..EndpointsMessage::default()
        });
        if let Err(error) = stored {
            tracing::warn!(%error, "writing endpoint tables to disk failed: a restart without a manager would miss this change");
        }
    }

    pub fn warnings(&self) -> impl Iterator<Item = Warning> {
        let busy = self.ingress.iter().flat_map(Ingress::busy_ports);
        let busy = busy.map(|port| Warning::IngressPortBusy {
            port: port.to_string(),
        });
        self.incomplete.values().flatten().cloned().chain(busy)
    }

    /// Whether something could not be set up.
    pub fn needs_retry(&self) -> bool {
        !self.incomplete.is_empty()
            || self.failed_ingress.is_some()
            || self.is_tunnel_broken()
            || self.warnings().next().is_some()
    }

    /// Records a warning until the network is synced again or closed.
    fn warn(&mut self, network_id: &str, warning: Option<Warning>) {
        if let Some(warning) = warning {
            let warnings = self.incomplete.entry(network_id.to_owned()).or_default();
            warnings.insert(warning);
        }
    }
}

/// The tables that these messages lead to, one after the other.
fn tables_of(messages: &[EndpointsMessage]) -> BTreeMap<String, NetworkTable> {
    let mut tables: BTreeMap<String, NetworkTable> = BTreeMap::new();
    for message in messages {
        if message.complete {
            tables.clear();
        }
        for network in &message.networks {
            let table = tables.entry(network.network_id.clone()).or_default();
            if network.gone {
                table.clear();
            } else {
                table.merge(network);
            }
        }
    }
    tables
}
