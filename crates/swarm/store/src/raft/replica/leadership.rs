//! Leadership: passing the writers' proposals to raft, sending the commit index to the other
//! members, and telling writers when leadership is lost.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_objects::raftpb::{Message, MessageType};

use super::Replica;
use crate::raft::core::Role;
use crate::raft::outbox::Outbox;
use crate::update::CommitError;

/// The state of this member's leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leadership {
    None,
    /// It leads, and still applies older entries.
    CatchingUp {
        term: u64,
        until: u64,
    },
    /// It leads, and the store accepts writes.
    Announced {
        term: u64,
    },
}

impl Replica {
    /// Whether the other members do not know the commit index yet. The next entries carry it.
    /// Without any, [`Replica::tell_commit`] sends it.
    pub(crate) fn has_unannounced_commit(&self) -> bool {
        let told = self.announced_commit;
        let others = self.membership.len() > 1;
        others && self.is_running() && self.is_announced() && self.core.status().commit > told
    }

    /// Sends the commit index to the other members.
    pub(crate) fn tell_commit(&mut self) {
        if self.has_unannounced_commit() {
            self.core.tell_commit();
            self.announced_commit = self.core.status().commit;
            self.advance();
        }
    }

    /// Whether more proposals are expected than wait now, judging by the last ones.
    pub(crate) fn expects_more(&self) -> bool {
        self.waiting() < self.expected_writers
    }

    /// The number of proposals that raft has not received.
    pub(crate) fn waiting(&self) -> usize {
        self.outbox.as_ref().map_or(0, |outbox| outbox.len())
    }

    pub(super) fn is_announced(&self) -> bool {
        matches!(self.leadership, Leadership::Announced { .. })
    }

    pub(super) fn note_announced_commit(&mut self) {
        let appends = self.out.messages.iter();
        let appends = appends.filter(|message| message.r#type() == MessageType::App);
        let told = appends.map(Message::commit).max();
        self.announced_commit = told.unwrap_or_default().max(self.announced_commit);
    }

    /// Passes waiting proposals to raft.
    pub(super) fn propose(&mut self) {
        self.note_lost_leadership();
        self.propose_conf();
        let Some(outbox) = &self.outbox else { return };
        let proposals = outbox.take();
        let Some(first) = proposals.first().map(|proposal| proposal.id) else {
            return;
        };
        let count = proposals.len() as u64;
        self.counters.proposals.fetch_add(count, Ordering::Relaxed);
        let entries = proposals
            .into_iter()
            .map(|proposal| proposal.data.into())
            .collect();
        if self.core.propose(entries).is_err() {
            let why = if self.core.status().transferring {
                CommitError::Transferring
            } else {
                CommitError::LeadershipLost
            };
            self.store.shared.state().fail_from(first, &why);
        }
    }

    /// Tells writers as soon as leadership is lost.
    pub(super) fn note_lost_leadership(&mut self) {
        let status = self.core.status();
        let still = match self.leadership {
            Leadership::None => return,
            Leadership::CatchingUp { term, .. } | Leadership::Announced { term } => {
                status.role == Role::Leader && status.term == term
            }
        };
        if !still {
            tracing::info!(term = status.term, "raft leadership lost");
            self.refuse_writes(CommitError::NotLeader);
        }
    }

    /// Whether another member could lead in place of this one.
    pub(crate) fn leads_others(&self) -> bool {
        self.is_announced() && !self.membership.is_only_voter(self.me.raft_id)
    }

    /// The messages that show a leader or its followers that this member is alive. They say nothing about the log, so
    /// they can be sent while it is written.
    pub(crate) fn keep_alives(&self) -> Vec<Message> {
        let (status, own) = (self.core.status(), self.me.raft_id);
        let message = |kind: MessageType, to| Message {
            r#type: Some(kind.into()),
            to: Some(to),
            from: Some(own),
            term: Some(status.term),
            ..Message::default()
        };
        match status.leader.filter(|_| self.is_running()) {
            Some(leader) if leader == own => {
                let others = self.membership.members().filter(|it| it.raft_id != own);
                others
                    .map(|it| message(MessageType::Heartbeat, it.raft_id))
                    .collect()
            }
            Some(leader) => vec![message(MessageType::HeartbeatResp, leader)],
            None => Vec::new(),
        }
    }

    pub(crate) fn set_election_timeout(&mut self, timeout: Duration) {
        let ticks = timeout.as_nanos() / self.config.tick.as_nanos().max(1);
        self.core
            .set_election_ticks(usize::try_from(ticks).unwrap_or_default());
    }

    /// Gives up leadership, because the disk hung and the other members may have elected a leader.
    pub(crate) fn step_down(&mut self) {
        if self.is_running() {
            self.core.step_down();
            self.note_lost_leadership();
        }
    }

    /// Reports that a member's process has exited. If that member led, an election starts at once. The members
    /// start one after the other, so that they do not split the vote.
    pub(crate) fn report_gone(&mut self, member: u64) {
        // Without pre-vote a mistake would depose a working leader.
        let is_missed = self.core.status().leader == Some(member) && self.config.pre_vote;
        if !self.is_running() || !is_missed {
            return;
        }
        let left = self.membership.voters().filter(|m| m.raft_id != member);
        let left: Vec<u64> = left.map(|m| m.raft_id).collect();
        let mine = left.iter().position(|id| *id == self.me.raft_id);
        tracing::info!(
            raft.id = member,
            "process of the leader has ended, electing another one"
        );
        let place = mine.unwrap_or(left.len());
        self.core.forget_leader(1 + 2 * place, 2 * left.len());
        self.advance();
    }

    /// Lets the store accept writes after all entries of earlier terms are applied.
    pub(super) fn note_leadership(&mut self) {
        let status = self.core.status();
        if status.role != Role::Leader || self.leaving.is_some() {
            return;
        }
        if self.leadership == Leadership::None {
            let until = status.last_index;
            self.leadership = Leadership::CatchingUp {
                term: status.term,
                until,
            };
        }
        if let Leadership::CatchingUp { term, until } = self.leadership
            && self.applied >= until
        {
            tracing::info!(term, "raft leadership gained");
            let outbox = Arc::new(Outbox::new(self.first_request_id(), self.wake.clone()));
            self.store.shared.state().lead(outbox.clone());
            self.outbox = Some(outbox);
            self.leadership = Leadership::Announced { term };
        }
    }

    /// The first id for proposals, built as in etcd: 16 bits from the member's id, 40 from the
    /// time, and 8 that count.
    fn first_request_id(&self) -> u64 {
        let now = self.clock.now();
        let millis = now
            .seconds
            .wrapping_mul(1000)
            .wrapping_add(i64::from(now.nanos) / 1_000_000);
        let time = millis.cast_unsigned() & 0xff_ffff_ffff;
        ((self.me.raft_id & 0xffff) << 48) | (time << 8) | 1
    }

    pub(super) fn refuse_writes(&mut self, why: CommitError) {
        self.leadership = Leadership::None;
        self.outbox = None;
        self.fail_conf_requests();
        self.end_handover(&why);
        self.store.shared.state().refuse(why);
    }
}
