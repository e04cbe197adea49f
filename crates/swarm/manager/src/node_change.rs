//! Distinguishes the changes of a node that matter for its tasks from all others, such as heartbeats and
//! certificates. The orchestrator and the scheduler look at a node again only after such a change.

use skep_objects::swarmkit::{Node, node_status};

/// Whether the node may now run other tasks than before.
pub fn affects_tasks(old: &Node, new: &Node) -> bool {
    old.spec != new.spec
        || old.role != new.role
        || old.description != new.description
        || state_and_address(old) != state_and_address(new)
}

/// Whether the node is down.
#[must_use]
pub fn is_down(node: &Node) -> bool {
    node.status
        .as_ref()
        .is_some_and(|status| status.state() == node_status::State::Down)
}

fn state_and_address(node: &Node) -> Option<(i32, &str)> {
    let status = node.status.as_ref()?;
    Some((status.state, &status.addr))
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{
        Certificate, ManagerStatus, Meta, NetworkAttachment, NodeDescription, NodeSpec, NodeStatus,
    };

    use super::*;

    #[track_caller]
    fn check(expected: bool, change: impl Fn(&mut Node)) {
        let old = Node::default();
        let mut new = old.clone();
        change(&mut new);
        assert_ne!(old, new);
        assert_eq!(affects_tasks(&old, &new), expected);
    }

    #[test]
    fn only_changes_that_matter_for_tasks_are_noticed() {
        check(true, |node| node.spec = Some(NodeSpec::default()));
        check(true, |node| node.role = 1);
        check(true, |node| {
            node.description = Some(NodeDescription::default());
        });
        check(true, |node| {
            node.status = Some(NodeStatus {
                state: 1,
                ..NodeStatus::default()
            });
        });
        check(true, |node| {
            node.status = Some(NodeStatus {
                addr: "192.0.2.1".to_owned(),
                ..NodeStatus::default()
            });
        });

        check(false, |node| node.meta = Some(Meta::default()));
        check(false, |node| {
            node.manager_status = Some(ManagerStatus::default());
        });
        check(false, |node| {
            node.certificate = Some(Certificate::default());
        });
        check(false, |node| {
            node.attachments = vec![NetworkAttachment::default()];
        });
        check(false, |node| node.vxlanudp_port = 4789);
    }

    #[test]
    fn the_text_of_a_status_does_not_matter() {
        let node = |message: &str| Node {
            status: Some(NodeStatus {
                message: message.to_owned(),
                ..NodeStatus::default()
            }),
            ..Node::default()
        };
        assert!(!affects_tasks(&node("a"), &node("b")));
    }
}
