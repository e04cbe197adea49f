//! The plan of a simulation: how many members it has, and how often each fault occurs. The seed
//! determines the plan, so that the runs differ in kind.

use super::random::Random;

/// The faults. Each occurs once in this number of steps, or never with 0.
#[derive(Debug, Clone, Copy, Default)]
pub struct Faults {
    /// Links are cut in one or both directions, or repaired. Loss, duplication and delay change.
    pub network: u64,
    /// A member loses power during its writes, or all members do.
    pub crash: u64,
    /// A disk fails until its member starts again.
    pub broken_disk: u64,
    /// A process is killed while the host keeps running. The next start finds all its writes.
    pub kill: u64,
    /// A disk hangs for a while.
    pub hanging_disk: u64,
    /// A disk is full for a while.
    pub full_disk: u64,
    /// A member joins, leaves or gets another address. In plans with roles, the desired role of a
    /// node changes instead.
    pub membership: u64,
    /// Leadership is handed over.
    pub transfer: u64,
    /// A member is paused, and then receives all its messages at once.
    pub pause: u64,
    /// A clock jumps by hours.
    pub clock: u64,
    /// A member encrypts its log with another key.
    pub rotation: u64,
}

/// Longer than any write of a simulation.
pub const LONG_FRAME: usize = 8 << 20;

/// The plan of one run.
#[derive(Debug, Clone)]
pub struct Plan {
    pub seed: u64,
    pub members: u64,
    pub steps: u64,
    pub faults: Faults,
    pub pre_vote: bool,
    pub learners: bool,
    /// The most bytes of entries in a message, and messages without an answer.
    pub message_bytes: u64,
    pub unanswered_messages: usize,
    /// The size from which a write to the log has several frames.
    pub frame_bytes: usize,
    pub snapshot_interval: u64,
    pub keep_entries: u64,
    /// Whether nodes have desired roles, which the members follow.
    pub roles: bool,
    /// Whether members are notified that the leader's process has ended, sometimes wrongly.
    pub tells_gone: bool,
    /// Whether the clocks run at different speeds.
    pub is_skewed: bool,
}

impl Faults {
    pub const NONE: Faults = Faults {
        network: 0,
        crash: 0,
        kill: 0,
        hanging_disk: 0,
        broken_disk: 0,
        full_disk: 0,
        membership: 0,
        transfer: 0,
        pause: 0,
        clock: 0,
        rotation: 0,
    };
}

impl Plan {
    /// A plan without faults.
    pub fn calm(seed: u64, members: u64, steps: u64) -> Self {
        Plan {
            seed,
            members,
            steps,
            faults: Faults::NONE,
            pre_vote: true,
            learners: true,
            message_bytes: 512 << 10,
            unanswered_messages: 256,
            frame_bytes: LONG_FRAME,
            snapshot_interval: 40,
            keep_entries: 10,
            roles: false,
            tells_gone: true,
            is_skewed: true,
        }
    }

    /// A plan with random faults.
    pub fn of(seed: u64) -> Self {
        let mut random = Random::new(seed ^ 0x9d5f);
        let mut rate = |often: u64| match random.below(3) {
            0 => 0,
            _ => often + random.below(3 * often),
        };
        let mut faults = Faults {
            network: rate(40),
            crash: rate(60),
            broken_disk: rate(200),
            full_disk: rate(100),
            membership: rate(80),
            transfer: rate(60),
            pause: rate(80),
            clock: rate(60),
            rotation: rate(200),
            kill: rate(60),
            hanging_disk: rate(80),
        };
        // If new members vote at once, as with dockerd, one that never starts may cost the quorum.
        let learners = !random.once_in(4);
        let roles = learners && random.once_in(2);
        if roles {
            faults.membership = *random.pick(&[2, 10, 40]);
        }
        Plan {
            seed,
            roles,
            tells_gone: random.once_in(2),
            members: *random.pick(&[1, 2, 3, 3, 3, 3, 5, 5]),
            steps: 300 + random.below(900),
            faults,
            pre_vote: !random.once_in(4),
            learners,
            snapshot_interval: *random.pick(&[5, 15, 40, 1000]),
            keep_entries: *random.pick(&[0, 3, 10]),
            is_skewed: random.once_in(2),
            message_bytes: *random.pick(&[1, 300, 512 << 10]),
            unanswered_messages: *random.pick(&[1, 3, 256]),
            frame_bytes: *random.pick(&[1, 500, LONG_FRAME]),
        }
    }
}
