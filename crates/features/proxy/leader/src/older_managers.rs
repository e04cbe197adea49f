//! Refuses `skep.http.*` protections while a manager of an earlier release could become the leader and ignore them.

use std::sync::Arc;

use skep_manager::is_dockerd;
use skep_objects::HTTP_LABEL;
use skep_objects::capabilities::Capability;
use skep_objects::swarmkit::{Node, NodeRole, Service, ServiceSpec};
use skep_routes::PROTECTION_LABELS;
use skep_store::{StoreObject, View};

/// `current` is the spec that an update replaces. Its labels may stay, with the same domains.
///
/// # Errors
/// A message that names the label and the manager.
pub fn check_protections(
    view: &View,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), String> {
    let current = current.filter(|it| value(it, HTTP_LABEL) == value(spec, HTTP_LABEL));
    let is_new = |label: &&str| {
        value(spec, label).is_some()
            && current.is_none_or(|it| value(it, label) != value(spec, label))
    };
    let Some(label) = PROTECTION_LABELS.into_iter().find(is_new) else {
        return Ok(());
    };
    match view.nodes().find(|it| is_older_manager(it)) {
        Some(node) => Err(format!(
            "manager {} runs an earlier release, which ignores {label}: upgrade or demote it first",
            node.name()
        )),
        None => Ok(()),
    }
}

/// A text for each service whose routes an older manager serves unprotected when it leads.
#[must_use]
pub fn ignored_protections(view: &View) -> Vec<String> {
    let problem = |service: &Arc<Service>| {
        let spec = service
            .spec
            .as_ref()
            .filter(|it| value(it, HTTP_LABEL).is_some())?;
        Some(format!(
            "service {}: {}",
            service.name(),
            check_protections(view, spec, None).err()?
        ))
    };
    view.services().filter_map(problem).collect()
}

fn value<'a>(spec: &'a ServiceSpec, label: &str) -> Option<&'a String> {
    spec.annotations.as_ref()?.labels.get(label)
}

/// A dockerd is none: as the leader, it computes no routes.
fn is_older_manager(node: &Node) -> bool {
    node.spec
        .as_ref()
        .is_some_and(|it| it.desired_role() == NodeRole::Manager)
        && !is_dockerd(node)
        && node.lacks(Capability::RouteProtections)
}

#[cfg(test)]
mod tests {
    use skep_objects::{DATA_PATH_LABEL, ENGINE_VERSION, HTTP_AUTH_LABEL};
    use skep_store::Store;

    use super::*;

    #[tokio::test]
    async fn only_a_new_protection_beside_an_older_manager_is_refused() {
        let mut protected = ServiceSpec::default();
        protected
            .annotations
            .get_or_insert_default()
            .labels
            .insert(HTTP_AUTH_LABEL.to_owned(), "users".to_owned());
        let mut routed = protected.clone();
        routed
            .annotations
            .get_or_insert_default()
            .labels
            .insert(HTTP_LABEL.to_owned(), "a.test".to_owned());
        for (role, version, is_refused) in [
            (NodeRole::Manager, "28.2.2", true),
            (NodeRole::Worker, "28.2.2", false),
            (NodeRole::Manager, ENGINE_VERSION, false),
        ] {
            let mut node = Node {
                id: "one".to_owned(),
                ..Node::default()
            };
            node.spec.get_or_insert_default().set_desired_role(role);
            let engine = node
                .description
                .get_or_insert_default()
                .engine
                .get_or_insert_default();
            engine.engine_version = version.to_owned();
            engine
                .labels
                .insert(DATA_PATH_LABEL.to_owned(), String::new());
            let store = Store::in_memory();
            store.update(|tx| tx.create_node(node)).await.unwrap();
            let check = |spec: &ServiceSpec, current: Option<&ServiceSpec>| {
                check_protections(&store.view(), spec, current)
            };
            assert_eq!(
                check(&protected, None).is_err(),
                is_refused,
                "{role:?} {version}"
            );
            assert_eq!(check(&protected, Some(&protected)), Ok(()));
            assert_eq!(check(&ServiceSpec::default(), None), Ok(()));
            assert_eq!(check(&routed, Some(&protected)).is_err(), is_refused);
            let service = Service {
                id: "web".to_owned(),
                spec: Some(routed.clone()),
                ..Service::default()
            };
            store.update(|tx| tx.create_service(service)).await.unwrap();
            assert_eq!(
                ignored_protections(&store.view()).len(),
                usize::from(is_refused)
            );
        }
    }
}
