//! A member that is the only one: because it always was, or because an operator makes it so.

use prost::Message as _;
use skep_objects::raftpb::{ConfChange, ConfChangeType, Entry, EntryType, HardState};

use super::{OpenError, OpenedMember, conf_entry};
use crate::raft::core::CoreStart;
use crate::raft::membership::{Member, Membership, removal};

/// Makes this member the only one. Appends the removal of all others, and counts every entry in the log as
/// committed. It is no longer known which entries were not, and their writers were never told that they
/// failed. Returns the new entries.
pub(super) fn remove_other_members(opened: &mut OpenedMember) -> Result<Vec<Entry>, OpenError> {
    let core = &mut opened.core;
    let last = core.entries.last().map_or(core.before.0, Entry::index);
    let me = Member::from_message(opened.identity.clone());
    let members = members_after(&opened.membership, core);
    if members.is_removed(me.raft_id) {
        return Err(OpenError::Inconsistent {
            place: opened.log.disk().describe(""),
            what: "this manager was removed from the swarm, it cannot force a new cluster".into(),
        });
    }
    let others = members
        .members()
        .filter(|member| member.raft_id != me.raft_id);
    let mut changes: Vec<ConfChange> = others.map(|member| removal(member.raft_id, 0)).collect();
    if members.get(me.raft_id).is_none() || members.is_learner(me.raft_id) {
        changes.insert(0, me.change(ConfChangeType::AddNode, 0));
    }
    let term = core.hard_state.term().max(1);
    let forced: Vec<Entry> = changes
        .iter()
        .zip(last + 1..)
        .map(|(change, index)| conf_entry(index, term, change))
        .collect();
    core.entries.extend(forced.iter().cloned());
    let commit = last + forced.len() as u64;
    core.hard_state = HardState {
        term: Some(term),
        vote: Some(0),
        commit: Some(commit),
    };
    tracing::warn!(
        removed = forced.len(),
        "new cluster forced: this manager is the only member"
    );
    Ok(forced)
}

/// The members after all entries of the log.
fn members_after(members: &Membership, core: &CoreStart) -> Membership {
    let last = configurations(members, core).last();
    last.unwrap_or_else(|| members.clone())
}

/// The members after each configuration change in the log.
fn configurations<'a>(
    members: &Membership,
    core: &'a CoreStart,
) -> impl Iterator<Item = Membership> + use<'a> {
    let mut members = members.clone();
    let entries = core.entries.iter();
    let changes = entries.filter(|entry| entry.index() > core.applied);
    let changes = changes.filter(|entry| entry.r#type() == EntryType::ConfChange);
    changes.filter_map(move |entry| {
        let change = ConfChange::decode(entry.data()).ok()?;
        members.apply(&members.check(&change).ok()?);
        Some(members.clone())
    })
}

/// Whether this member was the only voter throughout the log. Then all entries on this disk are
/// committed.
pub(super) fn was_always_alone(members: &Membership, core: &CoreStart, raft_id: u64) -> bool {
    let alone = |members: &Membership| members.voters().all(|voter| voter.raft_id == raft_id);
    let last = members_after(members, core);
    alone(members)
        && configurations(members, core).all(|members| alone(&members))
        && last.is_only_voter(raft_id)
}
