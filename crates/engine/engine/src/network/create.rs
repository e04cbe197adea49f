//! Creates and removes local networks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use skep_files::ignore_not_found;
use skep_net::Cidr;
use skep_objects::ErrorKind;
use skep_objects::api::network as api;
use skep_objects::ids::new_hex_id;

use super::addresses::first_host;
use super::record::NetworkRecord;
use super::{GATEWAY_BRIDGE, Networks, options, pools, refused};
use crate::background::blocking_in_place;
use crate::error::{EngineError, Result};
use crate::timestamp;

impl Networks {
    /// Makes a local network. Swarm networks are made through the manager.
    ///
    /// # Errors
    /// The name is taken, or the subnets are not valid.
    pub async fn create(&self, request: api::NetworkCreate) -> Result<api::NetworkCreateResponse> {
        let _changes = self.0.changes.lock().await;
        let mut record = self.plan(request)?;
        if self
            .state()
            .by_id
            .values()
            .any(|other| other.name == record.name)
        {
            return Err(EngineError::conflict(format!(
                "network with name {} already exists",
                record.name
            )));
        }
        self.provide(&mut record).await?;
        let none = BTreeMap::new();
        Ok(api::NetworkCreateResponse {
            warning: match record.is_by_plugin() {
                // Its options are its own.
                true => String::new(),
                false => options::unknown(&record.driver, record.options.as_ref().unwrap_or(&none)),
            },
            id: record.id,
        })
    }

    /// Gives a planned network its subnets, and makes it; the lock on changes is held.
    pub(super) async fn provide(&self, record: &mut NetworkRecord) -> Result<()> {
        match record.ipam.driver.as_str() {
            "" | "default" | "null" => self.settle_addresses(record)?,
            // Pools are requested by the network that uses this configuration.
            _ if record.config_only => {}
            _ => self.request_pools(record).await?,
        }
        if let Err(error) = self.make(record).await {
            self.release_pools(record).await;
            return Err(error);
        }
        self.publish("create", record, None);
        Ok(())
    }

    async fn make(&self, record: &mut NetworkRecord) -> Result<()> {
        if record.is_by_plugin() {
            self.create_by_plugin(record).await?;
        }
        let added = self.add(record.clone()).await;
        if added.is_err() && record.is_by_plugin() {
            // The first failure is the one to report.
            let _ = self.delete_by_plugin(record).await;
        }
        added
    }

    /// A network whose configuration is that of `name`.
    fn user_of(&self, name: &str) -> Option<String> {
        let state = self.state();
        let user = state.by_id.values().find(|other| other.config_from == name);
        user.map(|other| other.name.clone())
    }

    pub(super) fn subnets_taken(&self) -> Vec<Cidr> {
        let state = self.state();
        let local = state
            .by_id
            .values()
            .filter(|network| !network.swarm && !network.config_only);
        local
            .flat_map(|network| network.subnets())
            .map(|subnet| subnet.subnet)
            .collect()
    }

    /// A subnet from the pools that is neither in `taken` nor used by the host.
    pub(super) fn free_subnet(&self, taken: &[Cidr]) -> Result<Cidr> {
        let used = blocking_in_place(|| self.0.net.used_subnets());
        let used = used.map_err(|error| refused("look for the host's subnets", &error))?;
        let mut hidden = [taken, &used.near, &pools::name_servers()].concat();
        let pools = &self.0.config.default_address_pools;
        let near = pools::choose(pools, &hidden);
        hidden.extend(used.far);
        // The host may have a route for all private addresses. Then a subnet that it only has a route
        // to is accepted.
        pools::choose(pools, &hidden).or(near)
    }

    /// Makes a network in the kernel and on disk.
    pub(super) async fn add(&self, record: NetworkRecord) -> Result<()> {
        if !record.config_only {
            self.ensure_in_kernel(&record).await?;
        }
        record.save(&self.0.dir)?;
        self.state()
            .by_id
            .insert(record.id.clone(), Arc::new(record));
        Ok(())
    }

    /// Removes a network.
    ///
    /// # Errors
    /// It is predefined or has endpoints.
    pub async fn remove(&self, reference: &str) -> Result<()> {
        let _changes = self.0.changes.lock().await;
        let network = self.find(reference)?;
        if network.is_predefined() {
            return Err(EngineError::not_allowed(format!(
                "{} is a pre-defined network and cannot be removed",
                network.name
            )));
        }
        if network.swarm {
            return self.remove_swarm_network(&network.id).await;
        }
        self.remove_local(&network).await
    }

    /// Removes a local network without endpoints; the lock on changes is held.
    pub(super) async fn remove_local(&self, network: &NetworkRecord) -> Result<()> {
        if network.config_only
            && let Some(user) = self.user_of(&network.name)
        {
            return Err(EngineError::not_allowed(format!(
                "configuration network {:?} is in use by network {user:?}",
                network.name
            )));
        }
        let taken_out = self.take_out(network)?;
        if let Err(error) = self.remove_from_host(network).await {
            self.state()
                .by_id
                .extend(taken_out.map(|record| (network.id.clone(), record)));
            return Err(error);
        }
        {
            let mut state = self.state();
            state.members.remove(&network.id);
            state.addresses.forget(&network.id);
        }
        self.publish("destroy", network, None);
        Ok(())
    }

    /// Unregisters an unused network, so that no container can join it.
    fn take_out(&self, network: &NetworkRecord) -> Result<Option<Arc<NetworkRecord>>> {
        let mut state = self.state();
        let members = state.members.get(&network.id);
        // A container that has an address but is not a member yet is about to become one.
        if members.is_some_and(|members| !members.is_empty())
            || state.addresses.is_used(&network.id)
        {
            let members = members.cloned().unwrap_or_default();
            let names: Vec<String> = members
                .values()
                .map(|member| {
                    format!(
                        "name:\"{}\" id:\"{}\"",
                        member.name,
                        &member.endpoint_id[..12.min(member.endpoint_id.len())]
                    )
                })
                .collect();
            return Err(EngineError::not_allowed(format!(
                "error while removing network: network {} has active endpoints ({})",
                network.name,
                names.join(", ")
            )));
        }
        Ok(state.by_id.remove(&network.id))
    }

    /// The record is removed last, so that the removal can be repeated after a crash.
    async fn remove_from_host(&self, network: &NetworkRecord) -> Result<()> {
        if network.is_by_plugin() {
            self.delete_by_plugin(network).await?;
        }
        self.forget_on_host(network).await
    }

    /// Removes all of a network but what a plugin has made.
    pub(super) async fn forget_on_host(&self, network: &NetworkRecord) -> Result<()> {
        let id = network.id.clone();
        let doing = format!("remove network {}", network.name);
        if network.is_by_plugin() {
            self.kernel(&doing, move |net| net.remove_foreign_network(&id))
                .await?;
        } else {
            self.kernel(&doing, move |net| {
                net.remove_macvlan(&id)?;
                net.remove_bridge(&id)
            })
            .await?;
        }
        self.release_pools(network).await;
        self.state().plugin_uses.remove(&network.id);
        let path = self.0.dir.join(format!("{}.json", network.id));
        ignore_not_found(std::fs::remove_file(&path)).map_err(EngineError::io("remove", path))
    }

    /// Makes `none`, `host` and `bridge` where they are missing, and puts all in the kernel.
    pub(super) async fn make_predefined(&self) -> Result<()> {
        for (name, driver) in [("none", "null"), ("host", "host")] {
            if !self.has(name) {
                let record = NetworkRecord {
                    id: new_hex_id(),
                    name: name.to_owned(),
                    created: timestamp::text(SystemTime::now()),
                    driver: driver.to_owned(),
                    ..NetworkRecord::default()
                };
                self.add(record).await?;
            }
        }
        self.check_bridge_name()?;
        self.make_default_bridge();
        let local: Vec<Arc<NetworkRecord>> = self
            .state()
            .by_id
            .values()
            .filter(|n| !n.config_only)
            .cloned()
            .collect();
        for network in local {
            // A network that cannot be created affects its containers, not the daemon.
            if let Err(error) = self.ensure_or_rename(&network).await {
                tracing::warn!(network.name = %network.name, %error, "network is not in the kernel");
            }
        }
        Ok(())
    }

    fn has(&self, name: &str) -> bool {
        self.state()
            .by_id
            .values()
            .any(|network| network.name == name && !network.swarm)
    }

    /// Uses another interface if the one of this name has a different owner: several engines share
    /// a host.
    async fn ensure_or_rename(&self, network: &NetworkRecord) -> Result<()> {
        match self.ensure_in_kernel(network).await {
            Err(error) if error.kind() == ErrorKind::Conflict => {
                let bridge = format!("br-{}", &network.id[..12]);
                let mut other = NetworkRecord {
                    bridge: bridge.clone(),
                    ..network.clone()
                };
                let wanted = &self.0.config.default_bridge;
                let is_chosen = wanted.address.is_some() || wanted.range.is_some();
                if other.is_default_bridge() && !is_chosen {
                    // The owner of docker0 most likely uses its subnet too.
                    let mut taken = self.subnets_taken();
                    taken.retain(|subnet| !other.subnets().iter().any(|own| own.subnet == *subnet));
                    let subnet = self.free_subnet(&taken)?;
                    other.ipam.config = Some(vec![with_gateway(subnet)]);
                }
                let options = other.options.get_or_insert_default();
                options.insert("com.docker.network.bridge.name".to_owned(), bridge);
                self.ensure_in_kernel(&other).await?;
                other.save(&self.0.dir)?;
                self.state().by_id.insert(other.id.clone(), Arc::new(other));
                Ok(())
            }
            result => result,
        }
    }

    /// Makes the network through which containers on swarm networks reach the outside.
    pub(super) async fn make_gateway_bridge(&self) -> Result<Arc<NetworkRecord>> {
        let _changes = self.0.changes.lock().await;
        if let Ok(network) = self.find(GATEWAY_BRIDGE) {
            self.ensure_or_rename(&network).await?;
            return self.find(GATEWAY_BRIDGE);
        }
        let options = [
            ("enable_icc", "false"),
            ("enable_ip_masquerade", "true"),
            ("name", GATEWAY_BRIDGE),
        ]
        .map(|(key, value)| (format!("com.docker.network.bridge.{key}"), value.to_owned()));
        let mut record = NetworkRecord {
            id: new_hex_id(),
            name: GATEWAY_BRIDGE.to_owned(),
            created: timestamp::text(SystemTime::now()),
            driver: "bridge".to_owned(),
            options: Some(options.into_iter().collect()),
            bridge: GATEWAY_BRIDGE.to_owned(),
            ..NetworkRecord::default()
        };
        self.settle_addresses(&mut record)?;
        record.save(&self.0.dir)?;
        self.state()
            .by_id
            .insert(record.id.clone(), Arc::new(record.clone()));
        self.ensure_or_rename(&record).await?;
        self.publish("create", &record, None);
        self.find(GATEWAY_BRIDGE)
    }
}

pub(super) fn with_gateway(subnet: Cidr) -> api::IpamConfig {
    api::IpamConfig {
        subnet: subnet.to_string(),
        gateway: first_host(subnet)
            .map(|ip| ip.to_string())
            .unwrap_or_default(),
        ..api::IpamConfig::default()
    }
}
