//! The macvlan and ipvlan networks of this host, and how containers are connected to them.

use std::collections::BTreeMap;
use std::os::fd::AsFd;

use skep_netlink::route::NewLink;

use super::{MacvlanSpec, ParentedLink, parent};
use crate::endpoint::{AttachedEndpoint, EndpointSpec, configure, first_free_name, mac_of};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::interface_names::alias;
use crate::sandbox::Sandbox;

/// The networks that were ensured, by id.
#[derive(Debug, Default)]
pub(crate) struct Macvlans(BTreeMap<String, MacvlanSpec>);

impl Macvlans {
    pub fn get(&self, network_id: &str) -> Option<&MacvlanSpec> {
        self.0.get(network_id)
    }

    /// The interfaces that the networks are on.
    pub fn parents(&self) -> impl Iterator<Item = String> {
        self.0.values().map(MacvlanSpec::parent_name)
    }

    /// Makes sure that a network's parent is there, and that the kernel makes such interfaces.
    pub fn ensure(&mut self, host: &mut HostNamespace, spec: &MacvlanSpec) -> Result<(), NetError> {
        self.check_parent_is_free(spec)?;
        let parent = parent::ensure(&host.instance, spec, &mut host.route)?;
        if !self.0.contains_key(&spec.network_id)
            && let Err(error) = try_interface(host, spec, parent)
        {
            if !self.shares_parent(spec) {
                // The first failure is the one to report.
                let _ = parent::remove(&host.instance, spec, &mut host.route);
            }
            return Err(error);
        }
        self.0.insert(spec.network_id.clone(), spec.clone());
        Ok(())
    }

    /// Forgets a network, with the parent that was made for it. Returns whether there was such a network.
    pub fn remove(&mut self, host: &mut HostNamespace, network_id: &str) -> Result<bool, NetError> {
        let Some(spec) = self.0.get(network_id) else {
            return Ok(false);
        };
        if !self.shares_parent(spec) {
            // Until that works the network stays, so that it can be tried again.
            parent::remove(&host.instance, spec, &mut host.route)?;
        }
        self.0.remove(network_id);
        Ok(true)
    }

    /// The other networks on the same parent.
    fn on_same_parent(&self, spec: &MacvlanSpec) -> impl Iterator<Item = &MacvlanSpec> {
        let name = spec.parent_name();
        let others = self.0.values();
        let others = others.filter(|other| other.network_id != spec.network_id);
        others.filter(move |other| other.parent_name() == name)
    }

    fn shares_parent(&self, spec: &MacvlanSpec) -> bool {
        self.on_same_parent(spec).next().is_some()
    }

    fn check_parent_is_free(&self, spec: &MacvlanSpec) -> Result<(), NetError> {
        let mut others = self.on_same_parent(spec);
        match others.find(|other| spec.wire.is_exclusive() || other.wire.is_exclusive()) {
            Some(other) => Err(NetError::ParentShared {
                other: other.network_id.clone(),
                parent: spec.parent_name(),
            }),
            None => Ok(()),
        }
    }

    /// Connects a container, or adopts the interface that it has.
    pub fn attach(
        &self,
        host: &mut HostNamespace,
        sandbox: &mut Sandbox,
        spec: &EndpointSpec,
    ) -> Result<AttachedEndpoint, NetError> {
        let network = self.get(&spec.network_id);
        let network = network.ok_or_else(|| NetError::UnknownNetwork(spec.network_id.clone()))?;
        let parent = parent::ensure(&host.instance, network, &mut host.route)?;
        let failed =
            || NetError::netlink(format!("create interface of endpoint {}", spec.endpoint_id));
        let mark = alias(&host.instance, &spec.endpoint_id);
        let links = sandbox.route.links().map_err(failed())?;
        let link = match links.into_iter().find(|link| link.alias == mark) {
            Some(link) => link,
            None => {
                let ifname = first_free_name(&host.instance, spec, sandbox)?;
                let has_own_mac = matches!(network.wire, ParentedLink::Macvlan(_));
                let new = NewLink {
                    mtu: [spec.mtu, network.mtu].into_iter().find(|mtu| *mtu > 0),
                    mac: has_own_mac.then(|| mac_of(spec)),
                    netns: Some(sandbox.netns.as_fd()),
                    ..NewLink::new(&ifname, network.wire.link(parent))
                };
                host.route.create_link(&new).map_err(failed())?;
                sandbox.route.set_alias(&ifname, &mark).map_err(failed())?;
                let link = sandbox.route.link(&ifname).map_err(failed())?;
                link.unwrap_or_default()
            }
        };
        let mac = link.mac.unwrap_or_else(|| mac_of(spec));
        let attached = AttachedEndpoint::new(spec, link.name, String::new(), mac, link.index);
        configure(spec, sandbox, link.index).inspect_err(|_| {
            // The first failure is the one to report.
            let _ = sandbox.route.delete_link(&attached.endpoint.ifname);
        })?;
        Ok(attached)
    }
}

/// Creates and removes an interface, which is the only way to find out whether this kernel supports it.
fn try_interface(
    host: &mut HostNamespace,
    spec: &MacvlanSpec,
    parent: u32,
) -> Result<(), NetError> {
    let digits: String = spec.network_id.chars().take(8).collect();
    let name = format!("mvtry-{digits}");
    let driver = spec.wire.driver();
    let article = if driver == "ipvlan" { "an" } else { "a" };
    let attempt = format!(
        "create {article} {driver} interface on {}",
        spec.parent_name()
    );
    let failed = |error| parent::refused(attempt.clone(), driver, error);
    host.route.delete_link(&name).map_err(failed)?;
    let new = NewLink::new(&name, spec.wire.link(parent));
    match host.route.create_link(&new) {
        // It is in use, by a container that was there before this daemon.
        Err(error) if spec.wire.is_exclusive() && !error.is_unknown_kind() => return Ok(()),
        made => made.map_err(failed)?,
    }
    host.route.delete_link(&name).map_err(failed)
}
