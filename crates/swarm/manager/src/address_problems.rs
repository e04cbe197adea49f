//! Finds networks that are full or have no subnet, and nodes without an address on the ingress network.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use skep_objects::problems::{Problem, Subject, list};
use skep_objects::swarmkit::{Meta, Network, NetworkAttachment, Node, TaskState};
use skep_objects::timestamp::system_time;
use skep_store::{StoreObject as _, View};

use crate::allocator::{POOL_IS_FULL, may_grow, nodes_against_growth};
use crate::is_overlay;
use crate::volumes::replicated::host;

/// How long the allocator may take for a new network or node.
const ALLOCATION_TIME: Duration = Duration::from_secs(3);

pub(crate) fn of(view: &View, now: SystemTime) -> Vec<Problem> {
    let is_due = |meta: &Option<Meta>| {
        let created = meta.as_ref().and_then(|meta| meta.created_at.as_ref());
        created.is_none_or(|created| system_time(created) + ALLOCATION_TIME <= now)
    };
    let (mut found, full) = (Vec::new(), full_subnets(view));
    for network in view
        .networks()
        .filter(|it| is_overlay(it) && is_due(&it.meta))
    {
        let name = network.name();
        let configs = network.ipam.iter().flat_map(|ipam| &ipam.configs);
        let subnet = configs
            .map(|it| &it.subnet)
            .find(|it| full.contains(it.as_str()));
        found.extend(subnet.map(|subnet| Problem {
            check: "addresses".to_owned(),
            source: "tasks".to_owned(),
            text: format!("The network {name} is full"),
            why: format!("tasks wait for an address in {subnet}"),
            advice: format!("remove services from it, or {}", remedy(network, view)),
            about: vec![Subject::new("networks", &network.id, name)],
            ..Problem::default()
        }));
        if network.driver_state.is_none() {
            found.push(Problem {
                check: "addresses".to_owned(),
                text: format!("The network {name} has no subnet, so its tasks do not start"),
                why: "the address pool is used up, or its --subnet overlaps another network's"
                    .to_owned(),
                advice: "remove a network, or create this one with a free --subnet".to_owned(),
                about: vec![Subject::new("networks", &network.id, name)],
                ..Problem::default()
            });
        } else if network.spec.as_ref().is_some_and(|spec| spec.ingress) {
            let lacking = view
                .nodes()
                .filter(|node| is_due(&node.meta) && !has_address(node, network));
            let about: Vec<Subject> = lacking
                .map(|node| Subject::new("nodes", &node.id, host(node)))
                .collect();
            let hosts = list(about.iter().map(|node| node.name.as_str()));
            found.extend((!about.is_empty()).then(|| Problem {
                check: "addresses".to_owned(),
                text: format!("Published ports do not answer on {hosts}"),
                why: format!("the network {name} is full, and has no address for them"),
                advice: format!(
                    "remove services that publish ports, or {}",
                    remedy(network, view)
                ),
                about,
                ..Problem::default()
            }));
        }
    }
    found
}

/// How a full network gets more addresses.
fn remedy(network: &Network, view: &View) -> String {
    let hosts: Vec<_> = nodes_against_growth(view).map(host).collect();
    if hosts.is_empty() || !may_grow(network, view) {
        return "create it again with a larger --subnet".to_owned();
    }
    let hosts = list(hosts.iter().map(AsRef::as_ref));
    format!("install this release of skep on {hosts}, so that the network can grow")
}

/// The subnets that the errors of waiting tasks name.
fn full_subnets(view: &View) -> BTreeSet<&str> {
    let waiting = view
        .tasks()
        .filter(|task| task.wanted_state() <= TaskState::Complete);
    let errors = waiting.filter_map(|task| Some(task.status.as_ref()?.err.as_str()));
    errors
        .filter_map(|error| Some(error.split_once(POOL_IS_FULL)?.1))
        .collect()
}

fn has_address(node: &Node, network: &Network) -> bool {
    let is_on = |it: &NetworkAttachment| it.network.as_ref().is_some_and(|it| it.id == network.id);
    node.attachments.iter().any(is_on)
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{Annotations, Driver, NetworkSpec};
    use skep_store::{Store, Tx, TxError};

    use super::*;

    #[tokio::test]
    async fn a_node_without_an_ingress_address_and_a_network_without_a_subnet_are_problems() {
        let network = |name: &str, ingress: bool| Network {
            id: name.to_owned(),
            driver_state: ingress.then(Driver::default),
            spec: Some(NetworkSpec {
                annotations: Some(Annotations::named(name)),
                ingress,
                ..NetworkSpec::default()
            }),
            ..Network::default()
        };
        let node = |id: &str, attachments| Node {
            id: id.to_owned(),
            attachments,
            ..Node::default()
        };
        let attachment = NetworkAttachment {
            network: Some(network("ingress", true).into()),
            ..NetworkAttachment::default()
        };
        let store = Store::in_memory();
        let fill = |tx: &mut Tx| -> Result<(), TxError> {
            tx.create_network(network("ingress", true))?;
            tx.create_network(network("late", false))?;
            tx.create_node(node("a", vec![attachment]))?;
            tx.create_node(node("b", Vec::new())).map(drop)
        };
        let before = SystemTime::now();
        store.update(fill).await.unwrap();
        assert_eq!(of(&store.view(), before), []);
        let found = of(&store.view(), SystemTime::now() + ALLOCATION_TIME);
        let mut texts: Vec<&str> = found.iter().map(|it| it.text.as_str()).collect();
        texts.sort_unstable();
        assert_eq!(
            texts,
            [
                "Published ports do not answer on b",
                "The network late has no subnet, so its tasks do not start"
            ]
        );
    }
}
