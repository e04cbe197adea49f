//! Nodes that are promoted and demoted at any time, and the steps that bring the members to the
//! last desired roles.

use std::collections::BTreeSet;

use skep_store::raft::{Membership, Start};

use super::cluster::Cluster;
use super::host::{NODES, member};

/// The number of nodes that may be managers.
const MANAGER_CANDIDATES: u64 = 6;

fn node_of(raft_id: u64) -> u64 {
    raft_id % NODES
}

impl Cluster {
    /// Changes the desired role of a node.
    pub(super) fn change_desired_role(&mut self) {
        let node = 1 + self.random.below(MANAGER_CANDIDATES);
        if !self.wanted.remove(&node) {
            self.wanted.insert(node);
        } else if self.wanted.is_empty() {
            self.wanted.insert(node); // There is always a manager.
        }
    }

    /// Runs one round: the leader compares members and desired roles, and nodes start or stop
    /// accordingly.
    pub(super) fn manage_roles(&mut self) {
        for node in 1..=MANAGER_CANDIDATES {
            // The leader may have failed since the last round.
            let Some(leader) = self.leader_at_work() else {
                return;
            };
            let members = self.member_of(leader).membership().clone();
            let place = members.members().find(|m| node_of(m.raft_id) == node);
            let place = place.map(|member| member.raft_id);
            match (self.wanted.contains(&node), place) {
                (true, Some(place)) if self.can_commit(leader) => self.take_place(place),
                (true, None) if self.random.once_in(8) => {
                    let id = NODES * self.next_id + node;
                    self.next_id += 1;
                    drop(self.member_of(leader).add_member(member(id)));
                }
                (false, Some(place)) if self.random.once_in(4) && self.can_spare(leader, place) => {
                    drop(self.member_of(leader).remove_member(place));
                }
                (false, None) => self.forget(node, &members),
                _ => {}
            }
        }
    }

    /// Starts a member on a node that was admitted, which takes a commit. It keeps its disk if that belongs to the
    /// same member.
    fn take_place(&mut self, place: u64) {
        if self.hosts.contains_key(&place) || !self.random.once_in(8) {
            return;
        }
        self.hosts.retain(|id, _| node_of(*id) != node_of(place));
        self.add_host(Start::Join {
            raft_id: place,
            members: Vec::new(),
        });
    }

    /// Deletes the log of a node that is no longer a member.
    fn forget(&mut self, node: u64, members: &Membership) {
        let is_over = |id: &u64| node_of(*id) == node && members.is_removed(*id);
        if self.random.once_in(8) {
            self.hosts.retain(|id, _| !is_over(id));
        }
    }

    /// Whether enough members would still respond without this one.
    fn can_spare(&mut self, leader: u64, place: u64) -> bool {
        let member = self.member_of(leader);
        let (active, members) = (member.status().active, member.membership().clone());
        if members.is_learner(place) {
            return true;
        }
        let voters = members.members().map(|member| member.raft_id);
        let left: Vec<u64> = voters
            .filter(|id| *id != place && !members.is_learner(*id))
            .collect();
        let answer = left.iter().filter(|id| active.get(id) == Some(&true));
        answer.count() > left.len() / 2
    }

    /// Whether the members match the desired roles.
    pub(super) fn is_as_asked(&self, leader: u64) -> bool {
        let members = self.member_ids(leader).into_iter().map(node_of);
        !self.plan.roles || members.collect::<BTreeSet<u64>>() == self.wanted
    }
}
