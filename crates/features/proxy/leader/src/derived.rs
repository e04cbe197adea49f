//! Records that follow from the routes: who has each domain, and which services forward auth asks.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_manager::support::AuthPorts;
use skep_store::records::{Json, NamedRecord as _, Record};
use skep_store::{Store, StoreObject as _, View};

use crate::containers::NodeContainers;
use crate::stored;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DomainOwner {
    /// A domain and path. For a container, its node's id and a space come first.
    pub claim: String,
    pub owner: String,
}

impl Record for DomainOwner {
    const KIND: &str = "skep.domain-owner";
    type Encoding = Json;
}

fn name(claim: &str) -> String {
    format!("domain-owner-{}", stored::key(&[claim.to_owned()]))
}

/// A warning for each domain in the label `skep.http` of this service that another service has.
#[must_use]
pub fn domains_in_use(view: &View, service: &str, label: &str) -> Vec<String> {
    let containers: Vec<_> = DomainOwner::all(view)
        .flatten()
        .filter(|it| it.claim.contains(' '))
        .collect();
    let warning = |claim: String| {
        if let Some(it) = containers.iter().find(|it| {
            it.claim
                .split_once(' ')
                .is_some_and(|(_, theirs)| std::path::Path::new(theirs).starts_with(&claim))
        }) {
            return Some(format!("{claim} is taken from the {}", it.owner));
        }

        let owner = view
            .service(&DomainOwner::get(view, &name(&claim)).ok()??.owner)?
            .name();
        (owner != service).then(|| format!("{claim} is in use by {owner}, which keeps it"))
    };
    skep_routes::claims_of(label)
        .into_iter()
        .filter_map(warning)
        .collect()
}

pub(super) async fn save(
    store: &Store,
    owners: BTreeMap<String, String>,
    auth_ports: BTreeMap<String, BTreeSet<u16>>,
) -> Result<(), String> {
    let view = store.view();
    let gone: Vec<String> = NodeContainers::all(&view)
        .flatten()
        .filter(|it| view.node(&it.node).is_none())
        .map(|it| it.name())
        .collect();
    let owners = replace_all(
        store,
        owners
            .into_iter()
            .map(|(claim, owner)| (name(&claim), DomainOwner { claim, owner }))
            .collect(),
    )
    .await;
    let ports = replace_all(
        store,
        auth_ports
            .into_iter()
            .map(|(id, ports)| (AuthPorts::name(&id), AuthPorts(ports)))
            .collect(),
    )
    .await;
    owners
        .and(ports)
        .and(stored::remove::<NodeContainers>(store, &gone).await)
}

/// Writes only the differences.
async fn replace_all<T: Record + PartialEq>(
    store: &Store,
    mut wanted: BTreeMap<String, T>,
) -> Result<(), String> {
    let mut stale = Vec::new();
    for (name, record) in T::with_prefix(&store.view(), "").flatten() {
        match wanted.get(&name) {
            None => stale.push(name),
            Some(same) if *same == record => drop(wanted.remove(&name)),
            Some(_) => {}
        }
    }
    let mut saved = stored::remove::<T>(store, &stale).await;
    for (name, record) in wanted {
        saved = saved.and(stored::put(store, &name, record).await);
    }
    saved
}
