//! What plugins have allocated for swarm networks, and the pending requests to them.
//!
//! The allocator must not wait for a plugin. So it communicates with [`crate::network_plugins`], which makes
//! the calls, through the store, where the next leader finds the pending requests and releases.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use skep_objects::swarmkit::{IpamConfig, Network, NetworkSpec, ipam_config::AddressFamily};
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record, UnreadableRecord};

/// The IPAM driver of networks whose own plugin allocates the addresses, on each node.
pub const NO_ADDRESSES: &str = "null";
/// Drivers that are local to one host and need no plugin.
const LOCAL_DRIVERS: [&str; 4] = ["bridge", "host", "ipvlan", "macvlan"];

/// The plugins' allocations for one network. The record outlives the network until they are released.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Grant {
    pub network: String,
    /// The network's plugin, which may have allocated it; empty for none.
    pub driver: String,
    /// The IPAM plugin that allocates the addresses, and its address space; empty for none.
    pub ipam_driver: String,
    pub address_space: String,
    pub pools: Vec<GrantedPool>,
    /// The allocator can continue.
    pub is_ready: bool,
    /// Why the last call has failed.
    pub problem: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GrantedPool {
    /// The plugin's id for the pool.
    pub id: String,
    pub subnet: String,
    pub range: String,
    pub gateway: String,
    pub reserved: BTreeMap<String, String>,
}

/// The addresses that a plugin is to allocate, or has allocated, to a task, service or node on one network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lease {
    pub network: String,
    pub owner: String,
    /// Specific addresses that were requested.
    pub requested: Vec<String>,
    /// The addresses with prefix lengths; empty until the plugin has allocated them.
    pub addresses: Vec<String>,
    /// The owner does not need them any more.
    pub is_over: bool,
    /// Why the last call has failed.
    pub problem: String,
}

impl Grant {
    pub fn of_network(view: &View, network: &str) -> Result<Option<Self>, UnreadableRecord> {
        Self::get(view, &format!("plugins-{network}"))
    }
}

impl Record for Grant {
    const KIND: &str = "skep.network-grant";
    type Encoding = Json;
}

impl NamedRecord for Grant {
    fn name(&self) -> String {
        format!("plugins-{}", self.network)
    }
}

impl GrantedPool {
    pub fn is_v6(&self) -> bool {
        self.subnet.contains(':')
    }

    pub fn config(&self) -> IpamConfig {
        let family = match self.is_v6() {
            true => AddressFamily::Ipv6,
            false => AddressFamily::Ipv4,
        };
        IpamConfig {
            family: family.into(),
            subnet: self.subnet.clone(),
            range: self.range.clone(),
            gateway: self.gateway.clone(),
            reserved: self.reserved.clone(),
        }
    }
}

impl Lease {
    pub fn new(network: &str, owner: &str) -> Self {
        Self {
            network: network.to_owned(),
            owner: owner.to_owned(),
            ..Self::default()
        }
    }

    pub fn find(view: &View, network: &str, owner: &str) -> Result<Option<Self>, UnreadableRecord> {
        Self::get(view, &Self::new(network, owner).name())
    }

    /// Fails if one of them cannot be decoded: its address would seem free.
    pub fn of_network(view: &View, network: &str) -> Result<Vec<Self>, UnreadableRecord> {
        let prefix = Self::new(network, "").name();
        Self::with_prefix(view, &prefix)
            .map(|it| Ok(it?.1))
            .collect()
    }
}

impl Record for Lease {
    const KIND: &str = "skep.address-lease";
    type Encoding = Json;
}

impl NamedRecord for Lease {
    fn name(&self) -> String {
        format!("lease-{}-{}", self.network, self.owner)
    }
}

fn driver(spec: &NetworkSpec) -> &str {
    let driver = spec.driver_config.as_ref();
    driver.map_or("", |driver| &driver.name)
}

/// The plugin that creates the network.
pub fn driver_plugin(spec: &NetworkSpec) -> Option<&str> {
    let is_own = |name: &str| matches!(name, "" | "overlay") || LOCAL_DRIVERS.contains(&name);
    Some(driver(spec)).filter(|name| !is_own(name))
}

/// The plugin that managers ask for the network's addresses. For a host-local network each node asks it instead.
pub fn address_plugin(network: &Network) -> Option<&str> {
    let spec = network.spec.as_ref()?;
    let ipam = network.ipam.as_ref().or(spec.ipam.as_ref())?;
    let name = ipam.driver.as_ref()?.name.as_str();
    let is_own = name.is_empty() || name == NO_ADDRESSES || name.eq_ignore_ascii_case("default");
    (!is_own && !LOCAL_DRIVERS.contains(&driver(spec))).then_some(name)
}

/// Whether managers have to ask a plugin before the network can be used.
pub fn needs_plugins(network: &Network) -> bool {
    network.spec.as_ref().and_then(driver_plugin).is_some() || address_plugin(network).is_some()
}

/// How a network's plugin has answered the request to allocate it. `None` while that is pending.
#[must_use]
pub fn plugin_allocation(view: &View, network: &str) -> Option<Result<(), String>> {
    if view.network(network)?.driver_state.is_some() {
        return Some(Ok(()));
    }
    let grant = Grant::of_network(view, network).ok()??;
    // A leader that lacks the plugin asks it once it is installed.
    (!grant.problem.is_empty()).then_some(match grant.is_ready {
        true => Err(grant.problem),
        false => Ok(()),
    })
}
#[cfg(test)]
mod tests {
    use skep_store::Store;

    use super::*;

    #[tokio::test]
    async fn a_record_that_cannot_be_decoded_is_an_error_and_not_missing() {
        let (store, lease) = (Store::in_memory(), Lease::new("n1", "t1"));
        store.update(|tx| lease.put(tx)).await.unwrap();
        assert_eq!(
            Lease::of_network(&store.view(), "n1"),
            Ok(vec![lease.clone()])
        );
        let id = lease.name();
        let damage = store.update(|tx| {
            tx.edit_resource(&id, |it| {
                it.payload.get_or_insert_default().value = br#"{"addresses":7}"#.to_vec();
            })
        });
        damage.await.unwrap();
        let view = store.view();
        assert!(Lease::find(&view, "n1", "t1").is_err());
        assert!(Lease::of_network(&view, "n1").is_err());
        assert_eq!(Lease::find(&view, "n1", "t2"), Ok(None));
        assert_eq!(Lease::of_network(&view, "n2"), Ok(Vec::new()));
        assert_eq!(
            crate::LeaderServices::default()
                .unreadable_records(&view)
                .len(),
            1
        );
    }
}
