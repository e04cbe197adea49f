//! Networks.

use std::{collections::BTreeSet, sync::Arc};

use skep_objects::{
    ids::new_id,
    swarmkit::{
        CreateNetworkRequest, CreateNetworkResponse, Driver, GetNetworkRequest, GetNetworkResponse,
        ListNetworksRequest, ListNetworksResponse, Network, NetworkSpec, RemoveNetworkRequest,
        RemoveNetworkResponse, TaskState,
    },
};
use skep_store::{StoreObject, Tx, TxError, View};

use crate::allocator::VXLAN_IDS;
use crate::endpoints::is_ingress;

use super::{
    error::ControlError, filter::name_filter, service::needs_ingress,
    validate::validate_network_spec,
};

/// The label of networks that exist on every node without being created.
pub const PREDEFINED_LABEL: &str = "com.docker.swarm.predefined";

type Answer<T> = Result<T, ControlError>;

/// Creates a network. The allocator then gives it subnets.
pub fn create(tx: &mut Tx, request: CreateNetworkRequest) -> Answer<CreateNetworkResponse> {
    let spec = request.spec.ok_or_else(ControlError::missing_argument)?;
    validate_network_spec(&spec)?;
    if spec.ingress
        && let Some(present) = ingress_network(tx)
    {
        let text = format!("ingress network ({}) is already present", present.id);
        return Err(ControlError::Exists(text));
    }
    refuse_taken_vnis(tx, &spec)?;
    let network = Network {
        id: new_id(),
        spec: Some(spec),
        ..Network::default()
    };
    match tx.create_network(network) {
        Ok(network) => Ok(CreateNetworkResponse {
            network: Some(Network::clone(&network)),
        }),
        Err(TxError::NameConflict { name, .. }) => Err(ControlError::Exists(format!(
            "network with name {name} already exists"
        ))),
        Err(error) => Err(error.into()),
    }
}

/// Refuses VXLAN identifiers of other networks, since two networks with the same one would be
/// connected.
fn refuse_taken_vnis(view: &View, spec: &NetworkSpec) -> Answer<()> {
    let wanted: BTreeSet<u32> = vnis(spec.driver_config.as_ref()).collect();
    let has = |network: &&Arc<Network>| {
        let asked = network
            .spec
            .iter()
            .flat_map(|spec| vnis(spec.driver_config.as_ref()));
        let mut all = vnis(network.driver_state.as_ref()).chain(asked);
        all.any(|vni| wanted.contains(&vni))
    };
    match view.networks().find(has) {
        None => Ok(()),
        Some(other) => Err(ControlError::Precondition(format!(
            "a VXLAN network identifier of the option {VXLAN_IDS} is in use by network {}",
            other.name()
        ))),
    }
}

fn vnis(driver: Option<&Driver>) -> impl Iterator<Item = u32> {
    let list = driver.and_then(|driver| driver.options.get(VXLAN_IDS));
    let list = list.into_iter().flat_map(|list| list.split(','));
    list.filter_map(|vni| vni.trim().parse().ok())
}

/// Returns a network by id, or by name if the request has no id.
pub fn get(view: &View, request: &GetNetworkRequest) -> Answer<GetNetworkResponse> {
    let network = find(view, &request.network_id, &request.name)?;
    Ok(GetNetworkResponse {
        network: Some(Network::clone(network)),
    })
}

/// Returns the networks that pass the filters.
pub fn list(view: &View, request: ListNetworksRequest) -> Answer<ListNetworksResponse> {
    let filters = request.filters.unwrap_or_default();
    let passing = view.networks().filter(|network| {
        let labels = network.labels();
        name_filter!(filters).passes(&network.id, network.name(), labels)
    });
    Ok(ListNetworksResponse {
        networks: passing.map(|network| Network::clone(network)).collect(),
    })
}

/// Removes a network, unless something uses it.
pub fn remove(tx: &mut Tx, request: &RemoveNetworkRequest) -> Answer<RemoveNetworkResponse> {
    let network = find(tx, &request.network_id, &request.name)?.clone();
    if is_predefined(&network) {
        return Err(ControlError::Precondition(format!(
            "{} is a pre-defined network and cannot be removed",
            network.name()
        )));
    }
    if is_ingress(&network) {
        if let Some(service) = tx
            .services()
            .find(|service| needs_ingress(service.spec.as_ref()))
        {
            return Err(ControlError::Precondition(format!(
                "ingress network cannot be removed because service {} depends on it",
                service.id
            )));
        }
    } else {
        refuse_used(tx, &network.id)?;
    }
    tx.remove_network(&network.id)?;
    Ok(RemoveNetworkResponse {})
}

/// Returns the network of the routing mesh.
pub fn ingress_network(view: &View) -> Option<&Arc<Network>> {
    view.networks().find(|network| is_ingress(network))
}

fn is_predefined(network: &Network) -> bool {
    network
        .annotations()
        .is_some_and(|annotations| annotations.labels.contains_key(PREDEFINED_LABEL))
}

fn find<'a>(view: &'a View, id: &str, name: &str) -> Answer<&'a Arc<Network>> {
    let (found, asked) = match (id, name) {
        ("", "") => return Err(ControlError::missing_argument()),
        ("", name) => (view.network_by_name(name), name),
        (id, _) => (view.network(id), id),
    };
    found.ok_or_else(|| ControlError::not_found("network", asked))
}

fn refuse_used(view: &View, id: &str) -> Answer<()> {
    if let Some(service) = view.services_by_network(id).next() {
        return Err(ControlError::Precondition(format!(
            "network {id} is in use by service {}",
            service.id
        )));
    }
    // These are attached containers, and tasks of an older spec of their service. There is no index
    // for them: it would cost every task something, and only the removal of a network would use it.
    // Tasks of a removed service count no more, though the orchestrator has yet to end them: `docker
    // stack rm` removes the networks right after the services.
    let live = view.tasks().find(|task| {
        let networks = task.spec.iter().flat_map(|spec| &spec.networks);
        let is_left_over = !task.service_id.is_empty() && view.service(&task.service_id).is_none();
        task.wants_to_run()
            && !is_left_over
            && task.observed_state() <= TaskState::Running
            && networks.into_iter().any(|network| network.target == id)
    });
    match live {
        None => Ok(()),
        Some(task) => {
            let text = format!("network {id} is in use by task {}", task.id);
            Err(ControlError::Precondition(text))
        }
    }
}
