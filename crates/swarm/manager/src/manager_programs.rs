//! What the programs of the managers allow. Any manager may become the leader, so each of them counts.

use skep_objects::capabilities::{OUTDATED, unsupported_by_dockerd};
use skep_objects::data_format;
use skep_objects::swarmkit::{Node, NodeRole};
use skep_store::View;
use skep_store::records::formats::DataFormat;

use crate::control_error::ControlError;
use crate::node_change::is_down;
use crate::volumes::replicated::host;

/// Refuses a feature that a leader with dockerd would ignore.
#[must_use]
pub fn dockerd_refusal(view: &View, feature: &str) -> Option<String> {
    let dockerd = managers(view).find(|manager| manager.runs_dockerd())?;
    let manager = format!("the manager {}", host(dockerd));
    Some(unsupported_by_dockerd(&manager, feature))
}

/// Refuses changes of services while an outdated skep could lead. Its session is refused, but it still votes, and as
/// the leader it would ignore settings such as the protection of a route.
///
/// `own` is the manager that asks. Its stored description may be from before its upgrade.
#[must_use]
pub fn outdated_refusal(view: &View, own: &str) -> Option<String> {
    let mut others = managers(view).filter(|manager| manager.id != own && !is_down(manager));
    let outdated = others.find(|manager| manager.is_outdated())?;
    Some(format!(
        "services cannot be changed because of the manager {}: {OUTDATED}",
        host(outdated)
    ))
}

/// Refuses a manager that might not read the store.
pub(crate) fn check_promotion(view: &View, node: &Node) -> Result<(), ControlError> {
    let cause = match data_format::obstacle(node, DataFormat::of(view)) {
        _ if node.is_outdated() => OUTDATED.to_owned(),
        Some(obstacle) => format!("it {obstacle}"),
        None => return Ok(()),
    };
    Err(ControlError::Precondition(format!(
        "node {} cannot be a manager, because {cause}",
        host(node)
    )))
}

fn managers(view: &View) -> impl Iterator<Item = &Node> {
    let nodes = view.nodes().map(|node| &**node);
    nodes.filter(|node| node.role() == NodeRole::Manager)
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{EngineDescription, NodeDescription};
    use skep_objects::{CAPABILITIES_LABEL, capabilities::own_labels};
    use skep_store::Store;
    use skep_store::records::NamedRecord as _;

    use super::*;

    fn manager(id: &str, labels: impl IntoIterator<Item = (String, String)>) -> Node {
        let engine = EngineDescription {
            labels: labels.into_iter().collect(),
            ..EngineDescription::default()
        };
        let description = NodeDescription {
            hostname: id.to_owned(),
            engine: Some(engine),
            ..NodeDescription::default()
        };
        Node {
            id: id.to_owned(),
            role: NodeRole::Manager.into(),
            description: Some(description),
            ..Node::default()
        }
    }

    fn listing(id: &str, capabilities: &str) -> Node {
        manager(id, [(CAPABILITIES_LABEL.into(), capabilities.into())])
    }

    #[tokio::test]
    async fn services_cannot_change_while_another_manager_is_outdated() {
        let store = Store::in_memory();
        let old = listing("old", "upgrade");
        store.update(|tx| tx.create_node(old)).await.unwrap();
        let refusal = outdated_refusal(&store.view(), "new").unwrap();
        assert!(refusal.contains("the manager old: "), "{refusal}");
        assert_eq!(outdated_refusal(&store.view(), "old"), None);
    }

    #[tokio::test]
    async fn a_node_is_promoted_only_if_it_reads_the_store() {
        let store = Store::in_memory();
        let is_promoted = |node: Node| check_promotion(&store.view(), &node).is_ok();
        assert!(!is_promoted(listing("a", "upgrade")));
        assert!(is_promoted(listing("a", "encryption")));
        let format = DataFormat { number: 2 };
        store.update(|tx| format.put(tx)).await.unwrap();
        assert!(!is_promoted(listing("a", "encryption")));
        assert!(is_promoted(manager("a", own_labels(true))));
        assert!(is_promoted(manager("dockerd", [])));
    }
}
