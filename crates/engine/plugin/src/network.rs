//! Network plugins: `NetworkDriver`. A plugin makes an interface on the host, and the daemon puts it into the container.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::capability::Capability;
use crate::client::{LONG_TIMEOUT, TIMEOUT};
use crate::error::PluginError;
use crate::plugin::Plugin;
use crate::registry::Plugins;

/// A plugin that has networks.
#[derive(Debug, Clone)]
pub struct NetworkDriver(Plugin);

/// A subnet of a network, in Docker's form.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Pool {
    /// The address space that assigned it: `LocalDefault`, `GlobalDefault`, or `null` if none did.
    pub address_space: String,
    /// `192.0.2.0/24`.
    pub pool: String,
    /// With its prefix; empty for none.
    pub gateway: String,
    pub aux_addresses: BTreeMap<String, String>,
}

/// Addresses of an endpoint with their prefixes, empty where there is none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Interface {
    pub address: String,
    #[serde(rename = "AddressIPv6")]
    pub address_v6: String,
    pub mac_address: String,
}

/// The interface that a plugin has made for a container, and the way out.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Joined {
    pub interface_name: InterfaceName,
    pub gateway: String,
    #[serde(rename = "GatewayIPv6")]
    pub gateway_v6: String,
    pub static_routes: Option<Vec<StaticRoute>>,
}

/// A route that a container is to have by the interface.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct StaticRoute {
    /// `192.0.2.0/24`.
    pub destination: String,
    /// Empty where the destination is on the link.
    pub next_hop: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct InterfaceName {
    /// Of the interface on the host.
    pub src_name: String,
    /// What its name in the container begins with.
    pub dst_prefix: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Created {
    interface: Interface,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Capabilities {
    scope: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Allocated {
    options: Option<BTreeMap<String, String>>,
}

/// The discovery event type for nodes.
const NODE_DISCOVERY: u8 = 1;

impl Pool {
    /// A subnet whose gateway is given without a prefix, or not at all.
    #[must_use]
    pub fn new(space: &str, subnet: &str, gateway: &str, others: BTreeMap<String, String>) -> Self {
        let prefix = subnet.split_once('/').map_or("", |(_, prefix)| prefix);
        let with_prefix = |address: &str| match address.is_empty() || address.contains('/') {
            true => address.to_owned(),
            false => format!("{address}/{prefix}"),
        };
        let others = others.into_iter();
        Self {
            address_space: space.to_owned(),
            pool: subnet.to_owned(),
            gateway: with_prefix(gateway),
            aux_addresses: others.map(|(name, ip)| (name, with_prefix(&ip))).collect(),
        }
    }
}

/// The IPv4 and the IPv6 pools. A network without any gets Docker's placeholder.
fn by_family(pools: &[Pool]) -> (Vec<Pool>, Vec<Pool>) {
    if pools.is_empty() {
        let none = Pool::new("null", "0.0.0.0/0", "", BTreeMap::new());
        return (vec![none], Vec::new());
    }
    let pools = pools.iter().cloned();
    pools.partition(|pool| !pool.pool.contains(':'))
}

impl NetworkDriver {
    /// The network plugin of a name.
    ///
    /// # Errors
    /// There is none, or it has no networks.
    pub async fn get(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.get(name, Capability::Network).await.map(Self)
    }

    /// The same for a network that exists: its plugin may still be starting.
    ///
    /// # Errors
    /// It did not come in time, or has no networks.
    pub async fn wait_for(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.wait_for(name, Capability::Network).await.map(Self)
    }

    #[must_use]
    pub fn name(&self) -> &str {
        self.0.name()
    }

    /// Whether its networks span hosts, so that managers allocate them. Reporting this is optional.
    pub async fn is_global(&self) -> Result<bool, PluginError> {
        let method = "NetworkDriver.GetCapabilities";
        match self.0.call::<Capabilities>(method, &(), TIMEOUT).await {
            Ok(capabilities) => Ok(capabilities.scope == "global"),
            Err(error) if error.is_unknown_method() => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Tells the plugin of a manager of a network of the swarm. It answers with the options that nodes get.
    pub async fn allocate_network(
        &self,
        id: &str,
        options: &BTreeMap<String, String>,
        pools: &[Pool],
    ) -> Result<BTreeMap<String, String>, PluginError> {
        let (v4, v6) = by_family(pools);
        let request =
            json!({ "NetworkID": id, "Options": options, "IPv4Data": v4, "IPv6Data": v6 });
        let allocated: Allocated = self.call("AllocateNetwork", &request).await?;
        Ok(allocated.options.unwrap_or_default())
    }

    /// Takes back [`NetworkDriver::allocate_network`].
    pub async fn free_network(&self, id: &str) -> Result<(), PluginError> {
        let request = json!({ "NetworkID": id });
        self.call("FreeNetwork", &request).await.map(|_: Value| ())
    }

    /// Notifies the plugin of the address at which other nodes reach this one. Plugins may ignore this.
    pub async fn discover_own(&self, address: IpAddr) -> Result<(), PluginError> {
        let request = json!({
            "DiscoveryType": NODE_DISCOVERY,
            "DiscoveryData": { "Address": address, "Self": true },
        });
        match self.call::<Value>("DiscoverNew", &request).await {
            Err(error) if error.is_silence() => Err(error),
            _ => Ok(()),
        }
    }

    pub async fn create_network(
        &self,
        id: &str,
        options: &BTreeMap<String, String>,
        pools: &[Pool],
    ) -> Result<(), PluginError> {
        let (v4, v6) = by_family(pools);
        let request = json!({
            "NetworkID": id,
            "Options": {
                "com.docker.network.enable_ipv6": !v6.is_empty(),
                "com.docker.network.generic": options,
            },
            "IPv4Data": v4,
            "IPv6Data": v6,
        });
        self.call("CreateNetwork", &request)
            .await
            .map(|_: Value| ())
    }

    pub async fn delete_network(&self, id: &str) -> Result<(), PluginError> {
        let request = json!({ "NetworkID": id });
        self.call("DeleteNetwork", &request)
            .await
            .map(|_: Value| ())
    }

    /// Announces an endpoint. The plugin answers with addresses where it was given none.
    pub async fn create_endpoint(
        &self,
        network: &str,
        endpoint: &str,
        interface: &Interface,
        options: &BTreeMap<String, String>,
    ) -> Result<Interface, PluginError> {
        let request = json!({
            "NetworkID": network,
            "EndpointID": endpoint,
            "Interface": interface,
            "Options": options,
        });
        let created: Created = self.call("CreateEndpoint", &request).await?;
        Ok(created.interface)
    }

    /// Has the plugin make the interface for a container, whose network namespace is at `sandbox`.
    pub async fn join(
        &self,
        network: &str,
        endpoint: &str,
        sandbox: &Path,
    ) -> Result<Joined, PluginError> {
        let request = json!({
            "NetworkID": network,
            "EndpointID": endpoint,
            "SandboxKey": sandbox,
            "Options": {},
        });
        self.call("Join", &request).await
    }

    /// Takes back [`NetworkDriver::join`] and [`NetworkDriver::create_endpoint`].
    pub async fn remove_endpoint(&self, network: &str, endpoint: &str) -> Result<(), PluginError> {
        let request = json!({ "NetworkID": network, "EndpointID": endpoint });
        let left: Result<Value, _> = self.call("Leave", &request).await;
        let deleted: Result<Value, _> = self.call("DeleteEndpoint", &request).await;
        left.and(deleted).map(|_| ())
    }

    async fn call<Answer: serde::de::DeserializeOwned>(
        &self,
        method: &str,
        request: &Value,
    ) -> Result<Answer, PluginError> {
        let method = format!("NetworkDriver.{method}");
        self.0.call(&method, request, LONG_TIMEOUT).await
    }
}
