//! The namespaces of overlay networks: in the kernel from the first endpoint on this node to the last.

use std::collections::BTreeSet;

use skep_netlink::Cidr;
use skep_netlink::route::BridgePort;

use super::SwarmNetworks;
use crate::endpoint::{AttachedEndpoint, EndpointSpec, OuterEnd, attach};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::ingress::prepare_task;
use crate::overlay::wireguard::TUNNEL_PIN;
use crate::overlay::{Overlay, OverlayNamespace, OverlaySpec};
use crate::sandbox::Sandbox;
use crate::vip::PERMANENT_V4;

impl SwarmNetworks {
    /// Registers an overlay network. Its kernel objects are created with the first endpoint and removed
    /// with the last one.
    pub fn ensure(&mut self, spec: &OverlaySpec) -> Result<(), NetError> {
        if spec.subnets.is_empty() {
            return Err(NetError::Invalid {
                what: "overlay network without subnet",
                value: spec.network_id.clone(),
            });
        }
        let overlay = self.overlays.entry(spec.network_id.clone());
        let overlay = overlay.or_insert_with(|| Overlay {
            spec: spec.clone(),
            namespace: None,
        });
        overlay.spec = spec.clone();
        Ok(())
    }

    /// Removes an overlay network without endpoints. The endpoint table stays until the managers remove it,
    /// because the next task may arrive before they know that the last one has gone.
    pub fn remove(&mut self, host: &mut HostNamespace, network_id: &str) -> Result<(), NetError> {
        let closed = self.close_namespace(host, network_id);
        self.overlays.remove(network_id);
        self.drop_empty_table(network_id);
        closed
    }

    /// The network's namespace, which is made if it is not there.
    pub(super) fn open_namespace(
        &mut self,
        network_id: &str,
    ) -> Result<&mut OverlayNamespace, NetError> {
        let mtu = self.tunnel_of(network_id)?.mtu;
        let unknown = || NetError::UnknownNetwork(network_id.to_owned());
        let overlay = self.overlays.get_mut(network_id).ok_or_else(unknown)?;
        let namespace = match overlay.namespace.take() {
            Some(namespace) => namespace,
            None => {
                let pin = self.pins.join(OverlayNamespace::pin_name(network_id));
                let node = self.spec.as_ref().ok_or(NetError::NoSwarm)?;
                OverlayNamespace::open(&pin, &overlay.spec, &node.node_id, mtu)?
            }
        };
        Ok(overlay.namespace.insert(namespace))
    }

    /// Closes the network's namespace, which nothing is attached to any more.
    pub fn close_namespace(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
    ) -> Result<(), NetError> {
        self.incomplete.remove(network_id);
        let overlay = self.overlays.get_mut(network_id);
        let namespace = overlay.and_then(|overlay| overlay.namespace.take());
        let closed = namespace.map_or(Ok(()), OverlayNamespace::close);
        // The rules of IPsec guard what is still there.
        let guarded = match closed {
            Ok(()) => self.follow_ipsec_need(host),
            Err(_) => Ok(()),
        };
        let filtered = self.sync_filter(host);
        NetError::collect([closed, self.close_wireguard_if_unused(), guarded, filtered])
    }

    /// Connects a container to a network.
    pub fn attach(
        &mut self,
        host: &HostNamespace,
        sandbox: &mut Sandbox,
        spec: &EndpointSpec,
    ) -> Result<AttachedEndpoint, NetError> {
        let mtu = self.mtu_of(&spec.network_id)?;
        let namespace = self.open_namespace(&spec.network_id)?;
        let bridge = namespace.bridge_for(&spec.addresses);
        let mut outer = OuterEnd {
            route: &mut namespace.route,
            bridge: bridge.ok_or_else(|| NetError::UnknownNetwork(spec.network_id.clone()))?,
            mtu: mtu.link,
            port: BridgePort::default(),
        };
        let attached = attach(&host.instance, spec, sandbox, &mut outer)?;
        let endpoint = &attached.endpoint;
        namespace.add_local(&endpoint.peer_ifname, endpoint.mac)?;
        self.set_routes(sandbox, &attached, mtu.is_reduced())?;
        Ok(attached)
    }

    /// Sets an endpoint's routes with the MTU of the data path. Those to its own subnets are the kernel's, unless
    /// `replaces_own` is set.
    pub fn set_routes(
        &self,
        sandbox: &mut Sandbox,
        attached: &AttachedEndpoint,
        replaces_own: bool,
    ) -> Result<(), NetError> {
        let spec = &attached.spec;
        let mtu = self.mtu_of(&spec.network_id)?;
        for address in spec.addresses.iter().filter(|_| replaces_own) {
            let limited = sandbox
                .route
                .set_route(&mtu.route_to(*address, attached.index));
            limited.map_err(NetError::netlink(format!(
                "set the MTU of the route to {address}"
            )))?;
        }
        if self.is_ingress(&spec.network_id) {
            let interface = (attached.endpoint.ifname.as_str(), attached.index);
            prepare_task(
                &sandbox.netns,
                &mut sandbox.route,
                interface,
                &spec.addresses,
                mtu,
            )?;
        }
        self.route_other_subnets(sandbox, attached)
    }

    /// The IPv4 subnets on the network's first link. There are several if the network has grown.
    pub fn link_subnets(&self, network_id: &str) -> BTreeSet<Cidr> {
        let overlay = self.overlays.get(network_id).into_iter();
        let listed = overlay.flat_map(|it| &it.spec.subnets);
        let listed = listed.filter(|it| it.subnet.is_ipv4());
        let first = listed.clone().next().map(|it| it.vni);
        let listed = listed
            .filter(|it| Some(it.vni) == first)
            .map(|it| it.subnet);
        let table = self.tables.get(network_id).into_iter();
        listed
            .chain(table.flat_map(|it| it.subnets()).copied())
            .collect()
    }

    /// Gives an endpoint routes to the other IPv4 subnets of its network. Tasks on the ingress network need none.
    pub fn route_other_subnets(
        &self,
        sandbox: &mut Sandbox,
        attached: &AttachedEndpoint,
    ) -> Result<(), NetError> {
        let spec = &attached.spec;
        let own = spec.addresses.iter().find(|it| it.is_ipv4());
        let overlay = self.overlays.get(&spec.network_id);
        let (Some(own), Some(overlay)) = (own, overlay.filter(|it| !it.spec.ingress)) else {
            return Ok(());
        };
        let listed = || overlay.spec.subnets.iter().filter(|it| it.subnet.is_ipv4());
        // Subnets that were added later are on the first link.
        let link_of = |ip| {
            let found = listed().find(|it| it.subnet.contains(ip));
            found.or_else(|| listed().next()).map(|it| it.vni)
        };
        let mut subnets = self.link_subnets(&spec.network_id);
        subnets.extend(listed().map(|it| it.subnet));
        let mtu = self.mtu_of(&spec.network_id)?;
        for subnet in subnets.into_iter().filter(|it| !it.contains(own.addr)) {
            let mut route = mtu.route_to(subnet, attached.index);
            if link_of(subnet.addr) != link_of(own.addr) {
                route.gateway = Some(PERMANENT_V4.into());
                route.is_gateway_on_link = true;
            }
            let added = sandbox.route.set_route(&route);
            added.map_err(NetError::netlink(format!("set the route to {subnet}")))?;
        }
        Ok(())
    }

    /// Unregisters an endpoint, whose address may be on another node at once.
    pub fn remove_endpoint(&mut self, attached: &AttachedEndpoint) -> Result<(), NetError> {
        let endpoint = &attached.endpoint;
        let overlay = self.overlays.get_mut(&attached.spec.network_id);
        match overlay.and_then(|overlay| overlay.namespace.as_mut()) {
            Some(namespace) => namespace.remove_local(&endpoint.peer_ifname, endpoint.mac),
            None => Ok(()),
        }
    }

    /// Whether a pin of this name belongs to a namespace that is open.
    pub fn owns_pin(&self, name: &str) -> bool {
        let overlays = self.overlays.iter();
        let open = overlays.filter(|(_, overlay)| overlay.namespace.is_some());
        let mut pins = open.map(|(id, _)| OverlayNamespace::pin_name(id));
        (name == TUNNEL_PIN && self.needs_tunnel()) || pins.any(|pin| pin == name)
    }
}
