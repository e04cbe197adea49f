//! The members of the quorum, according to the configuration changes in the log.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use skep_objects::raftpb::{ConfChange, ConfChangeType};
use skep_objects::swarmkit::{ClusterSnapshot, RaftMember};

/// A manager in the quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its raft id. It is random, and never used again after the member's removal.
    pub raft_id: u64,
    pub node_id: String,
    /// Where the others reach it, `host:port`.
    pub addr: String,
}

/// The members, and the ids of removed members, which can never come back.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Membership {
    members: BTreeMap<u64, Member>,
    /// Members that do not vote yet, because they are still catching up.
    learners: BTreeSet<u64>,
    removed: BTreeSet<u64>,
}

/// A configuration change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    Add(Member),
    AddLearner(Member),
    /// A learner becomes a voter.
    Promote(Member),
    Update(Member),
    Remove(u64),
}

/// Why a configuration change is refused. All members decide alike.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// The id belongs to a removed member.
    #[error("raft member {0:x} was removed from the cluster and cannot return")]
    Removed(u64),
    /// The id is in use.
    #[error("raft member {0:x} already exists")]
    Exists(u64),
    /// No such member.
    #[error("raft member {0:x} is not in the cluster")]
    NotFound(u64),
    /// No voter would be left.
    #[error("raft member {0:x} is the last voter and cannot be removed")]
    LastVoter(u64),
    /// SwarmKit's managers do not make this kind of change.
    #[error("configuration change of type {0} is not known")]
    Unknown(i32),
    /// The change cannot be decoded.
    #[error("decode configuration change: {0}")]
    Malformed(#[from] prost::DecodeError),
}

impl Membership {
    /// The members by raft id.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// Whether a member does not vote yet.
    pub fn is_learner(&self, raft_id: u64) -> bool {
        self.learners.contains(&raft_id)
    }

    /// The members that do not vote yet.
    pub(crate) fn learners(&self) -> impl Iterator<Item = &Member> {
        self.learners.iter().filter_map(|id| self.members.get(id))
    }

    /// The members that vote.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members()
            .filter(|member| !self.is_learner(member.raft_id))
    }

    /// Whether this member is the only voter.
    pub fn is_only_voter(&self, raft_id: u64) -> bool {
        let voters = self.members.len() - self.learners.len();
        voters == 1 && self.members.contains_key(&raft_id) && !self.is_learner(raft_id)
    }

    /// Whether nothing can be committed without this member.
    pub fn is_needed(&self, raft_id: u64) -> bool {
        let votes = self.members.contains_key(&raft_id) && !self.is_learner(raft_id);
        votes && self.voters().count() <= 2
    }

    /// Sets the learners from a snapshot's metadata. The snapshot's data does not have them.
    pub(crate) fn set_learners(&mut self, learners: &[u64]) {
        let known = learners.iter().filter(|id| self.members.contains_key(*id));
        self.learners = known.copied().collect();
    }

    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether there are no members, as on a joining member that has received nothing yet.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn get(&self, raft_id: u64) -> Option<&Member> {
        self.members.get(&raft_id)
    }

    /// The member that runs on a node.
    pub fn by_node(&self, node_id: &str) -> Option<&Member> {
        self.members
            .values()
            .find(|member| member.node_id == node_id)
    }

    /// Whether a member of this id was removed.
    pub fn is_removed(&self, raft_id: u64) -> bool {
        self.removed.contains(&raft_id)
    }

    /// Whether the member `own` tells another one that it was removed, so that it ends. Only voters
    /// do. Until one of them knows of the removal, the others may still need the removed member's
    /// vote.
    pub fn dismisses(&self, own: u64, other: u64) -> bool {
        self.is_removed(other) && self.members.contains_key(&own) && !self.is_learner(own)
    }

    /// Ids of removed members.
    pub fn removed(&self) -> impl Iterator<Item = u64> {
        self.removed.iter().copied()
    }

    /// Decodes a configuration change and checks it against the members.
    pub(crate) fn check(&self, change: &ConfChange) -> Result<Change, MembershipError> {
        let id = change.node_id();
        if self.is_removed(id) {
            return Err(MembershipError::Removed(id));
        }
        let kind = change.r#type.unwrap_or_default();
        let exists = self.members.contains_key(&id);
        match ConfChangeType::try_from(kind) {
            Ok(ConfChangeType::AddNode) if self.is_learner(id) => {
                Ok(Change::Promote(member_of(change)?))
            }
            Ok(ConfChangeType::AddNode | ConfChangeType::AddLearnerNode) if exists => {
                Err(MembershipError::Exists(id))
            }
            Ok(ConfChangeType::AddLearnerNode) => Ok(Change::AddLearner(member_of(change)?)),
            Ok(ConfChangeType::AddNode) => Ok(Change::Add(member_of(change)?)),
            Ok(ConfChangeType::RemoveNode | ConfChangeType::UpdateNode) if !exists => {
                Err(MembershipError::NotFound(id))
            }
            Ok(ConfChangeType::RemoveNode) if self.is_only_voter(id) => {
                Err(MembershipError::LastVoter(id))
            }
            Ok(ConfChangeType::RemoveNode) => Ok(Change::Remove(id)),
            Ok(ConfChangeType::UpdateNode) => Ok(Change::Update(member_of(change)?)),
            Err(_) => Err(MembershipError::Unknown(kind)),
        }
    }

    /// Applies a checked change.
    pub(crate) fn apply(&mut self, change: &Change) {
        match change {
            Change::Add(member) | Change::Update(member) => {
                self.members.insert(member.raft_id, member.clone());
            }
            Change::AddLearner(member) => {
                self.members.insert(member.raft_id, member.clone());
                self.learners.insert(member.raft_id);
            }
            Change::Promote(member) => {
                self.members.insert(member.raft_id, member.clone());
                self.learners.remove(&member.raft_id);
            }
            Change::Remove(id) => {
                self.members.remove(id);
                self.learners.remove(id);
                self.removed.insert(*id);
            }
        }
    }

    /// As a snapshot carries it.
    pub(crate) fn to_message(&self) -> ClusterSnapshot {
        ClusterSnapshot {
            members: self.members().map(Member::to_message).collect(),
            removed: self.removed().collect(),
        }
    }

    pub(crate) fn from_message(message: ClusterSnapshot) -> Self {
        let members = message.members.into_iter().map(Member::from_message);
        Membership {
            members: members.map(|member| (member.raft_id, member)).collect(),
            learners: BTreeSet::new(),
            removed: message.removed.into_iter().collect(),
        }
    }
}

impl Member {
    /// As the protocol carries it.
    pub fn to_message(&self) -> RaftMember {
        RaftMember {
            raft_id: self.raft_id,
            node_id: self.node_id.clone(),
            addr: self.addr.clone(),
            status: None,
        }
    }

    /// From the protocol's form.
    pub fn from_message(message: RaftMember) -> Self {
        Member {
            raft_id: message.raft_id,
            node_id: message.node_id,
            addr: message.addr,
        }
    }

    /// The change that adds or updates it.
    pub(crate) fn change(&self, kind: ConfChangeType, id: u64) -> ConfChange {
        ConfChange {
            id: Some(id),
            r#type: Some(kind as i32),
            node_id: Some(self.raft_id),
            context: Some(self.to_message().encode_to_vec()),
        }
    }
}

/// The change that removes a member.
pub(crate) fn removal(raft_id: u64, id: u64) -> ConfChange {
    ConfChange {
        id: Some(id),
        r#type: Some(ConfChangeType::RemoveNode as i32),
        node_id: Some(raft_id),
        context: None,
    }
}

fn member_of(change: &ConfChange) -> Result<Member, MembershipError> {
    let message = RaftMember::decode(change.context())?;
    Ok(Member {
        raft_id: change.node_id(),
        ..Member::from_message(message)
    })
}
