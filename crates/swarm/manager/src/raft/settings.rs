//! Applies the store's raft settings to this member: the interval between snapshots, the number of
//! entries to keep behind them, and whether dockerd managers are in the quorum. The spec's election
//! and heartbeat ticks are ignored: all members must agree on them, and dockerd measures them in
//! another unit.

use skep_objects::swarmkit::{Cluster, Node, NodeRole, RaftConfig};
use skep_store::raft::{RaftNode, SnapshotPolicy};
use skep_store::{Event, Object, Store, View};
use tracing::info;

/// Runs until the store is closed.
pub(super) async fn follow(store: Store, node: RaftNode) {
    let (view, mut watch) = store.watch();
    let mut known = None;
    if let Some(cluster) = view.the_cluster() {
        apply(cluster, &node, &mut known);
    }
    let mut was_mixed = false;
    set_mixed(&node, is_mixed(&view), &mut was_mixed);
    while let Some(event) = watch.recv().await {
        match &event {
            Event::Created(Object::Cluster(cluster))
            | Event::Updated {
                new: Object::Cluster(cluster),
                ..
            } => apply(cluster, &node, &mut known),
            Event::Updated {
                old: Object::Node(old),
                new: Object::Node(new),
            } if is_foreign(old) != is_foreign(new) => {
                set_mixed(&node, is_mixed(&store.view()), &mut was_mixed);
            }
            Event::Created(Object::Node(changed)) | Event::Removed(Object::Node(changed))
                if is_foreign(changed) =>
            {
                set_mixed(&node, is_mixed(&store.view()), &mut was_mixed);
            }
            _ => {}
        }
    }
}

fn apply(cluster: &Cluster, node: &RaftNode, known: &mut Option<RaftConfig>) {
    let config = cluster.spec.as_ref().and_then(|spec| spec.raft);
    if let Some(config) = config.filter(|config| known.as_ref() != Some(config)) {
        if config.snapshot_interval > 0 {
            node.set_snapshot_policy(SnapshotPolicy {
                interval: config.snapshot_interval,
                keep_entries: config.log_entries_for_slow_followers,
                keep_snapshots: config.keep_old_snapshots,
            });
        }
        *known = Some(config);
    }
}

fn set_mixed(node: &RaftNode, is_mixed: bool, was_mixed: &mut bool) {
    if is_mixed != *was_mixed {
        *was_mixed = is_mixed;
        info!(
            is_mixed,
            "raft timing changed, because dockerd managers joined or left"
        );
        node.set_mixed(is_mixed);
    }
}

fn is_mixed(view: &View) -> bool {
    view.nodes().any(|node| is_foreign(node))
}

/// Whether the node is a manager that runs dockerd.
fn is_foreign(node: &Node) -> bool {
    node.role() == NodeRole::Manager && node.runs_dockerd()
}

#[cfg(test)]
mod tests {
    use skep_objects::DATA_PATH_LABEL;
    use skep_objects::swarmkit::{EngineDescription, NodeDescription};

    use super::*;

    #[test]
    fn a_dockerd_manager_is_recognized_by_its_description() {
        let node = |role: NodeRole, labels: Option<&[&str]>| Node {
            role: role.into(),
            description: labels.map(|labels| NodeDescription {
                engine: Some(EngineDescription {
                    labels: labels
                        .iter()
                        .map(|label| ((*label).to_owned(), String::new()))
                        .collect(),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            ..Default::default()
        };
        assert!(is_foreign(&node(NodeRole::Manager, Some(&["a"]))));
        assert!(!is_foreign(&node(
            NodeRole::Manager,
            Some(&[DATA_PATH_LABEL])
        )));
        assert!(!is_foreign(&node(NodeRole::Manager, None)), "not known yet");
        assert!(!is_foreign(&node(NodeRole::Worker, Some(&[]))));
    }
}
