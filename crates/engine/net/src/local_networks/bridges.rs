//! Makes and removes bridge networks, and connects containers to them.

use skep_netlink::route::BridgePort;

use super::LocalNetworks;
use crate::bridge::{Bridge, BridgeSpec, device};
use crate::endpoint::{AttachedEndpoint, EndpointSpec, OuterEnd, attach};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::interface_names::alias;
use crate::sandbox::Sandbox;

impl LocalNetworks {
    /// Whether the network is in the kernel as the spec says.
    pub fn has_bridge(
        &self,
        host: &mut HostNamespace,
        spec: &BridgeSpec,
    ) -> Result<bool, NetError> {
        let known = self.bridges.get(&spec.network_id);
        if known.is_none_or(|known| known.spec != *spec) {
            return Ok(false);
        }
        let failed = NetError::netlink(format!("look for interface {}", spec.bridge));
        Ok(host.route.link(&spec.bridge).map_err(failed)?.is_some())
    }

    /// Makes a bridge network as the spec says, or changes it to that.
    pub fn ensure_bridge(
        &mut self,
        host: &mut HostNamespace,
        spec: &BridgeSpec,
    ) -> Result<(), NetError> {
        let has_same_bridge = |other: &&Bridge| {
            other.spec.network_id != spec.network_id && other.spec.bridge == spec.bridge
        };
        if let Some(other) = self.bridges.values().find(has_same_bridge) {
            return Err(NetError::SameBridge {
                network_id: spec.network_id.clone(),
                other: other.spec.network_id.clone(),
                bridge: spec.bridge.clone(),
            });
        }
        let has_v6 = spec.subnets.iter().any(|s| !s.gateway.is_ipv4());
        for v4 in [true, false] {
            if self.forwards && (v4 || has_v6) {
                self.turn_forwarding_on(host, v4)?;
            }
        }
        let is_guarded = self.rules.is_on(true);
        let mut is_filtered = false;
        let netns = host.netns.clone();
        let prepare = || {
            netns.run(|| device::set_sysctls(spec, is_guarded))??;
            is_filtered = netns.run(device::frames_are_filtered)?;
            Ok(())
        };
        let index = device::ensure(&host.instance, spec, &mut host.route, prepare)?;
        let bridge = Bridge {
            spec: spec.clone(),
            index,
            is_filtered,
        };
        self.bridges.insert(spec.network_id.clone(), bridge);
        self.write_rules(host)
    }

    /// Removes a bridge network. Returns the name of its bridge, if there was one.
    pub fn remove_bridge(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
    ) -> Result<Option<String>, NetError> {
        let Some(bridge) = self.bridges.remove(network_id) else {
            return Ok(None);
        };
        let name = bridge.spec.bridge.clone();
        let removed = [remove_device(host, &name), self.write_rules(host)];
        NetError::collect(removed).inspect_err(|_| {
            // So that it can be tried again.
            self.bridges.insert(network_id.to_owned(), bridge);
        })?;
        Ok(Some(name))
    }

    pub(super) fn attach_to_bridge(
        &self,
        host: &mut HostNamespace,
        sandbox: &mut Sandbox,
        spec: &EndpointSpec,
    ) -> Result<AttachedEndpoint, NetError> {
        let bridge = self.bridges.get(&spec.network_id);
        let bridge = bridge.ok_or_else(|| NetError::UnknownNetwork(spec.network_id.clone()))?;
        let mut outer = OuterEnd {
            route: &mut host.route,
            bridge: bridge.index,
            mtu: bridge.spec.effective_mtu(),
            port: BridgePort {
                isolated: !bridge.spec.icc && !bridge.is_filtered,
                hairpin: bridge.is_filtered,
            },
        };
        attach(&host.instance, spec, sandbox, &mut outer)
    }
}

/// Removes a bridge that this daemon made. One that was taken over stays.
fn remove_device(host: &mut HostNamespace, name: &str) -> Result<(), NetError> {
    let failed = || NetError::netlink(format!("remove bridge {name}"));
    match host.route.link(name).map_err(failed())? {
        Some(link) if link.alias.starts_with(&alias(&host.instance, "")) => {
            host.route.delete_link(name).map_err(failed())
        }
        _ => Ok(()),
    }
}
