//! Problems of nodes: managers and workers that are gone, and disks that are full.

use super::{Level, NodeFacts, Problem, Subject};
use crate::capabilities::OUTDATED;

/// Disk usage thresholds: the first is worth reporting, the second needs an operator.
pub const FULL_PERCENT: u64 = 90;
const VERY_FULL_PERCENT: u64 = 97;
/// The remedy for a full disk.
pub const FULL_DISK_ADVICE: &str = "on that node, `docker system df -v` lists sizes, and `docker system prune` removes \
    unused data, but not the logs of running containers";

pub(super) fn problems(nodes: &[NodeFacts]) -> Vec<Problem> {
    let mut found: Vec<Problem> = managers(nodes).into_iter().collect();
    let workers = nodes.iter().filter(|node| node.is_reachable.is_none());
    let down: Vec<&NodeFacts> = workers.filter(|node| node.state == "down").collect();
    if !down.is_empty() {
        found.push(Problem {
            level: Level::Bad,
            text: match down[..] {
                [node] => format!("{} is down", node.name),
                _ => format!("{} nodes are down", down.len()),
            },
            why: "no heartbeat arrives, and stateless tasks move to other nodes".to_owned(),
            advice: "check the host, its daemon and its connection to the managers' port 2377/tcp"
                .to_owned(),
            about: down.into_iter().map(subject).collect(),
            check: "nodes".to_owned(),
            ..Problem::default()
        });
    }
    let refused = nodes.iter().filter(|node| node.message == OUTDATED);
    found.extend(refused.map(outdated));
    let ready = nodes.iter().filter(|node| node.state == "ready");
    found.extend(ready.clone().filter_map(cloned));
    found.extend(
        ready
            .filter(|node| node.disk_used_percent > FULL_PERCENT)
            .map(full),
    );
    found
}

/// How many more managers the quorum can lose. `None` if it is lost. A manager whose node is down still votes while the
/// others reach it.
pub fn spare_managers(nodes: &[NodeFacts]) -> Option<usize> {
    let managers = nodes.iter().filter_map(|node| node.is_reachable);
    let unreachable = managers.clone().filter(|is_reachable| !is_reachable);
    (managers.count().saturating_sub(1) / 2).checked_sub(unreachable.count())
}

fn managers(nodes: &[NodeFacts]) -> Option<Problem> {
    let all = nodes.iter().filter(|node| node.is_reachable.is_some());
    let is_gone = |node: &&NodeFacts| node.is_reachable == Some(false) || node.state == "down";
    let gone: Vec<&NodeFacts> = all.filter(is_gone).collect();
    let names = super::groups::list(gone.iter().map(|node| node.name.as_str()));
    let spare = spare_managers(nodes);
    (!gone.is_empty()).then(|| Problem {
        level: Level::Bad,
        text: match gone.len() {
            1 => format!("The manager {names} does not answer"),
            _ => format!("The managers {names} do not answer"),
        },
        why: match spare {
            None => "the quorum is lost, and nothing can be changed until it is back".to_owned(),
            Some(0) => "if one more is lost, nothing can be changed until it is back".to_owned(),
            Some(1) => "the swarm can lose 1 more manager and still be changed".to_owned(),
            Some(spare) => format!("the swarm can lose {spare} more managers and still be changed"),
        },
        about: gone.into_iter().map(subject).collect(),
        check: "quorum".to_owned(),
        ..Problem::default()
    })
}

fn cloned(node: &NodeFacts) -> Option<Problem> {
    let address = node.message.strip_prefix(super::CLONED_NODE)?.trim();
    Some(Problem {
        level: Level::Bad,
        text: format!("Two hosts have the identity of {}", node.name),
        why: format!("the one at {address} is refused, and may be a cloned machine"),
        advice: format!("at {address}, run `docker swarm leave --force` and join again"),
        about: vec![subject(node)],
        check: "certificates".to_owned(),
        ..Problem::default()
    })
}

fn outdated(node: &NodeFacts) -> Problem {
    Problem {
        level: Level::Bad,
        text: format!("The managers refuse {}", node.name),
        why: OUTDATED.to_owned(),
        advice: "install that version on its host. Until then its tasks keep running, and cannot be changed".to_owned(),
        about: vec![subject(node)],
        check: "versions".to_owned(),
        ..Problem::default()
    }
}

fn full(node: &NodeFacts) -> Problem {
    Problem {
        level: match node.disk_used_percent >= VERY_FULL_PERCENT {
            true => Level::Bad,
            false => Level::Odd,
        },
        text: format!(
            "The disk of {} is {} % full",
            node.name, node.disk_used_percent
        ),
        why: match node.largest_disk_user.as_str() {
            "" => "with a full disk, tasks fail and a manager is read-only".to_owned(),
            user => format!("the largest part of skep's data is {user}"),
        },
        advice: FULL_DISK_ADVICE.to_owned(),
        about: vec![subject(node)],
        check: "disk".to_owned(),
        ..Problem::default()
    }
}

fn subject(node: &NodeFacts) -> Subject {
    Subject::new("nodes", &node.id, &node.name)
}
