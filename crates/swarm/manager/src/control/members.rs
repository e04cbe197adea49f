//! What the control API needs to know about raft's members.

use skep_objects::swarmkit::raft_member_status::Reachability;

/// A manager in raft's membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub raft_id: u64,
    /// The node it runs on.
    pub node_id: String,
    /// The address at which it serves managers and agents.
    pub addr: String,
    /// Whether it is the leader.
    pub leader: bool,
    /// Whether it responds.
    pub reachability: Reachability,
}

/// Access to raft's membership.
pub trait Members: Send + Sync {
    /// Every member.
    fn all(&self) -> Vec<Member>;

    /// Whether a quorum stays reachable without this member.
    fn can_remove(&self, raft_id: u64) -> bool;

    /// The member that runs on this node.
    fn by_node(&self, node_id: &str) -> Option<Member> {
        self.all()
            .into_iter()
            .find(|member| member.node_id == node_id)
    }
}

/// Whether a quorum is left after the removal of the member. This is SwarmKit's rule, which counts
/// the manager that answers the request as reachable.
pub fn keeps_quorum(members: &[Member], raft_id: u64) -> bool {
    if members.is_empty() {
        return false;
    }
    let reachable = members
        .iter()
        .filter(|member| member.raft_id != raft_id)
        .filter(|member| member.leader || member.reachability == Reachability::Reachable)
        .count();
    let quorum = (members.len() - 1) / 2 + 1;
    reachable >= quorum
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(reachable: &[bool]) -> Vec<Member> {
        let member = |(index, up): (usize, &bool)| Member {
            raft_id: index as u64 + 1,
            node_id: format!("n{}", index + 1),
            addr: String::new(),
            leader: index == 0,
            reachability: if *up {
                Reachability::Reachable
            } else {
                Reachability::Unreachable
            },
        };
        reachable.iter().enumerate().map(member).collect()
    }

    #[test]
    fn removal_leaves_a_quorum_or_is_refused() {
        let check = |reachable: &[bool], remove, expect| {
            assert_eq!(
                keeps_quorum(&members(reachable), remove),
                expect,
                "{reachable:?} -{remove}"
            );
        };
        check(&[true, true, true], 3, true);
        check(&[true, true, false], 3, true);
        check(&[true, true, false], 2, false);
        check(&[true, true], 2, true);
        check(&[true, false], 2, true);
        check(&[true], 1, false);
        check(&[true, true, true, false, false], 5, true);
        check(&[true, true, true, false, false], 2, false);
    }
}
