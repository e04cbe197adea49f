//! This host's part of the swarm's networks.

use std::net::IpAddr;
use std::sync::Arc;

use skep_files::ignore_not_found;
use skep_net::{Cidr, IngressSpec, SwarmSpec, SwarmTunnel, TUNNEL_ROLE, TunnelLauncher};
use skep_objects::{skep_v1, swarmkit};
use skep_runtime::helper_process;

use super::Networks;
use super::record::NetworkRecord;
use super::swarm_record::{local_part, overlay, record};
use crate::background::blocking_in_place;
use crate::error::{EngineError, Result};
use crate::interface::SwarmInfo;

/// Runs the tunnel in a process that outlives the daemon.
pub(super) const TUNNEL_LAUNCHER: TunnelLauncher = TunnelLauncher {
    start: |socket| {
        let listener = helper_process::listen(socket)?;
        let on_failure =
            |status| tracing::error!(reason = %status, "the tunnel process has failed");
        helper_process::spawn(
            TUNNEL_ROLE,
            socket,
            listener,
            std::process::Stdio::null(),
            on_failure,
        )
    },
    kill: |socket| _ = helper_process::kill(TUNNEL_ROLE, socket, socket),
};

impl Networks {
    /// Takes this host into a swarm or out of it.
    pub(crate) async fn set_swarm(&self, swarm: Option<SwarmInfo>) -> Result<()> {
        let spec = match &swarm {
            None => None,
            Some(info) => {
                let addr: IpAddr = info.data_path_addr.parse().map_err(|_| {
                    EngineError::invalid(format!(
                        "invalid data path address: {}",
                        info.data_path_addr
                    ))
                })?;
                let port = if info.data_path_port == 0 {
                    4789
                } else {
                    info.data_path_port
                };
                Some(SwarmSpec {
                    node_id: info.node_id.clone(),
                    data_path_addr: addr,
                    data_path_port: port,
                })
            }
        };
        let leaves = spec.is_none();
        self.mark_member(!leaves)?;
        self.kernel("set the swarm's data path", move |net| net.set_swarm(spec))
            .await?;
        self.state().swarm = swarm;
        if leaves {
            self.forget_swarm().await
        } else {
            self.make_gateway_bridge().await.map(|_| ())
        }
    }

    /// Stores on disk that this host is a swarm member, for the next daemon; see [`Networks::sweep`].
    fn mark_member(&self, member: bool) -> Result<()> {
        let path = self.0.dir.join("swarm");
        if member {
            return std::fs::write(&path, b"").map_err(EngineError::io("write", path));
        }
        ignore_not_found(std::fs::remove_file(&path)).map_err(EngineError::io("remove", path))
    }

    async fn forget_swarm(&self) -> Result<()> {
        if let Ok(containers) = self.containers() {
            containers.leave_swarm_networks().await;
        }
        self.kernel("leave the ingress network", skep_net::Net::remove_ingress)
            .await?;
        let ids: Vec<String> = self
            .state()
            .by_id
            .values()
            .filter(|n| n.swarm)
            .map(|n| n.id.clone())
            .collect();
        for id in ids {
            self.drop_swarm_network(&id).await?;
        }
        self.state().node_addresses.clear();
        let gateway = self.find(super::GATEWAY_BRIDGE).ok();
        if let Some(network) = gateway.filter(|network| !self.is_in_use(&network.id)) {
            let _changes = self.0.changes.lock().await;
            self.remove_local(&network).await?;
        }
        Ok(())
    }

    /// Extends a swarm network to this node. Idempotent.
    ///
    /// # Errors
    /// What the kernel refuses.
    pub async fn ensure_swarm_network(&self, network: &swarmkit::Network) -> Result<()> {
        let record = record(network)?;
        if record.is_by_plugin() {
            return self.extend_by_plugin(record).await;
        }
        let known = self.state().by_id.get(&record.id).cloned();
        // A task has a copy of its network, which may be from before a subnet was added.
        let is_newer = |known: &NetworkRecord| known.subnets().len() > record.subnets().len();
        if known
            .as_deref()
            .is_some_and(|known| *known == record || is_newer(known))
        {
            return Ok(());
        }
        let spec = overlay(&record);
        self.kernel(&format!("extend network {}", record.name), move |net| {
            net.ensure_overlay(&spec)
        })
        .await?;
        let record = Arc::new(record);
        self.state().by_id.insert(record.id.clone(), record.clone());
        if known.is_none() {
            self.publish("create", &record, None);
            if let Ok(containers) = self.containers() {
                containers.adopt_endpoints(&record).await;
            }
        }
        Ok(())
    }

    /// Makes this host's part of a swarm network whose driver knows one host only: a bridge, macvlan or
    /// plugin's network with the configuration that this host has under the name the network gives.
    ///
    /// # Errors
    /// There is no such configuration here, or what making a local network meets.
    pub async fn ensure_local_part(&self, network: &swarmkit::Network) -> Result<()> {
        let _changes = self.0.changes.lock().await;
        if self.state().by_id.contains_key(&network.id) {
            return Ok(());
        }
        let mut record = self.plan(local_part(network))?;
        let is_named = |other: &Arc<NetworkRecord>| other.name == record.name;
        if self.state().by_id.values().any(is_named) {
            return Err(EngineError::conflict(format!(
                "network with name {} already exists",
                record.name
            )));
        }
        if record.bridge == format!("br-{}", &record.id[..12]) {
            record.bridge = format!("br-{}", network.id.get(..12).unwrap_or(&network.id));
        }
        record.id.clone_from(&network.id);
        record.of_swarm = true;
        self.provide(&mut record).await
    }

    /// Takes a swarm network off this node; refused while containers or the node itself are on it.
    ///
    /// # Errors
    /// It has endpoints.
    pub async fn remove_swarm_network(&self, id: &str) -> Result<()> {
        let local_part = self.state().by_id.get(id).cloned().filter(|n| n.of_swarm);
        if let Some(network) = local_part {
            let _changes = self.0.changes.lock().await;
            return self.remove_local(&network).await;
        }
        // A node serves the routing mesh's ports even without tasks. The node's address on any other network
        // does not keep that network on the node.
        let is_mesh = self
            .swarm_network(id)
            .is_some_and(|network| network.ingress);
        let serves_mesh = is_mesh && self.state().node_addresses.contains_key(id);
        if self.is_in_use(id) || serves_mesh {
            return Err(EngineError::not_allowed(format!(
                "error while removing network: network {id} has active endpoints"
            )));
        }
        self.drop_swarm_network(id).await
    }

    async fn drop_swarm_network(&self, id: &str) -> Result<()> {
        if self.swarm_network(id).is_some_and(|n| n.ingress) {
            self.kernel("leave the ingress network", skep_net::Net::remove_ingress)
                .await?;
        }
        self.forget_swarm_network(id).await
    }

    fn swarm_network(&self, id: &str) -> Option<Arc<NetworkRecord>> {
        let known = self.state().by_id.get(id).cloned();
        known.filter(|network| network.swarm)
    }

    async fn forget_swarm_network(&self, id: &str) -> Result<()> {
        let Some(network) = self.swarm_network(id) else {
            return Ok(());
        };
        if network.is_by_plugin() {
            self.withdraw_by_plugin(&network).await?;
        } else {
            let owned = id.to_owned();
            self.kernel(&format!("remove network {}", network.name), move |net| {
                net.remove_overlay(&owned)
            })
            .await?;
        }
        let mut state = self.state();
        state.by_id.remove(id);
        state.members.remove(id);
        state.node_addresses.remove(id);
        drop(state);
        self.publish("destroy", &network, None);
        Ok(())
    }

    /// Sets all of this node's own addresses. The one on the ingress network serves the routing mesh; the
    /// others are only displayed and do not keep their networks on the node.
    ///
    /// # Errors
    /// What the kernel refuses.
    pub async fn set_node_attachments(
        &self,
        attachments: &[swarmkit::NetworkAttachment],
    ) -> Result<()> {
        let of_network = |attachment: &swarmkit::NetworkAttachment| {
            let network = attachment.network.as_ref()?;
            Some((network.id.clone(), attachment.addresses.clone()))
        };
        let addresses = attachments.iter().filter_map(of_network).collect();
        self.state().node_addresses = addresses;
        let is_ingress = |network: &swarmkit::Network| {
            let spec = network.spec.as_ref();
            spec.is_some_and(|spec| spec.ingress)
        };
        let ingress = attachments.iter().find_map(|attachment| {
            let network = attachment.network.as_deref().filter(|n| is_ingress(n))?;
            Some((network, &attachment.addresses))
        });
        match ingress {
            Some((network, addresses)) => self.join_ingress(network, addresses).await,
            None => {
                self.leave_other_ingress("").await;
                Ok(())
            }
        }
    }

    async fn join_ingress(&self, network: &swarmkit::Network, addresses: &[String]) -> Result<()> {
        self.ensure_swarm_network(network).await?;
        let spec = IngressSpec {
            network_id: network.id.clone(),
            node_addresses: addresses
                .iter()
                .filter_map(|text| text.parse::<Cidr>().ok())
                .collect(),
        };
        self.kernel("join the ingress network", move |net| {
            net.ensure_ingress(&spec)
        })
        .await?;
        self.leave_other_ingress(&network.id).await;
        Ok(())
    }

    /// Leaves the previous ingress network, because there is at most one.
    async fn leave_other_ingress(&self, current: &str) {
        let is_other = |n: &&Arc<NetworkRecord>| n.swarm && n.ingress && n.id != current;
        let others: Vec<String> = {
            let state = self.state();
            let others = state.by_id.values().filter(is_other);
            others.map(|n| n.id.clone()).collect()
        };
        for id in others {
            let is_left = self.state().leave(&id);
            if !is_left {
                continue;
            }
            let left = match current {
                "" => self.drop_swarm_network(&id).await,
                _ => self.forget_swarm_network(&id).await,
            };
            if let Err(error) = left {
                tracing::debug!(network.id = %id, %error, "old ingress network cannot be removed");
            }
        }
    }

    /// Takes over endpoint tables; when this returns the kernel has them.
    ///
    /// # Errors
    /// What the kernel refuses.
    pub async fn apply_endpoints(&self, message: &skep_v1::EndpointsMessage) -> Result<()> {
        let lock = self.0.applying_endpoints.clone().lock_owned().await;
        let message = message.clone();
        self.kernel("apply endpoint tables", move |net| {
            let _lock = lock;
            net.apply_endpoints(&message)
        })
        .await
    }

    /// The endpoint tables of all networks.
    #[must_use]
    pub fn endpoint_tables(&self) -> Vec<skep_v1::NetworkEndpoints> {
        self.0.net.endpoint_tables()
    }

    /// The endpoint table of a network, as the managers have told it.
    #[must_use]
    pub fn endpoints_of(&self, network_id: &str) -> skep_v1::NetworkEndpoints {
        self.0.net.endpoints_of(network_id)
    }

    /// Warnings about degraded features, for `info`. It waits for whatever is changing the kernel's network.
    pub async fn warnings(&self) -> Vec<String> {
        let net = self.0.net.clone();
        let warnings = skep_async::spawn_blocking(move || net.warnings()).await;
        warnings.iter().flatten().map(ToString::to_string).collect()
    }

    /// The tunnel, as an encrypted swarm uses it.
    #[must_use]
    pub fn swarm_tunnel(&self) -> SwarmTunnel {
        self.0.net.swarm_tunnel()
    }

    /// This node's WireGuard public key; empty without WireGuard.
    #[must_use]
    pub fn wireguard_public_key(&self) -> Vec<u8> {
        blocking_in_place(|| self.0.net.wireguard_public_key())
    }

    /// What the managers must know of this node's data path, as engine labels; nothing outside a swarm.
    pub(crate) fn node_labels(&self) -> Vec<(String, String)> {
        use base64::Engine as _;
        let Some(address) = self
            .state()
            .swarm
            .as_ref()
            .map(|swarm| swarm.data_path_addr.clone())
        else {
            return Vec::new();
        };
        let mut labels = vec![(skep_objects::DATA_PATH_LABEL.to_owned(), address)];
        let key = self.wireguard_public_key();
        if !key.is_empty() {
            let key = base64::engine::general_purpose::STANDARD.encode(key);
            labels.push((skep_objects::WIREGUARD_LABEL.to_owned(), key));
        }
        let subnets = super::pools::host_subnets();
        labels.push((skep_objects::SUBNETS_LABEL.to_owned(), subnets));
        let has_fuse = skep_runtime::image_disk::mirror_process::is_supported();
        labels.extend(skep_objects::capabilities::own_labels(has_fuse));
        labels
    }
}

impl super::State {
    /// Removes the node itself from the network. Returns whether the network is now unused.
    fn leave(&mut self, network: &str) -> bool {
        self.node_addresses.remove(network);
        self.members
            .get(network)
            .is_none_or(|members| members.is_empty())
    }
}
