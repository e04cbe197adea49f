//! Counts rare situations, so that a regression test can assert that its run still contains the one it is named after.
//!
//! It only observes. It draws no random numbers, so it does not change what a seed does.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use skep_objects::raftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, MessageType};
use skep_store::raft::{Health, Role, SteppedMember};

use super::host::Host;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// A leader that is read-only because of a full disk receives the report that a snapshot was sent.
    SnapshotReportedOnFullDisk,
    /// A candidate asks one of two voters, which has no leader, a later term and a shorter log.
    CandidateBehindInTermOnly,
    /// A candidate is refused, for its term only, by another that does not know that the candidate is a voter.
    RefusedByOutdatedMember,
    /// A leader commits its own removal, learns of a later term, and restarts while the last voter still counts on it.
    RestartAfterOwnRemoval,
    /// The only voter wins a term without writing it, crashes, and the same term is won again.
    UnwrittenTermWonAgain,
    /// An append fails on a full disk. Later the member truncates that segment, begins the next one, and restarts.
    RestartAfterFailedAppendAndRoll,
    /// The leader of two voters crashes after it committed the removal of the other, with no space to write that.
    CrashBeforeRemovalCommitWritten,
}

/// The number of occurrences of each situation in a run.
pub type Counts = BTreeMap<Situation, u64>;

#[derive(Default)]
pub struct Situations {
    pub counts: Counts,
    /// Situations that count once the member has restarted, by member and by its number of starts so far.
    awaiting_restart: BTreeMap<(u64, u64), BTreeSet<Situation>>,
    /// The last term in which each member led.
    led: BTreeMap<u64, u64>,
    /// By term: the member that won it as the only voter before it was on disk, and that member's number of starts.
    unwritten_wins: BTreeMap<u64, (u64, u64)>,
}

impl Situations {
    fn count(&mut self, situation: Situation) {
        *self.counts.entry(situation).or_default() += 1;
    }

    /// Call this before a member receives the report about a snapshot.
    pub fn observe_snapshot_report(&mut self, member: &SteppedMember) {
        if is_leader_on_full_disk(member) {
            self.count(Situation::SnapshotReportedOnFullDisk);
        }
    }

    /// Call this when a message is delivered.
    pub fn observe_message(&mut self, message: &Message, hosts: &BTreeMap<u64, Host>) {
        let is_request = message.r#type() == MessageType::Vote;
        let is_refusal = message.r#type() == MessageType::VoteResp && message.reject();
        if !is_request && !is_refusal {
            return;
        }
        let member = |id| hosts.get(&id)?.member.as_ref();
        let (Some(sender), Some(receiver)) = (member(message.from()), member(message.to())) else {
            return;
        };
        let status = receiver.status();
        if status.health != Health::Running || receiver.membership().is_removed(message.from()) {
            return;
        }
        let Some(own_end) = receiver
            .log()
            .last()
            .map(|last| (last.term(), last.index()))
        else {
            return;
        };
        let sender_end = (message.log_term(), message.index());
        if is_request
            && message.term() < status.term
            && status.leader.is_none()
            && own_end < sender_end
            && voters(sender).len() == 2
        {
            self.count(Situation::CandidateBehindInTermOnly);
        }
        if is_refusal
            && message.term() > status.term
            && status.role == Role::Candidate
            && sender_end <= own_end
            && !voters(sender).contains(&message.to())
        {
            self.count(Situation::RefusedByOutdatedMember);
        }
    }

    /// Call this for each member that leads, with whether the term is on its disk.
    pub fn observe_win(&mut self, host: &Host, term: u64, is_written: bool) {
        let winner = (host.id, host.lives);
        if !is_written {
            self.unwritten_wins.entry(term).or_insert(winner);
        } else if self
            .unwritten_wins
            .remove(&term)
            .is_some_and(|first| first != winner)
        {
            self.count(Situation::UnwrittenTermWonAgain);
        }
    }

    /// Call this after each step.
    pub fn observe_hosts(&mut self, hosts: &BTreeMap<u64, Host>) {
        for (id, host) in hosts {
            let Some(member) = &host.member else { continue };
            let before = self.awaiting_restart.remove(&(*id, host.lives - 1));
            for situation in before.into_iter().flatten() {
                self.count(situation);
            }
            let status = member.status();
            if status.role == Role::Leader {
                self.led.insert(*id, status.term);
            }
            let is_deposed = self.led.get(id).is_some_and(|term| *term < status.term);
            let is_leaving =
                status.health != Health::Removed && member.membership().is_removed(*id);
            let is_counted_on = |last: &SteppedMember| voters(last).contains(id);
            let states = [
                (
                    Situation::RestartAfterOwnRemoval,
                    is_leaving
                        && is_deposed
                        && only_voter(member, hosts).is_some_and(is_counted_on),
                ),
                (
                    Situation::RestartAfterFailedAppendAndRoll,
                    host.has_rolled_after_failed_append(),
                ),
                (
                    Situation::CrashBeforeRemovalCommitWritten,
                    cannot_write_removal_commit(*id, member, hosts),
                ),
            ];
            let present = states.into_iter().filter(|(_, holds)| *holds);
            let present = present.map(|(situation, _)| situation).collect();
            self.awaiting_restart.insert((*id, host.lives), present);
        }
    }
}

fn voters(member: &SteppedMember) -> Vec<u64> {
    let membership = member.membership();
    let ids = membership.members().map(|member| member.raft_id);
    ids.filter(|id| !membership.is_learner(*id)).collect()
}

/// The only voter in the membership of `member`, if it is up.
fn only_voter<'a>(
    member: &SteppedMember,
    hosts: &'a BTreeMap<u64, Host>,
) -> Option<&'a SteppedMember> {
    match voters(member).as_slice() {
        [only] => hosts.get(only)?.member.as_ref(),
        _ => None,
    }
}

fn is_leader_on_full_disk(member: &SteppedMember) -> bool {
    let status = member.status();
    status.role == Role::Leader && matches!(status.health, Health::ReadOnly(_))
}

/// Whether a leader on a full disk has committed the removal of the second voter, but not applied it.
fn cannot_write_removal_commit(
    id: u64,
    leader: &SteppedMember,
    hosts: &BTreeMap<u64, Host>,
) -> bool {
    if !is_leader_on_full_disk(leader) {
        return false;
    }
    let mut others = voters(leader);
    others.retain(|voter| *voter != id);
    let [other] = others[..] else { return false };
    let Some(follower) = hosts.get(&other).and_then(|host| host.member.as_ref()) else {
        return false;
    };
    let removes_other = |entry: &Entry| {
        entry.r#type() == EntryType::ConfChange
            && ConfChange::decode(entry.data()).is_ok_and(|change| {
                change.r#type() == ConfChangeType::RemoveNode && change.node_id() == other
            })
    };
    let removal = leader.log().into_iter().find(removes_other);
    removal.is_some_and(|entry| follower.log().contains(&entry) && entry.index() <= leader.commit())
}
