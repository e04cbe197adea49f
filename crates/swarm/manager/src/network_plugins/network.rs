//! The lifecycle of a network: its pools, then the allocator's step, then its plugin's; in reverse on removal.

use std::collections::BTreeMap;

use skep_objects::swarmkit::{Driver, IpamConfig, Network};
use skep_plugin::ipam::IpamDriver;
use skep_plugin::network::{NetworkDriver, Pool};
use skep_plugin::{PluginError, PluginUse};
use skep_store::records::NamedRecord as _;

use super::pools::{self, unless_refused};
use super::{CallError, Reconciler};
use crate::allocator::{leave_to_nodes, spans_nodes};
use crate::plugin_records::{Grant, Lease, address_plugin, driver_plugin};

impl Reconciler {
    /// Keeps the network's plugins from being disabled on this manager.
    pub(super) fn hold_plugins(&self, network: &Network) -> Vec<PluginUse> {
        let driver = network.spec.as_ref().and_then(driver_plugin);
        let names = driver.into_iter().chain(address_plugin(network));
        names.map(|name| self.plugins.hold(name)).collect()
    }

    /// Makes the calls that are due for a network that exists.
    pub(super) async fn serve(&mut self, network: &Network) -> Result<(), CallError> {
        if !spans_nodes(network) {
            return Ok(());
        }
        let stored = Grant::of_network(&self.store.view(), &self.id)?;
        let mut grant = stored.unwrap_or_else(|| Grant {
            network: self.id.clone(),
            ..Grant::default()
        });
        let prepared = self.prepare(network, &mut grant).await;
        let problem = prepared.as_ref().err().map(ToString::to_string);
        let problem = problem.unwrap_or_default();
        if grant.problem != problem {
            grant.problem = problem;
            self.write(|tx| grant.put(tx)).await?;
        }
        if let Err(error) = prepared {
            self.explain_to_all(&error).await?;
            return Err(error);
        }
        self.serve_leases(&grant).await
    }

    async fn prepare(&mut self, network: &Network, grant: &mut Grant) -> Result<(), CallError> {
        if !self.is_replayed && (grant.is_ready || network.driver_state.is_some()) {
            self.replay(network, grant).await?;
        }
        self.is_replayed = true;
        if !grant.is_ready {
            return self.begin(network, grant).await;
        }
        if network.driver_state.is_some() || network.ipam.is_none() || grant.driver.is_empty() {
            return Ok(());
        }
        let asked = network.spec.clone().and_then(|spec| spec.driver_config);
        let Driver { name, options } = asked.unwrap_or_default();
        let options = self.allocate(network, grant, &options).await?;
        let state = Some(Driver { name, options });
        self.edit(|network| network.driver_state = state).await
    }

    /// Asks whether the network spans nodes, and for its pools.
    async fn begin(&self, network: &Network, grant: &mut Grant) -> Result<(), CallError> {
        let mut begun = grant.clone();
        if let Some(name) = network.spec.as_ref().and_then(driver_plugin) {
            let driver = NetworkDriver::get(&self.plugins, name).await?;
            if !driver.is_global().await? {
                return self.edit(leave_to_nodes).await;
            }
            name.clone_into(&mut begun.driver);
        }
        if let Some(name) = address_plugin(network) {
            let driver = IpamDriver::get(&self.plugins, name).await?;
            name.clone_into(&mut begun.ipam_driver);
            begun.address_space = driver.global_space().await?;
            begun.pools = pools::request_all(&driver, &begun.address_space, network).await?;
        }
        begun.is_ready = true;
        if let Err(error) = self.write(|tx| begun.put(tx)).await {
            // The failure to write is the one to report.
            let _ = self.release_pools(&begun).await;
            return Err(error);
        }
        *grant = begun;
        Ok(())
    }

    /// Requests all the network's allocations again, as a new dockerd leader does: a plugin may keep them only in memory. A
    /// plugin that already has them may refuse. This also creates the records of a network that dockerd allocated.
    async fn replay(&self, network: &Network, grant: &mut Grant) -> Result<(), CallError> {
        let mut replayed = grant.clone();
        let driver = network.spec.as_ref().and_then(driver_plugin);
        replayed.driver = driver.unwrap_or_default().to_owned();
        if let Some(name) = address_plugin(network) {
            let driver = IpamDriver::get(&self.plugins, name).await?;
            name.clone_into(&mut replayed.ipam_driver);
            replayed.address_space = driver.global_space().await?;
            replayed.pools = pools::request_again(&driver, &replayed, network).await?;
            self.replay_leases(&driver, &replayed).await?;
        }
        if let (Some(_), Some(state)) = (driver, &network.driver_state) {
            unless_refused(self.allocate(network, &replayed, &state.options).await)?;
        }
        replayed.is_ready = true;
        self.write(|tx| replayed.put(tx)).await?;
        *grant = replayed;
        Ok(())
    }

    async fn allocate(
        &self,
        network: &Network,
        grant: &Grant,
        options: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, PluginError> {
        let space = match grant.address_space.as_str() {
            "" => "GlobalDefault",
            space => space,
        };
        let pool = |it: &IpamConfig| Pool::new(space, &it.subnet, &it.gateway, it.reserved.clone());
        let configs = network.ipam.iter().flat_map(|ipam| &ipam.configs);
        let pools: Vec<Pool> = configs.map(pool).collect();
        let driver = NetworkDriver::get(&self.plugins, &grant.driver).await?;
        driver.allocate_network(&self.id, options, &pools).await
    }

    /// Changes the network, unless it was removed meanwhile.
    async fn edit(&self, change: impl FnOnce(&mut Network) + Send) -> Result<(), CallError> {
        self.write(|tx| match tx.network(&self.id) {
            Some(_) => tx.edit_network(&self.id, change).map(drop),
            None => Ok(()),
        })
        .await
    }

    /// Releases what the plugins have allocated for a removed network.
    pub(super) async fn give_all_back(&mut self) -> Result<(), CallError> {
        let view = self.store.view();
        let grant = Grant::of_network(&view, &self.id)?.unwrap_or_default();
        let leases = Lease::of_network(&view, &self.id)?;
        drop(view);
        for lease in leases {
            self.release(&grant, &lease).await?;
        }
        if !grant.driver.is_empty() {
            let driver = NetworkDriver::get(&self.plugins, &grant.driver).await?;
            unless_refused(driver.free_network(&self.id).await)?;
        }
        self.release_pools(&grant).await?;
        self.write(|tx| grant.remove(tx)).await
    }

    async fn release_pools(&self, grant: &Grant) -> Result<(), PluginError> {
        if grant.pools.is_empty() {
            return Ok(());
        }
        let driver = IpamDriver::get(&self.plugins, &grant.ipam_driver).await?;
        pools::release_all(&driver, &grant.pools).await
    }
}
