//! The data that all clones of [`Net`](super::Net) share: the state behind its lock, and what is done without the lock.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use skep_files::FileError;
use skep_netlink::nft::NftWatch;
use skep_netlink::route::RouteWatch;
use skep_netlink::{Cidr, Netns, sysctl};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use super::firewall_watch::FirewallWatch;
use super::firewalld_watch::FirewalldWatch;
use super::key_rotation::KeyRotation;
use super::retry::Retry;
use super::{routing_watch, sweep};
use crate::bridge::{BridgeSpec, device};
use crate::config::NetConfig;
use crate::containers::Containers;
use crate::dns::{DnsStarter, Forwarder};
use crate::error::NetError;
use crate::firewall::{ContainerZone, LostRules};
use crate::host_namespace::HostNamespace;
use crate::ingress::{IngressSpec, interface_name};
use crate::local_networks::LocalNetworks;
use crate::overlay::SwarmSpec;
use crate::overlay::wireguard::process::ProcessControl;
use crate::publish::{PortMapping, PublishedPort};
use crate::sandbox::Sandbox;
use crate::stale_connections::delete_all;
use crate::state::State;
use crate::swarm_networks::SwarmNetworks;

#[derive(Debug)]
pub(super) struct Inner {
    /// The directory where namespaces are pinned.
    pins: PathBuf,
    instance: String,
    /// firewalld is slow, so it is never called with the state locked.
    zone: ContainerZone,
    state: Mutex<State>,
    _firewall_watch: FirewallWatch,
    _firewalld_watch: FirewalldWatch,
    _key_rotation: KeyRotation,
    _routing_watch: AbortOnDropHandle<()>,
    retry: Retry,
}

/// Letters and digits: it becomes part of names in the kernel.
fn check_instance(instance: &str) -> Result<(), NetError> {
    let fits = (1..=8).contains(&instance.len());
    if fits && instance.bytes().all(|b| b.is_ascii_alphanumeric()) {
        return Ok(());
    }
    Err(NetError::Invalid {
        what: "instance name",
        value: instance.to_owned(),
    })
}

impl Inner {
    pub fn open(config: &NetConfig) -> Result<Arc<Inner>, NetError> {
        check_instance(&config.instance)?;
        let pins = config.exec_root.join("netns");
        std::fs::create_dir_all(&pins).map_err(FileError::on("create", &pins))?;
        let no_runtime = |_| NetError::Invalid {
            what: "place to open the network",
            value: "outside of a tokio runtime".into(),
        };
        let runtime = Handle::try_current().map_err(no_runtime)?;
        let mut host = HostNamespace::open(&config.instance)?;
        let failed = || NetError::netlink("open nf_tables socket");
        let own_port = host.nft.port().map_err(failed())?;
        let watch = NftWatch::open(own_port).map_err(failed())?;
        let routes = RouteWatch::open().map_err(NetError::netlink("open rtnetlink socket"))?;
        let netns = host.netns.clone();
        let local = LocalNetworks::open(config, &mut host, &runtime)?;
        let tables = local.rules.table(true).name.clone();
        let forwarder = Forwarder::new(netns.clone(), config.upstream_dns.clone());
        let retry_needed = Arc::new(tokio::sync::Notify::new());
        let tunnel_process = ProcessControl {
            socket: config.exec_root.join("tunnel.sock"),
            launcher: config.tunnel_launcher,
            runtime: runtime.clone(),
            on_loss: Arc::clone(&retry_needed),
        };
        let swarm = SwarmNetworks::open(config, &mut host, &pins, tunnel_process)?;
        let state = State {
            host,
            containers: Containers::default(),
            local,
            swarm,
            routing_losses: Default::default(),
            dns: DnsStarter {
                directory: Arc::default(),
                forwarder: Arc::new(forwarder),
                runtime: runtime.clone(),
                restored: tokio_util::sync::CancellationToken::new(),
            },
        };
        Ok(Arc::new_cyclic(|inner| Inner {
            pins,
            instance: config.instance.clone(),
            zone: ContainerZone::new(netns, config.rules != [false; 2]),
            state: Mutex::new(state),
            _firewall_watch: FirewallWatch::spawn(inner.clone(), &runtime, watch, own_port, tables),
            _firewalld_watch: FirewalldWatch::spawn(inner.clone(), &runtime),
            _key_rotation: KeyRotation::spawn(inner.clone(), &runtime),
            _routing_watch: routing_watch::spawn(inner.clone(), &runtime, routes),
            retry: Retry::spawn(inner.clone(), retry_needed, &runtime),
        }))
    }

    /// After a panic in another thread the state is that of the last completed step. Every operation can be
    /// repeated.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Runs an operation with the state locked, and afterwards deletes the connections that it made stale.
    pub fn change<T>(
        &self,
        operation: impl FnOnce(&mut State) -> Result<T, NetError>,
    ) -> Result<T, NetError> {
        let mut state = self.state();
        let result = operation(&mut state);
        if state.swarm.needs_retry() {
            self.retry.start();
        }
        let stale = std::mem::take(&mut state.host.stale);
        drop(state);
        let deleted = delete_all(stale);
        match (result, deleted) {
            (Ok(value), Ok(())) => Ok(value),
            (Ok(_), Err(error)) | (Err(error), Ok(())) => Err(error),
            (Err(first), Err(second)) => Err(NetError::Several(vec![first, second])),
        }
    }

    pub fn pin(&self, id: &str) -> PathBuf {
        self.pins.join(id)
    }

    fn checked_pin(&self, id: &str) -> Result<PathBuf, NetError> {
        let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
        if id.is_empty() || id.len() > 128 || id.starts_with('.') || !id.bytes().all(is_plain) {
            return Err(NetError::Invalid {
                what: "namespace id",
                value: id.to_owned(),
            });
        }
        Ok(self.pin(id))
    }

    pub fn create_netns(&self, id: &str) -> Result<PathBuf, NetError> {
        let start = Instant::now();
        let pin = self.checked_pin(id)?;
        {
            let mut state = self.state();
            if state.containers.sandboxes.contains_key(id) {
                return Ok(pin);
            }
            state.containers.being_created.insert(id.to_owned());
        }
        // Without the lock: making a namespace takes longer than everything else.
        let created = Sandbox::open_or_create(&pin);
        {
            let mut state = self.state();
            state.containers.being_created.remove(id);
            let sandboxes = &mut state.containers.sandboxes;
            sandboxes.entry(id.to_owned()).or_insert(created?);
        }
        tracing::debug!(container.id = id, duration = ?start.elapsed(), "a container's network namespace is ready");
        Ok(pin)
    }

    pub fn adopt_netns(&self, id: &str, pid: i32) -> Result<PathBuf, NetError> {
        Netns::pin_of(pid, &self.checked_pin(id)?)?;
        self.create_netns(id)
    }

    pub fn set_sysctls(&self, id: &str, values: &BTreeMap<String, String>) -> Result<(), NetError> {
        let sandbox = self
            .state()
            .containers
            .sandboxes
            .get(id)
            .map(|it| it.netns.clone());
        let Some(netns) = sandbox.filter(|_| !values.is_empty()) else {
            return Ok(());
        };
        let set = |(key, value): (&String, &String)| {
            let name = key.strip_prefix("net.").unwrap_or(key);
            sysctl(&name.replace('.', "/"), value)
        };
        Ok(netns.run(|| values.iter().try_for_each(set))??)
    }

    pub fn remove_netns(&self, id: &str) -> Result<(), NetError> {
        let pin = self.checked_pin(id)?;
        NetError::collect([
            self.change(|state| state.local.unpublish(&mut state.host, id)),
            self.change(|state| state.release_namespace(id)),
            Netns::unpin(&pin).map_err(NetError::from),
        ])
    }

    pub fn publish(
        &self,
        owner: &str,
        mappings: &[PortMapping],
    ) -> Result<Vec<PublishedPort>, NetError> {
        let start = Instant::now();
        let ports = self.change(|state| state.local.publish(&mut state.host, owner, mappings))?;
        tracing::debug!(container.id = owner, duration = ?start.elapsed(), "a container's ports are published");
        Ok(ports)
    }

    pub fn ensure_bridge(&self, spec: &BridgeSpec) -> Result<(), NetError> {
        device::validate(spec)?;
        if self.change(|state| state.local.has_bridge(&mut state.host, spec))? {
            return Ok(());
        }
        let interface = [spec.bridge.clone()];
        self.zone.add(&interface);
        let ensured = self.change(|state| state.ensure_bridge(spec));
        if ensured.is_err() && !self.container_interfaces().contains(&spec.bridge) {
            self.zone.remove(&interface);
        }
        ensured
    }

    pub fn remove_bridge(&self, network_id: &str) -> Result<(), NetError> {
        let removed = self.change(|state| state.remove_bridge(network_id))?;
        self.zone.remove(removed.as_slice());
        Ok(())
    }

    pub fn ensure_ingress(&self, spec: &IngressSpec) -> Result<(), NetError> {
        if !spec.node_addresses.iter().any(Cidr::is_ipv4) {
            return Err(NetError::Invalid {
                what: "ingress without IPv4 node address",
                value: spec.network_id.clone(),
            });
        }
        self.zone.add(&[interface_name(&self.instance)]);
        self.change(|state| state.ensure_ingress(spec))
    }

    pub fn remove_ingress(&self) -> Result<(), NetError> {
        self.change(State::remove_ingress)?;
        self.zone.remove(&[interface_name(&self.instance)]);
        Ok(())
    }

    pub fn set_swarm(&self, swarm: Option<SwarmSpec>) -> Result<(), NetError> {
        if let Some(spec) = swarm {
            return self.change(|state| state.join_swarm(spec));
        }
        let mut results = Vec::new();
        if self.state().swarm.leave() {
            results.extend([self.remove_ingress(), self.change(State::leave_overlays)]);
        }
        results.push(self.change(|state| state.swarm.forget_tunnel()));
        NetError::collect(results)
    }

    fn container_interfaces(&self) -> Vec<String> {
        self.state().local.container_interfaces()
    }

    /// Puts all interfaces of containers into firewalld's zone, which may have forgotten them.
    pub fn restore_zone(&self) {
        self.zone.add(&self.container_interfaces());
    }

    /// Looks at the changes that other programs made to the host's firewall.
    pub fn check_firewall(&self) {
        // firewalld answers when its rules are complete. Before that they drop everything.
        self.restore_zone();
        let passed = self.change(|state| state.local.follow_other_firewalls(&mut state.host));
        if let Err(error) = passed {
            tracing::error!(%error, "the host's firewall may block containers' packets: it could not be adapted");
        }
    }

    /// Puts back what another program removed.
    pub fn restore_rules(&self, lost: &LostRules) {
        if let Err(error) = self.change(|state| state.restore_rules(lost)) {
            tracing::error!(%error, "firewall rules that another program removed could not be restored: containers may be unreachable");
        }
    }

    /// Tries again what could not be set up. Returns whether all is set up now.
    pub fn retry(&self) -> bool {
        // The first failure has been reported.
        if let Err(error) = self.change(State::retry) {
            tracing::debug!(%error, "setting up a network failed again");
        }
        !self.state().swarm.needs_retry()
    }

    pub fn sweep(&self) -> Result<(), NetError> {
        let mut removed = Vec::new();
        let swept = self.change(|state| sweep::sweep(state, &self.pins, &mut removed));
        self.zone.remove(&removed);
        swept
    }

    pub fn destroy(&self) -> Result<(), NetError> {
        let (netns, bridges) = {
            let state = self.state();
            let netns: Vec<String> = state.containers.sandboxes.keys().cloned().collect();
            let bridges: Vec<String> = state.local.bridges.keys().cloned().collect();
            (netns, bridges)
        };
        NetError::collect([
            NetError::collect(netns.iter().map(|id| self.remove_netns(id))),
            NetError::collect(bridges.iter().map(|id| self.remove_bridge(id))),
            self.set_swarm(None),
            self.sweep(),
            self.change(|state| state.local.leave_host(&mut state.host)),
        ])
    }
}
