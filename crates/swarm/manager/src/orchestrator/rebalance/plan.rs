//! Chooses the next task to move, and where to. A pure function.
//!
//! The goal is what the scheduler's spread strategy would produce for a new service. It evens out
//! the branches of the preference tree first, then the nodes. A move needs a difference of at least
//! two tasks.

use std::collections::BTreeMap;

use skep_objects::swarmkit::Node;

use crate::scheduler::constraint::spread_value;

/// A node with its share of one service's tasks.
#[derive(Debug, Clone, Copy)]
pub struct NodeShare<'a> {
    pub node: &'a Node,
    /// The number of the service's tasks on the node.
    pub tasks: u32,
    /// Whether the node's own object allows such tasks.
    pub is_open: bool,
}

/// The nodes that a task moves from and to.
pub type Move<'a> = (&'a str, &'a str);

/// The next move towards an even spread. None if the spread is even or no node has room.
pub fn next_move<'a>(
    shares: &[NodeShare<'a>],
    preferences: &[String],
    has_room: &mut dyn FnMut(&Node) -> bool,
) -> Option<Move<'a>> {
    let Some((descriptor, deeper)) = preferences.split_first() else {
        let fullest = shares.iter().max_by_key(|share| share.tasks)?;
        let target = emptiest(shares, fullest.tasks, has_room)?;
        return Some((&fullest.node.id, &target.node.id));
    };
    let Some(branches) = branches(shares, descriptor) else {
        return next_move(shares, deeper, has_room);
    };
    let mut by_total: Vec<_> = branches
        .values()
        .map(|shares| (total(shares), shares))
        .collect();
    by_total.sort_by_key(|(total, _)| *total);
    if let Some((most, from)) = by_total.last()
        && let Some(fullest) = from.iter().max_by_key(|share| share.tasks)
    {
        let lighter = by_total.iter().take_while(|(total, _)| total + 2 <= *most);
        for (_, to) in lighter {
            if let Some(target) = emptiest(to, u32::MAX, has_room) {
                return Some((&fullest.node.id, &target.node.id));
            }
        }
    }
    branches
        .values()
        .find_map(|branch| next_move(branch, deeper, has_room))
}

/// Whether a task that currently runs on both nodes is better placed on the second.
pub fn evens_out(shares: &[NodeShare<'_>], preferences: &[String], from: &str, to: &str) -> bool {
    let find = |id: &str| shares.iter().find(|share| share.node.id == id);
    let (Some(from), Some(to)) = (find(from), find(to)) else {
        return false;
    };
    let mut level = shares.to_vec();
    for descriptor in preferences {
        let (Some(there), Some(here)) = (
            spread_value(descriptor, to.node),
            spread_value(descriptor, from.node),
        ) else {
            continue;
        };
        let Some(mut branches) = branches(&level, descriptor) else {
            continue;
        };
        if there != here {
            let total_of = |value: &str| branches.get(value).map_or(0, |shares| total(shares));
            return total_of(there) < total_of(here);
        }
        level = branches.remove(there).unwrap_or_default();
    }
    to.tasks < from.tasks
}

/// The open node with the fewest tasks that has room. It has at least two tasks fewer than `than`.
fn emptiest<'p, 'a>(
    shares: &'p [NodeShare<'a>],
    than: u32,
    has_room: &mut dyn FnMut(&Node) -> bool,
) -> Option<&'p NodeShare<'a>> {
    let mut open: Vec<_> = shares
        .iter()
        .filter(|share| share.is_open && share.tasks.saturating_add(2) <= than)
        .collect();
    open.sort_by_key(|share| share.tasks);
    open.into_iter().find(|share| has_room(share.node))
}

/// Groups the nodes by their value for a preference. None if the preference names no label, and so
/// is ignored.
fn branches<'a>(
    shares: &[NodeShare<'a>],
    descriptor: &str,
) -> Option<BTreeMap<&'a str, Vec<NodeShare<'a>>>> {
    let mut branches: BTreeMap<&str, Vec<NodeShare<'a>>> = BTreeMap::new();
    for share in shares {
        let value = spread_value(descriptor, share.node)?;
        branches.entry(value).or_default().push(*share);
    }
    Some(branches)
}

fn total(shares: &[NodeShare<'_>]) -> u32 {
    shares.iter().map(|share| share.tasks).sum()
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{Annotations, NodeSpec};

    use super::*;

    fn node(id: &str, zone: &str) -> Node {
        let labels = [("zone".to_owned(), zone.to_owned())].into();
        Node {
            id: id.to_owned(),
            spec: Some(NodeSpec {
                annotations: Some(Annotations {
                    labels,
                    ..Default::default()
                }),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    /// `nodes` are (id, zone, tasks). An id that begins with `-` is a node that allows no tasks.
    /// One with `!` has no room.
    fn check(nodes: &[(&str, &str, u32)], preferences: &[&str], expect: Option<(&str, &str)>) {
        let stored: Vec<Node> = nodes.iter().map(|(id, zone, _)| node(id, zone)).collect();
        let shares: Vec<NodeShare<'_>> = stored
            .iter()
            .zip(nodes)
            .map(|(node, (id, _, tasks))| NodeShare {
                node,
                tasks: *tasks,
                is_open: !id.starts_with('-'),
            })
            .collect();
        let preferences: Vec<String> = preferences.iter().map(|p| (*p).to_owned()).collect();
        let found = next_move(&shares, &preferences, &mut |node| !node.id.starts_with('!'));
        assert_eq!(found, expect, "{nodes:?}");
    }

    #[test]
    fn a_move_needs_a_difference_of_two() {
        check(&[("a", "", 2), ("b", "", 1)], &[], None);
        check(&[("a", "", 3), ("b", "", 1)], &[], Some(("a", "b")));
        check(
            &[("a", "", 4), ("b", "", 1), ("c", "", 0)],
            &[],
            Some(("a", "c")),
        );
        check(&[], &[], None);
    }

    #[test]
    fn closed_and_full_nodes_are_no_targets() {
        check(&[("a", "", 4), ("-b", "", 0)], &[], None);
        check(
            &[("a", "", 4), ("!b", "", 0), ("c", "", 1)],
            &[],
            Some(("a", "c")),
        );
        check(&[("-a", "", 4), ("b", "", 0)], &[], Some(("-a", "b")));
    }

    #[test]
    fn branches_come_before_nodes() {
        let zone = &["node.labels.zone"][..];
        check(&[("a", "x", 1), ("b", "x", 1), ("c", "y", 2)], zone, None);
        check(
            &[("a", "x", 2), ("b", "x", 2), ("c", "y", 1)],
            zone,
            Some(("b", "c")),
        );
        check(
            &[("a", "x", 3), ("b", "x", 0), ("c", "y", 3)],
            zone,
            Some(("a", "b")),
        );
        check(
            &[("a", "x", 3), ("b", "y", 1)],
            &["node.id"],
            Some(("a", "b")),
        );
    }

    #[test]
    fn a_task_that_stands_on_both_nodes_is_judged_with_both_counted() {
        let (a, b) = (node("a", "x"), node("b", "y"));
        let share = |node, tasks| NodeShare {
            node,
            tasks,
            is_open: true,
        };
        assert!(evens_out(&[share(&a, 3), share(&b, 2)], &[], "a", "b"));
        assert!(!evens_out(&[share(&a, 2), share(&b, 2)], &[], "a", "b"));
        assert!(!evens_out(&[share(&a, 2)], &[], "a", "a"));
        let zone = ["node.labels.zone".to_owned()];
        assert!(!evens_out(&[share(&a, 2), share(&b, 3)], &zone, "a", "b"));
    }
}
