//! Refuses `skep.http.*` protections while a manager of an earlier release could become the leader and ignore them.

use skep_manager::is_dockerd;
use skep_objects::swarmkit::{Node, NodeRole, ServiceSpec};
use skep_routes::PROTECTION_LABELS;
use skep_store::{StoreObject, View};

/// The major engine version that the first release with these labels reports.
const FIRST_ENGINE_VERSION: u32 = 29;

/// `current` is the spec that an update replaces. Its labels may stay.
///
/// # Errors
/// A message that names the label and the manager.
pub fn check_protections(
    view: &View,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), String> {
    let is_new =
        |label: &&str| has_label(spec, label) && !current.is_some_and(|it| has_label(it, label));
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

fn has_label(spec: &ServiceSpec, label: &str) -> bool {
    spec.annotations
        .as_ref()
        .is_some_and(|it| it.labels.contains_key(label))
}

/// A dockerd is none: as the leader, it computes no routes.
fn is_older_manager(node: &Node) -> bool {
    let major = || {
        node.description
            .as_ref()?
            .engine
            .as_ref()?
            .engine_version
            .split('.')
            .next()?
            .parse::<u32>()
            .ok()
    };
    node.spec
        .as_ref()
        .is_some_and(|it| it.desired_role() == NodeRole::Manager)
        && !is_dockerd(node)
        && major().is_some_and(|it| it < FIRST_ENGINE_VERSION)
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
            let check = |spec, current| check_protections(&store.view(), spec, current);
            assert_eq!(
                check(&protected, None).is_err(),
                is_refused,
                "{role:?} {version}"
            );
            assert_eq!(check(&protected, Some(&protected)), Ok(()));
            assert_eq!(check(&ServiceSpec::default(), None), Ok(()));
        }
    }
}
