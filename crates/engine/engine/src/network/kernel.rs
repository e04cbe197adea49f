//! Creates local networks in the kernel, and removes unneeded kernel state.

use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_net::{BridgeSpec, BridgeSubnet, Cidr, MacvlanSpec, Net, NetError};
use skep_objects::ErrorKind;

use super::{GATEWAY_BRIDGE, NetworkRecord, Networks, options};
use crate::background::Background;
use crate::config::DefaultBridge;
use crate::error::{EngineError, Result};

impl Networks {
    /// Runs a call of skep-net, which blocks, off the async threads.
    pub(crate) async fn kernel<T: Send + 'static>(
        &self,
        doing: &str,
        call: impl FnOnce(&Net) -> std::result::Result<T, NetError> + Send + 'static,
    ) -> Result<T> {
        let net = self.0.net.clone();
        let result = skep_async::spawn_blocking(move || call(&net)).await;
        match result {
            Ok(result) => result.map_err(|error| refused(doing, &error)),
            Err(error) => Err(EngineError::refused(ErrorKind::Internal, error.to_string())),
        }
    }

    /// Puts a local network in the kernel.
    pub(super) async fn ensure_in_kernel(&self, network: &NetworkRecord) -> Result<()> {
        let makes = network.is_by_plugin().then_some(&network.driver);
        let has_pools = !network.address_pools.is_empty();
        let gives = has_pools.then_some(&network.ipam.driver);
        let used = makes.into_iter().chain(gives);
        let used = used.map(|name| self.0.plugins.hold(name)).collect();
        self.state().plugin_uses.insert(network.id.clone(), used);
        if network.is_wire() {
            let (parent, wire) = options::wire(network)?;
            let spec = MacvlanSpec {
                network_id: network.id.clone(),
                name: network.name.clone(),
                parent,
                wire,
                mtu: network.mtu(),
            };
            let doing = format!("create network {}", network.name);
            return self
                .kernel(&doing, move |net| net.ensure_macvlan(&spec))
                .await;
        }
        if network.is_by_plugin() {
            let (id, name) = (network.id.clone(), network.name.clone());
            let doing = format!("create network {name}");
            return self
                .kernel(&doing, move |net| net.add_foreign_network(&id, &name))
                .await;
        }
        if network.driver != "bridge" {
            return Ok(());
        }
        let options = options::BridgeOptions::parse(network)?;
        let mut spec = BridgeSpec::new(&network.id, &network.bridge);
        spec.subnets = network
            .subnets()
            .iter()
            .map(|subnet| BridgeSubnet {
                // Without a gateway only the subnet counts.
                gateway: Cidr::new(
                    subnet.gateway.unwrap_or(subnet.subnet.addr),
                    subnet.subnet.prefix,
                ),
            })
            .collect();
        spec.name.clone_from(&network.name);
        spec.mtu = network.mtu();
        spec.icc = options.icc;
        spec.masquerade = options.masquerade;
        spec.gateway_modes = options.gateway_modes;
        spec.sources = options.sources;
        spec.trusted_interfaces = options.trusted_interfaces;
        spec.internal = network.internal;
        spec.take_over = self.may_take_over(network);
        self.kernel(&format!("create network {}", network.name), move |net| {
            net.ensure_bridge(&spec)
        })
        .await
    }

    /// Whether the bridge of a network was asked for by name, and so may be one that is there.
    fn may_take_over(&self, network: &NetworkRecord) -> bool {
        if network.is_default_bridge() {
            return network.bridge != DefaultBridge::default().name;
        }
        network.name != GATEWAY_BRIDGE
            && network.option("com.docker.network.bridge.name") == Some(&network.bridge)
    }

    /// Removes networks and interfaces that an earlier daemon left and that no container uses.
    ///
    /// A swarm member does this later, because the networks of its tasks are unknown until the agent or
    /// the managers describe them.
    pub(crate) async fn sweep(&self, background: &Arc<Background>) {
        self.resume_names().await;
        if !self.0.dir.join("swarm").exists() {
            self.sweep_now().await;
            return;
        }
        let (networks, ending) = (self.clone(), background.stopping.clone());
        background.tasks.spawn(boxed(async move {
            for _ in 0..MAX_SWEEP_DELAYS {
                tokio::select! {
                    () = tokio::time::sleep(SWEEP_DELAY) => {}
                    () = ending.cancelled() => return,
                }
                let Ok(containers) = networks.containers() else {
                    return;
                };
                if !containers.has_unknown_endpoints() {
                    networks.sweep_now().await;
                    return;
                }
            }
        }));
    }

    /// Lets name servers answer the queries that have waited, once all running containers have their networks again.
    pub(crate) async fn resume_names(&self) {
        if self
            .containers()
            .is_ok_and(|it| !it.has_unknown_endpoints())
        {
            // They go on by themselves after a timeout.
            let _ = self
                .kernel("resume name servers", Net::names_restored)
                .await;
        }
    }

    async fn sweep_now(&self) {
        if let Err(error) = self.kernel("remove leftovers", Net::sweep).await {
            tracing::warn!(%error, "removing the unused networks of an earlier daemon failed");
        }
    }
}

/// How long a swarm member waits before it removes leftovers, and between two checks.
const SWEEP_DELAY: Duration = Duration::from_secs(60);

const MAX_SWEEP_DELAYS: usize = 60;

pub(super) fn refused(doing: &str, error: &NetError) -> EngineError {
    EngineError::Network {
        doing: doing.to_owned(),
        reason: error.to_string(),
        kind: error.kind(),
    }
}
