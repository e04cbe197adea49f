//! Services: virtual addresses and published ports.

use skep_objects::swarmkit::{
    Endpoint, EndpointSpec, PortConfig, Service, endpoint::VirtualIp, endpoint_spec::ResolutionMode,
};
use skep_store::{StoreObject as _, TxError, View};

use crate::named::is_proxied;

use super::{Allocator, NetworkAddress, attachment_configs, ingress_network, networks, ports};
use crate::pass::Pass;

impl Allocator {
    pub(super) fn restore_service(&mut self, service: &Service) {
        let Some(endpoint) = &service.endpoint else {
            return;
        };
        self.ports
            .restore(&service.id, name(service), &endpoint.ports);
        let held: Vec<_> = endpoint
            .virtual_ips
            .iter()
            .filter(|vip| !vip.addr.is_empty())
            .map(|vip| (vip.network_id.clone(), vip.addr.clone()))
            .collect();
        for (network, address) in &held {
            self.networks.restore_address(network, address);
        }
        self.services.insert(service.id.clone(), held);
    }

    pub(super) fn observe_service(&mut self, id: &str, view: &View) {
        self.leases.doubt(id);
        if view.service(id).is_some() {
            self.pending.services.insert(id.to_owned());
            return;
        }
        self.ports.release(id);
        self.refused.remove(id);
        let held = self.services.remove(id);
        self.release(held);
        self.retry_blocked();
    }

    pub(super) fn plan_service(&mut self, id: &str, pass: &mut Pass<'_>) -> Result<(), TxError> {
        let Some(service) = pass.tx.service(id).cloned() else {
            return Ok(());
        };
        // The service's tasks wait as long as the service is in this set.
        self.blocked.services.remove(id);
        self.refused.remove(id);
        self.leases.doubt(id);
        match self.endpoint(&service, pass.tx) {
            Ok(endpoint) => {
                // As in SwarmKit, a service that needs nothing gets no endpoint. This saves a write
                // for each service.
                let is_nothing = service.endpoint.is_none()
                    && endpoint.ports.is_empty()
                    && endpoint.virtual_ips.is_empty();
                if !is_nothing && service.endpoint.as_deref() != Some(&endpoint) {
                    pass.tx
                        .edit_service(id, |service| service.endpoint = Some(endpoint.into()))?;
                }
                self.unblock_tasks_of(id, pass.tx);
            }
            Err(AllocateError::Network(networks::NetworkError::Asked)) => {
                self.blocked.services.insert(id.to_owned());
            }
            Err(error) => {
                if !error.ends_by_growth(pass.tx) {
                    tracing::warn!(service.id = id, %error, "allocating addresses and ports for a service failed");
                }
                self.blocked.services.insert(id.to_owned());
                // Its tasks show the error.
                self.refused.insert(id.to_owned(), error.message(pass.tx));
                self.unblock_tasks_of(id, pass.tx);
            }
        }
        Ok(())
    }

    fn unblock_tasks_of(&mut self, service: &str, view: &View) {
        if self.blocked.tasks.is_empty() {
            return;
        }
        for task in view.tasks_by_service(service) {
            if self.blocked.tasks.remove(&task.id) {
                self.pending.tasks.insert(task.id.clone());
            }
        }
    }

    /// Computes the service's endpoint. The service keeps the addresses and ports that it has.
    fn endpoint(&mut self, service: &Service, view: &View) -> Result<Endpoint, AllocateError> {
        let spec = service.spec.as_ref().and_then(|spec| spec.endpoint.clone());
        let had = service.endpoint.clone().unwrap_or_default();
        let wanted = spec.as_ref().map_or(&[][..], |spec| spec.ports.as_slice());
        let had_ports = had.ports.clone();
        let ports = self
            .ports
            .assign(&service.id, name(service), wanted, &had_ports)?;
        let networks = vip_networks(service, spec.as_ref(), &ports, view)?;
        let virtual_ips = self.virtual_ips(&service.id, &networks, view)?;
        Ok(Endpoint {
            spec,
            ports,
            virtual_ips,
        })
    }

    /// The service's addresses on these networks: those it has, and new ones where it has none.
    /// Addresses on other networks are released only after the service has all that it needs.
    fn virtual_ips(
        &mut self,
        service: &str,
        networks: &[String],
        view: &View,
    ) -> Result<Vec<VirtualIp>, AllocateError> {
        let had = self.services.get(service).cloned().unwrap_or_default();
        let (mut held, dropped): (Vec<NetworkAddress>, Vec<NetworkAddress>) = had
            .into_iter()
            .partition(|(network, _)| networks.contains(network));
        let mut new: Vec<NetworkAddress> = Vec::new();
        for id in networks {
            if held.iter().any(|(network, _)| network == id) {
                continue;
            }
            let mut addresses = match self.take_addresses(view, service, id, &[]) {
                Ok(addresses) => addresses,
                Err(error) => {
                    for (network, address) in new {
                        self.networks.release_address(&network, &address);
                    }
                    return Err(match error {
                        networks::NetworkError::Address(_) => {
                            let network = id.clone();
                            AllocateError::NetworkFull { network, error }
                        }
                        other => other.into(),
                    });
                }
            };
            // Docker's clients expect one address for each network, so the IPv4 address comes
            // first.
            let kept = if has_ipv6(view, id) { 2 } else { 1 };
            for surplus in addresses.split_off(kept.min(addresses.len())) {
                self.networks.release_address(id, &surplus);
            }
            new.extend(addresses.into_iter().map(|address| (id.clone(), address)));
        }
        held.extend(new);
        self.services.insert(service.to_owned(), held.clone());
        self.release(Some(dropped));
        let all = networks
            .iter()
            .flat_map(|id| held.iter().filter(move |(network, _)| network == id));
        let vip = |(network_id, addr): &NetworkAddress| VirtualIp {
            network_id: network_id.clone(),
            addr: addr.clone(),
        };
        Ok(all.map(vip).collect())
    }
}

/// Whether the network has IPv6 enabled. Services then get an address of each family.
fn has_ipv6(view: &View, network: &str) -> bool {
    let spec = view.network(network).and_then(|n| n.spec.as_ref());
    spec.is_some_and(|spec| spec.ipv6_enabled)
}

/// The networks on which the service gets a virtual address.
fn vip_networks(
    service: &Service,
    spec: Option<&EndpointSpec>,
    ports: &[PortConfig],
    view: &View,
) -> Result<Vec<String>, AllocateError> {
    let mut wanted = Vec::new();
    if ports.iter().any(ports::is_ingress) || is_proxied(service, view) {
        let ingress = ingress_network(view).ok_or(AllocateError::NoIngress)?;
        wanted.push(ingress.id.clone());
    }
    if spec.is_none_or(|spec| spec.mode() == ResolutionMode::Vip) {
        let service_spec = service.spec.as_ref();
        let task = service_spec.and_then(|spec| spec.task.as_deref());
        for config in attachment_configs(task, service_spec) {
            let network = view
                .network(&config.target)
                .ok_or_else(|| networks::NetworkError::Unknown(config.target.clone()))?;
            if networks::spans_nodes(network) && !wanted.contains(&network.id) {
                wanted.push(network.id.clone());
            }
        }
    }
    Ok(wanted)
}

/// Why a service or task cannot be allocated.
#[derive(Debug, thiserror::Error)]
pub(super) enum AllocateError {
    #[error(transparent)]
    Port(#[from] ports::PortError),
    #[error(transparent)]
    Network(#[from] networks::NetworkError),
    /// The network has no free address.
    #[error("{error}")]
    NetworkFull {
        network: String,
        #[source]
        error: networks::NetworkError,
    },
    #[error("service needs ingress network, but no ingress network is present")]
    NoIngress,
    #[error("waiting for the service to be allocated")]
    ServicePending,
    /// The error of the task's service.
    #[error("{0}")]
    Service(String),
}

impl AllocateError {
    /// Whether the error is about a full network of a kind that gets another subnet.
    fn ends_by_growth(&self, view: &View) -> bool {
        matches!(self, Self::NetworkFull { network, .. }
            if view.network(network).is_some_and(|it| super::may_grow(it, view)))
    }

    /// The text for a task's status. It calls a network by its name, if that still exists.
    pub(super) fn message(&self, view: &View) -> String {
        if let Self::Network(networks::NetworkError::Unknown(id)) = self
            && let Some(network) = view.network(id)
        {
            return networks::NetworkError::Unknown(network.name().to_owned()).to_string();
        }
        if let Self::NetworkFull { network, error } = self
            && let Some(network) = view.network(network)
        {
            return format!("network {} is full: {error}", network.name());
        }
        self.to_string()
    }
}

fn name(service: &Service) -> &str {
    service
        .annotations()
        .map_or("", |annotations| &annotations.name)
}
