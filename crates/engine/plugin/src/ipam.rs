//! Plugins that assign the addresses of networks: `IpamDriver`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::capability::Capability;
use crate::client::{LONG_TIMEOUT, TIMEOUT};
use crate::error::PluginError;
use crate::plugin::Plugin;
use crate::registry::Plugins;

/// The key by which a plugin tells a pool's gateway, and learns that an address is for one.
pub const GATEWAY: &str = "com.docker.network.gateway";
const MAC_ADDRESS: &str = "com.docker.network.endpoint.macaddress";
const ADDRESS_TYPE: &str = "RequestAddressType";

/// A plugin that has addresses.
#[derive(Debug, Clone)]
pub struct IpamDriver(Plugin);

/// Which pool is wanted. What is empty the plugin chooses.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct PoolRequest {
    /// One of those that the plugin has named.
    pub address_space: String,
    /// `192.0.2.0/24`.
    pub pool: String,
    /// The part of the pool that containers get addresses of.
    pub sub_pool: String,
    pub options: BTreeMap<String, String>,
    /// Whether a pool that the plugin chooses is one of IPv6.
    pub v6: bool,
}

/// A pool that the plugin has set aside.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct AddressPool {
    #[serde(rename = "PoolID")]
    pub id: String,
    /// `192.0.2.0/24`.
    pub pool: String,
    /// Whatever the plugin reports about it, such as its [`GATEWAY`].
    pub data: BTreeMap<String, String>,
}

/// Whom an address is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressFor<'a> {
    Gateway,
    /// Reserved, so that it is never assigned.
    Reserve,
    /// With the MAC address of the container's interface, for plugins that want to know it.
    Container(&'a str),
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Spaces {
    local_default_address_space: String,
    global_default_address_space: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Capabilities {
    #[serde(rename = "RequiresMACAddress")]
    requires_mac_address: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Given {
    address: String,
}

impl IpamDriver {
    /// The plugin of a name that gives out addresses.
    ///
    /// # Errors
    /// There is none, or it does something else.
    pub async fn get(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.get(name, Capability::Ipam).await.map(Self)
    }

    /// The same for a network that exists: its plugin may still be starting.
    ///
    /// # Errors
    /// It did not come in time, or does something else.
    pub async fn wait_for(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.wait_for(name, Capability::Ipam).await.map(Self)
    }

    #[must_use]
    pub fn name(&self) -> &str {
        self.0.name()
    }

    /// Where the pools of networks of one host belong.
    pub async fn local_space(&self) -> Result<String, PluginError> {
        let method = "GetDefaultAddressSpaces";
        let spaces: Spaces = self.call(method, &()).await?;
        Ok(spaces.local_default_address_space)
    }

    /// Where the pools of networks of the swarm belong.
    pub async fn global_space(&self) -> Result<String, PluginError> {
        let method = "GetDefaultAddressSpaces";
        let spaces: Spaces = self.call(method, &()).await?;
        Ok(spaces.global_default_address_space)
    }

    /// Whether it needs the MAC address of the interface that an address is for. Reporting this is optional.
    pub async fn wants_mac(&self) -> Result<bool, PluginError> {
        let method = "IpamDriver.GetCapabilities";
        let told: Result<Capabilities, _> = self.0.call(method, &(), TIMEOUT).await;
        match told {
            Ok(capabilities) => Ok(capabilities.requires_mac_address),
            Err(error) if error.is_silence() => Err(error),
            Err(_) => Ok(false),
        }
    }

    pub async fn request_pool(&self, request: &PoolRequest) -> Result<AddressPool, PluginError> {
        self.call("RequestPool", request).await
    }

    pub async fn release_pool(&self, pool: &str) -> Result<(), PluginError> {
        let request = json!({ "PoolID": pool });
        self.call("ReleasePool", &request).await.map(|_: Value| ())
    }

    /// Allocates an address from a pool, `wanted` if a specific one is requested. The form is `192.0.2.7/24`.
    pub async fn request_address(
        &self,
        pool: &str,
        wanted: Option<IpAddr>,
        whom: AddressFor<'_>,
    ) -> Result<String, PluginError> {
        let options: BTreeMap<&str, &str> = match whom {
            AddressFor::Gateway => [(ADDRESS_TYPE, GATEWAY)].into(),
            AddressFor::Container(mac) if !mac.is_empty() => [(MAC_ADDRESS, mac)].into(),
            AddressFor::Container(_) | AddressFor::Reserve => BTreeMap::new(),
        };
        let request = json!({
            "PoolID": pool,
            "Address": wanted.map(|ip| ip.to_string()).unwrap_or_default(),
            "Options": options,
        });
        let given: Given = self.call("RequestAddress", &request).await?;
        match given.address.is_empty() {
            false => Ok(given.address),
            true => Err(self.nonsense("RequestAddress", "no address in the response")),
        }
    }

    pub async fn release_address(&self, pool: &str, address: IpAddr) -> Result<(), PluginError> {
        let request = json!({ "PoolID": pool, "Address": address.to_string() });
        let released = self.call("ReleaseAddress", &request).await;
        released.map(|_: Value| ())
    }

    /// The error of an answer that makes no sense.
    #[must_use]
    pub fn nonsense(&self, method: &str, why: &str) -> PluginError {
        self.0.nonsense(&format!("IpamDriver.{method}"), why)
    }

    async fn call<Answer: serde::de::DeserializeOwned>(
        &self,
        method: &str,
        request: &impl Serialize,
    ) -> Result<Answer, PluginError> {
        let method = format!("IpamDriver.{method}");
        self.0.call(&method, request, LONG_TIMEOUT).await
    }
}
