//! Applies committed entries to the store and the membership.

use prost::Message as _;
use skep_objects::raftpb::{ConfChange, ConfChangeType, Entry, EntryType};

use super::Replica;
use super::leadership::Leadership;
use crate::codec::request_id;
use crate::raft::membership::{Change, MembershipError};
use crate::raft::status::Health;
use crate::update::CommitError;

impl Replica {
    /// Applies entries in order. Stops if one of them removes this member.
    pub(super) fn apply(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            if !self.is_running() {
                return;
            }
            self.since_snapshot.count(&entry);
            self.applied = entry.index();
            match entry.r#type() {
                EntryType::Normal => self.apply_request(&entry),
                EntryType::ConfChange => self.apply_conf(&entry),
                EntryType::ConfChangeV2 => {
                    // No manager proposes such an entry. All members skip it.
                    tracing::error!(
                        raft.index = entry.index(),
                        "change of the quorum's members ignored: no manager proposes this kind"
                    );
                }
            }
        }
    }

    fn apply_request(&mut self, entry: &Entry) {
        let index = entry.index();
        let mut state = self.store.shared.state();
        let applied = match entry.data() {
            [] => {
                state.commit_nothing(index);
                Ok(())
            }
            data if state.commit_own(index, request_id(data)) => Ok(()),
            data => state.commit_foreign(index, data),
        };
        drop(state);
        if let Err(error) = applied {
            // This member's store would differ from the others'.
            self.fail(format!(
                "entry {index} of the log cannot be applied: {error}"
            ));
        }
    }

    fn apply_conf(&mut self, entry: &Entry) {
        self.store.shared.state().commit_nothing(entry.index());
        let change = match ConfChange::decode(entry.data()) {
            Ok(change) => change,
            Err(error) => {
                tracing::error!(raft.index = entry.index(), %error, "change of the quorum's members ignored");
                return;
            }
        };
        let checked = self.membership.check(&change);
        let result = match checked {
            Ok(checked) => self.change_members(&change, &checked),
            Err(error) => {
                tracing::warn!(raft.index = entry.index(), %error, "change of the quorum's members ignored");
                Err(error)
            }
        };
        self.answer_conf(change.id(), result);
    }

    fn change_members(
        &mut self,
        change: &ConfChange,
        checked: &Change,
    ) -> Result<(), MembershipError> {
        if let Err(error) = self.core.apply_conf(change) {
            self.fail(format!("configuration change refused by raft: {error}"));
            return Ok(());
        }
        self.membership.apply(checked);
        self.out.members_changed = true;
        match checked {
            Change::Add(member) => {
                tracing::info!(
                    raft.id = member.raft_id,
                    node.id = member.node_id,
                    "manager added to the quorum"
                );
            }
            Change::AddLearner(member) => {
                tracing::info!(
                    raft.id = member.raft_id,
                    node.id = member.node_id,
                    "manager added to the quorum, without a vote until it has caught up"
                );
            }
            Change::Promote(member) => {
                tracing::info!(
                    raft.id = member.raft_id,
                    node.id = member.node_id,
                    "manager has caught up and votes in the quorum"
                );
            }
            Change::Update(member) => {
                tracing::info!(
                    raft.id = member.raft_id,
                    addr = member.addr,
                    "address of a manager stored"
                );
            }
            Change::Remove(raft_id) => self.member_removed(*raft_id),
        }
        if let Change::Add(member)
        | Change::AddLearner(member)
        | Change::Promote(member)
        | Change::Update(member) = checked
            && member.raft_id == self.me.raft_id
        {
            self.me.addr.clone_from(&member.addr);
        }
        Ok(())
    }

    fn member_removed(&mut self, raft_id: u64) {
        tracing::info!(raft.id = raft_id, "manager removed from the quorum");
        if raft_id == self.me.raft_id && self.applied <= self.core.status().own_commit {
            self.leaving = Some(self.applied);
        } else if raft_id == self.me.raft_id {
            // The sender knows of the removal, and has it on disk.
            self.removed_by_log = true;
        } else if self.core.status().leader == Some(raft_id) {
            // The removed leader sends nothing any more, so there is no need to wait for the
            // timeout.
            self.campaign_next = true;
        }
    }

    /// The entry by which this member has removed itself: one that is applied, or one of these committed ones.
    pub(super) fn own_removal(&self, committed: &[Entry]) -> Option<u64> {
        let own_commit = self.core.status().own_commit;
        let removes_it = |change: ConfChange| {
            change.r#type() == ConfChangeType::RemoveNode && change.node_id() == self.me.raft_id
        };
        let is_it = |entry: &&Entry| {
            entry.r#type() == EntryType::ConfChange
                && entry.index() <= own_commit
                && ConfChange::decode(entry.data()).is_ok_and(removes_it)
        };
        let coming = || committed.iter().find(is_it).map(Entry::index);
        self.leaving.or_else(coming)
    }

    /// Ends this member after all entries of a ready were applied.
    pub(super) fn after_apply(&mut self) {
        if self.removed_by_log {
            self.end(Health::Removed);
        } else if self.leaving.is_some() {
            if self.leadership != Leadership::None {
                self.refuse_writes(CommitError::NotLeader);
            }
        } else if std::mem::take(&mut self.campaign_next)
            && !self.membership.is_learner(self.me.raft_id)
        {
            self.core.campaign();
        }
    }
}
