//! [`Net`]: the interface to the kernel's network for one daemon.

mod firewall_watch;
mod firewalld_watch;
mod inner;
mod key_rotation;
mod retry;
mod routing_watch;
mod swarm_tunnel;
mod sweep;

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use skep_netlink::route::InterfaceStats;
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints};

use self::inner::Inner;
pub use self::swarm_tunnel::SwarmTunnel;
use crate::bridge::{BridgeSpec, ExistingBridge, existing_bridge};
use crate::config::NetConfig;
use crate::dns::DnsSpec;
use crate::endpoint::{Endpoint, EndpointSpec};
use crate::error::NetError;
use crate::host_subnets::{UsedSubnets, used_subnets};
use crate::ingress::IngressSpec;
use crate::macvlan::MacvlanSpec;
use crate::overlay::{IpsecKey, OverlaySpec, SwarmSpec};
use crate::publish::{OpenPort, PortMapping, PublishedPort};
use crate::warning::Warning;

/// The kernel's network as one daemon manages it. Cheap to clone.
///
/// Methods block for milliseconds at most (kernel calls): call them through `spawn_blocking` in
/// async code. Each is idempotent. After a restart of the daemon the caller ensures its networks
/// and attaches its live endpoints again with the same specs, which adopts what is in the kernel
/// without disturbing it, and then calls [`Net::sweep`] once.
#[derive(Clone, Debug)]
pub struct Net(Arc<Inner>);

impl Net {
    /// Opens the host's network from the calling thread's namespace. Must run inside a tokio
    /// runtime, which then serves DNS.
    pub fn open(config: NetConfig) -> Result<Net, NetError> {
        Inner::open(&config).map(Net)
    }

    /// Creates and pins a network namespace with its loopback up. Returns the path of the pin. An
    /// existing one of this id is kept.
    pub fn create_netns(&self, id: &str) -> Result<PathBuf, NetError> {
        self.0.create_netns(id)
    }

    /// Like [`Net::create_netns`], with the namespace that a process has made: one in a user namespace has
    /// no rights over any other.
    pub fn adopt_netns(&self, id: &str, pid: i32) -> Result<PathBuf, NetError> {
        self.0.adopt_netns(id, pid)
    }

    /// Sets kernel parameters of a namespace, such as `net.ipv4.ip_unprivileged_port_start`.
    pub fn set_sysctls(&self, id: &str, values: &BTreeMap<String, String>) -> Result<(), NetError> {
        self.0.set_sysctls(id, values)
    }

    /// Where the namespace of this id is pinned.
    pub fn netns_path(&self, id: &str) -> PathBuf {
        self.0.pin(id)
    }

    /// Removes a namespace with all its endpoints, published ports and its name server.
    pub fn remove_netns(&self, id: &str) -> Result<(), NetError> {
        self.0.remove_netns(id)
    }

    /// Makes a bridge network as the spec says, or changes it to that.
    pub fn ensure_bridge(&self, spec: &BridgeSpec) -> Result<(), NetError> {
        self.0.ensure_bridge(spec)
    }

    /// Removes a bridge network; its endpoints were detached before. A bridge that was taken over
    /// stays.
    pub fn remove_bridge(&self, network_id: &str) -> Result<(), NetError> {
        self.0.remove_bridge(network_id)
    }

    /// Describes the bridge of this name, if it exists, for settings that a specification leaves open.
    pub fn existing_bridge(&self, name: &str) -> Result<Option<ExistingBridge>, NetError> {
        self.0
            .change(|state| existing_bridge(&mut state.host, name))
    }

    /// Marks an existing bridge as this daemon's, so that a network may configure and remove it.
    pub fn claim_bridge(&self, name: &str) -> Result<(), NetError> {
        self.0.change(|state| {
            let mark = crate::interface_names::alias(&state.host.instance, "");
            let marked = state.host.route.set_alias(name, &mark);
            marked.map_err(NetError::netlink(format!("mark bridge {name}")))
        })
    }

    /// Returns the host's own subnets, from its interfaces and from routes without a gateway, and the
    /// subnets that it has routes to. A container network with such a subnet would cut the host off
    /// from it.
    pub fn used_subnets(&self) -> Result<UsedSubnets, NetError> {
        let used = used_subnets(&mut self.0.state().host.route, |_| true);
        used.map_err(NetError::netlink("read addresses and routes"))
    }

    /// Makes sure that a macvlan or ipvlan network can be used: its parent is there, and the kernel makes such
    /// interfaces.
    pub fn ensure_macvlan(&self, spec: &MacvlanSpec) -> Result<(), NetError> {
        self.0.change(|state| state.ensure_macvlan(spec))
    }

    /// Forgets a macvlan or ipvlan network; its endpoints were detached before.
    pub fn remove_macvlan(&self, network_id: &str) -> Result<(), NetError> {
        self.0.change(|state| state.remove_macvlan(network_id))
    }

    /// Enables name resolution between containers on a network whose interfaces another program creates.
    pub fn add_foreign_network(&self, network_id: &str, name: &str) -> Result<(), NetError> {
        self.0.change(|state| {
            state.swarm.foreign.insert(network_id.to_owned());
            state.serve_names(network_id, name);
            Ok(())
        })
    }

    /// Forgets a network of another program.
    pub fn remove_foreign_network(&self, network_id: &str) -> Result<(), NetError> {
        self.0.change(|state| {
            state.swarm.foreign.remove(network_id);
            state.dns.directory.remove(network_id);
            Ok(())
        })
    }

    /// Joins a container's namespace to a network.
    pub fn attach(&self, spec: &EndpointSpec) -> Result<Endpoint, NetError> {
        self.0.change(|state| state.attach(spec))
    }

    /// Removes an endpoint. An unknown one is not an error.
    pub fn detach(&self, endpoint_id: &str) -> Result<(), NetError> {
        self.0.change(|state| state.detach(endpoint_id))
    }

    /// Replaces the names of an endpoint (`docker rename`).
    pub fn rename(&self, endpoint_id: &str, names: Vec<String>) -> Result<(), NetError> {
        self.0.change(|state| state.rename(endpoint_id, names))
    }

    /// Counters of each interface but the loopback in a namespace, by interface name.
    pub fn statistics(&self, netns: &str) -> Result<BTreeMap<String, InterfaceStats>, NetError> {
        self.0.change(|state| state.containers.statistics(netns))
    }

    /// Publishes ports of `owner` (a container id): all of them or none. Returns the ports chosen,
    /// IPv4 first. They replace what `owner` had published before.
    pub fn publish(
        &self,
        owner: &str,
        mappings: &[PortMapping],
    ) -> Result<Vec<PublishedPort>, NetError> {
        self.0.publish(owner, mappings)
    }

    /// Withdraws all that `owner` has published, and closes its open ports.
    pub fn unpublish(&self, owner: &str) -> Result<(), NetError> {
        self.0
            .change(|state| state.local.unpublish(&mut state.host, owner))
    }

    /// Lets these ports of `owner` (a container id) be reached, in place of those before. They are
    /// closed with what the owner has published.
    pub fn open_ports(&self, owner: &str, ports: &[OpenPort]) -> Result<(), NetError> {
        self.0
            .change(|state| state.local.open_ports(&mut state.host, owner, ports))
    }

    /// Whether no other host uses an address of a macvlan or ipvlan network. Other nodes then leave it alone for some
    /// seconds. It takes 300 ms.
    pub fn claim_address(
        &self,
        network_id: &str,
        ip: std::net::Ipv4Addr,
    ) -> Result<bool, NetError> {
        let (netns, parent) = self.0.change(|state| {
            let unknown = || NetError::UnknownNetwork(network_id.to_owned());
            let spec = state.local.macvlans.get(network_id).ok_or_else(unknown)?;
            Ok((state.host.netns.clone(), spec.parent_name()))
        })?;
        let prober = netns.run(|| crate::macvlan::Prober::open(&parent))?;
        prober
            .and_then(|it| it.claim(ip))
            .map_err(|source| NetError::Socket {
                attempt: format!("probe {ip} on {parent}"),
                source,
            })
    }

    /// Starts the name server of a namespace, at 127.0.0.11, or changes its settings.
    pub fn serve_dns(&self, netns: &str, spec: &DnsSpec) -> Result<(), NetError> {
        self.0.change(|state| state.serve_dns(netns, spec))
    }

    /// Copies of the sockets of a namespace's name server, for a process that outlives the daemon.
    pub fn dns_sockets(&self, netns: &str) -> Result<Option<[OwnedFd; 2]>, NetError> {
        self.0.change(|state| {
            let server = state.containers.sandbox(netns)?.dns.as_ref();
            let sockets = server.map(|server| server.sockets()).transpose();
            sockets.map_err(|source| NetError::Socket {
                attempt: "copy the sockets of a name server".into(),
                source,
            })
        })
    }

    /// Has [`Net::serve_dns`] use such sockets. Their queries wait for [`Net::names_restored`].
    pub fn inherit_dns_sockets(&self, netns: &str, sockets: [OwnedFd; 2]) -> Result<(), NetError> {
        self.0.change(|state| {
            state.containers.sandbox(netns)?.inherited_dns = Some(sockets);
            Ok(())
        })
    }

    /// Says that all running containers are connected again after a restart.
    pub fn names_restored(&self) -> Result<(), NetError> {
        self.0.change(|state| {
            state.dns.restored.cancel();
            Ok(())
        })
    }

    /// Sets this node's place in the swarm, or `None` when it left (overlays and ingress go).
    pub fn set_swarm(&self, swarm: Option<SwarmSpec>) -> Result<(), NetError> {
        self.0.set_swarm(swarm)
    }

    /// Registers an overlay network. Its kernel objects are created with the first endpoint and removed
    /// with the last one.
    pub fn ensure_overlay(&self, spec: &OverlaySpec) -> Result<(), NetError> {
        self.0.change(|state| state.ensure_overlay(spec))
    }

    /// Removes an overlay network with its remaining endpoints. The endpoint table stays until the
    /// managers remove it, because the next task may arrive before they know that the last one has
    /// gone.
    pub fn remove_overlay(&self, network_id: &str) -> Result<(), NetError> {
        self.0.change(|state| state.remove_overlay(network_id))
    }

    /// Puts this node on the ingress network and serves published ports on it. A changed address is a move.
    pub fn ensure_ingress(&self, spec: &IngressSpec) -> Result<(), NetError> {
        self.0.ensure_ingress(spec)
    }

    /// Takes this node off the ingress network.
    pub fn remove_ingress(&self) -> Result<(), NetError> {
        self.0.remove_ingress()
    }

    /// Whether encrypted networks can be shared with dockerd nodes: the kernel has ESP.
    pub fn has_ipsec(&self) -> bool {
        let state = &mut *self.0.state();
        state.swarm.has_ipsec(&state.host)
    }

    /// Sets the swarm's keys for encrypted networks that dockerd nodes are on.
    pub fn set_ipsec_keys(&self, keys: BTreeSet<IpsecKey>) -> Result<(), NetError> {
        self.0.change(|state| state.set_ipsec_keys(keys))
    }

    /// Merges a message of the managers into the endpoint tables and brings the kernel and the
    /// names to them. When this returns, traffic follows the tables.
    pub fn apply_endpoints(&self, message: &EndpointsMessage) -> Result<(), NetError> {
        self.0.change(|state| state.apply_endpoints(message))
    }

    /// The endpoint tables of all networks.
    pub fn endpoint_tables(&self) -> Vec<NetworkEndpoints> {
        self.0.state().swarm.endpoint_tables()
    }

    /// The endpoint table of a network; empty before the managers have sent it.
    pub fn endpoints_of(&self, network_id: &str) -> NetworkEndpoints {
        self.0.state().swarm.endpoints_of(network_id)
    }

    /// The current warnings about degraded features.
    pub fn warnings(&self) -> BTreeSet<Warning> {
        self.0.state().warnings()
    }

    /// This node's WireGuard public key, for `NodeEndpoint.wireguard_public_key`.
    pub fn wireguard_public_key(&self) -> Vec<u8> {
        self.0.state().swarm.public_key()
    }

    /// Makes a new key for the tunnel between nodes, which is then to be published
    /// ([`Net::wireguard_public_key`]). No packet is lost by it.
    pub fn rotate_wireguard_key(&self) -> Result<(), NetError> {
        self.0.state().swarm.rotate_key()
    }

    /// Refuses the keys before this one: every node knows it.
    pub fn retire_wireguard_keys(&self) -> Result<(), NetError> {
        self.0.state().swarm.retire_keys()
    }

    /// The tunnel, as an encrypted swarm uses it.
    pub fn swarm_tunnel(&self) -> SwarmTunnel {
        SwarmTunnel(Arc::clone(&self.0))
    }

    /// Removes what an earlier run of this daemon left and that was not ensured, attached or
    /// published since [`Net::open`]: namespaces, interfaces, rules. All errors are collected.
    pub fn sweep(&self) -> Result<(), NetError> {
        self.0.sweep()
    }

    /// Removes every trace of this daemon from the kernel's network.
    pub fn destroy(&self) -> Result<(), NetError> {
        self.0.destroy()
    }
}
