//! The transitions of a task's state, and which part of the control plane owns each.

use crate::swarmkit::TaskState;

/// A part of the control plane that changes tasks' states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Owner {
    /// Allocates their network resources.
    Allocator,
    /// Assigns them to nodes.
    Scheduler,
    /// Reports their state through the dispatcher.
    Agent,
    /// Rejects tasks on nodes that no longer satisfy their constraints.
    ConstraintEnforcer,
    /// Gives up tasks of lost and removed nodes.
    NodeWatch,
}

/// A range of states, both ends included, from which an owner may change a task to another state.
#[derive(Debug, Clone, Copy)]
pub struct Transition {
    pub owner: Owner,
    /// The lowest state before.
    pub from: TaskState,
    /// The highest state before.
    pub up_to: TaskState,
    /// The state after.
    pub to: TaskState,
}

const fn by(owner: Owner, from: TaskState, up_to: TaskState, to: TaskState) -> Transition {
    Transition {
        owner,
        from,
        up_to,
        to,
    }
}

/// All transitions. A task begins in NEW. The reaper may delete it in any state.
pub const TRANSITIONS: &[Transition] = {
    use Owner::{Agent, Allocator, ConstraintEnforcer, NodeWatch, Scheduler};
    use TaskState::{
        Accepted, Assigned, Complete, Failed, New, Orphaned, Pending, Preparing, Ready, Rejected,
        Running, Shutdown, Starting,
    };
    &[
        by(Allocator, New, New, Pending),
        by(Scheduler, Pending, Pending, Assigned),
        by(Agent, Assigned, Assigned, Accepted),
        by(Agent, Assigned, Accepted, Preparing),
        by(Agent, Assigned, Preparing, Ready),
        by(Agent, Assigned, Ready, Starting),
        by(Agent, Assigned, Starting, Running),
        by(Agent, Assigned, Running, Complete),
        by(Agent, Assigned, Running, Shutdown),
        by(Agent, Assigned, Running, Failed),
        by(Agent, Assigned, Running, Rejected),
        by(ConstraintEnforcer, Assigned, Running, Rejected),
        by(NodeWatch, Assigned, Running, Orphaned),
    ]
};

/// Whether `owner` may change a task's state from `from` to `to`.
#[must_use]
pub fn is_allowed(owner: Owner, from: TaskState, to: TaskState) -> bool {
    TRANSITIONS.iter().any(|transition| {
        transition.owner == owner
            && transition.to == to
            && (transition.from..=transition.up_to).contains(&from)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transitions_only_go_forward() {
        for transition in TRANSITIONS {
            assert!(transition.from <= transition.up_to, "{transition:?}");
            assert!(transition.up_to < transition.to, "{transition:?}");
        }
    }

    #[test]
    fn each_transition_has_one_owner_but_for_giving_up() {
        for one in TRANSITIONS {
            for other in TRANSITIONS.iter().filter(|other| other.to == one.to) {
                let overlap = one.from <= other.up_to && other.from <= one.up_to;
                // The enforcer overrides the agent: it rejects tasks that the agent would keep.
                assert!(
                    !overlap || one.owner == other.owner || one.to == TaskState::Rejected,
                    "{one:?} {other:?}"
                );
            }
        }
    }
}
