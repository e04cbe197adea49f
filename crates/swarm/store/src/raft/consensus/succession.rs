//! Fast successive elections, used when the leader's process is known to have exited.

use super::Consensus;
use crate::raft::core::Role;

/// How often a member campaigns early, the first time included. A try fails if the others still heard from the
/// old leader, or have entries that this member lacks.
const QUICK_TRIES: usize = 4;

#[derive(Debug)]
pub(super) struct Succession {
    /// The term at the last check.
    term: u64,
    /// Ticks until this member campaigns.
    left: usize,
    /// Ticks between two campaigns of this member.
    pause: usize,
    /// The remaining early campaigns. After them the normal election timeout applies.
    tries: usize,
}

impl Consensus {
    /// Forgets the leader. Without one this member also votes for others at once.
    pub(super) fn begin_succession(&mut self, ticks: usize, pause: usize) {
        if self.role != Role::Follower {
            return;
        }
        self.become_follower(self.term, None);
        self.succession = Some(Succession {
            term: self.term,
            left: ticks.max(1),
            pause: pause.max(1),
            tries: QUICK_TRIES,
        });
    }

    /// Whether this member campaigns at this tick, however long it has waited.
    pub(super) fn stands_early(&mut self) -> bool {
        let Some(succession) = &mut self.succession else {
            return false;
        };
        // With slow disks, the next try would discard the votes that are being written.
        let is_slow = self.election_ticks > self.config.election_ticks;
        if succession.tries == 0 || is_slow && succession.term != self.term {
            self.succession = None;
            return false;
        }
        if succession.term != self.term {
            // A member is campaigning, and may win.
            succession.term = self.term;
            succession.left = succession.pause;
        }
        succession.left -= 1;
        let is_due = succession.left == 0;
        if is_due {
            succession.left = succession.pause;
            succession.tries -= 1;
        }
        is_due
    }
}
