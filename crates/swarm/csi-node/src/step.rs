//! What a volume needs next on this node. Pure functions.
//!
//! ```text
//! Unsure ──Stage──> Staged ──Publish──> Published ──Expand──> Published
//!    │                 │ ^                  │
//!    └──── Unpublish ──┼─┴──── Unpublish ───┘
//!                      └──Unstage──> nothing
//! ```
//!
//! A volume begins as `Unsure`, and returns to it when the daemon or the driver restarts. Any of the calls may have
//! taken effect, but they are idempotent.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use skep_objects::swarmkit::VolumeAssignment;

/// The desired state of a volume on this node.
#[derive(Clone, Debug)]
pub(super) enum Desired {
    /// No manager has sent an assignment yet.
    Unknown,
    Nothing,
    Volume(Arc<DesiredVolume>),
}

/// A volume with the contents of its secrets.
pub(super) struct DesiredVolume {
    pub(super) assignment: VolumeAssignment,
    /// Taken out of the assignment, because any change of that remounts the volume.
    pub(super) expand_to_bytes: i64,
    pub(super) secrets: BTreeMap<String, String>,
}

impl fmt::Debug for DesiredVolume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DesiredVolume")
            .field("id", &self.assignment.id)
            .finish_non_exhaustive()
    }
}

/// Finds a secret that the managers have sent, by its id.
pub type Secrets<'a> = &'a dyn Fn(&str) -> Option<Arc<skep_objects::swarmkit::Secret>>;

impl Desired {
    /// A volume, with those of its secrets that are here.
    pub(super) fn assigned(mut assignment: VolumeAssignment, secrets: Secrets<'_>) -> Self {
        let expand_to_bytes = std::mem::take(&mut assignment.expand_to_bytes);
        let secrets = assignment.secrets.iter().filter_map(|wanted| {
            let secret = secrets(&wanted.secret)?;
            let data = secret.spec.as_ref()?.data.clone();
            Some((wanted.key.clone(), String::from_utf8(data).ok()?))
        });
        Self::Volume(Arc::new(DesiredVolume {
            secrets: secrets.collect(),
            expand_to_bytes,
            assignment,
        }))
    }
}

/// A driver's progress with a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Unsure,
    Staged,
    Published,
}

/// The observed state of a volume on this node.
#[derive(Debug)]
pub(super) struct Have {
    /// The assignment that was passed to the driver. None if there was none, or the driver has released it.
    pub(super) record: Option<VolumeAssignment>,
    pub(super) stage: Stage,
    /// The request after which the file system was last grown to the volume's size.
    pub(super) expanded_for: Option<Arc<DesiredVolume>>,
}

/// What to do with a volume next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Wait for a new assignment.
    Idle,
    /// Record that the driver is about to be called for the volume.
    Record,
    Stage,
    Publish,
    /// Make the file system as large as the volume.
    Expand,
    Unpublish,
    Unstage,
}

pub(super) fn next(wanted: &Desired, have: &Have) -> Action {
    let wanted = match wanted {
        Desired::Unknown => return Action::Idle,
        Desired::Nothing => None,
        Desired::Volume(volume) => Some(volume),
    };
    match (wanted, &have.record) {
        (None, None) => Action::Idle,
        (Some(_), None) => Action::Record,
        (Some(volume), Some(record)) if volume.assignment == *record => match have.stage {
            Stage::Unsure => Action::Stage,
            Stage::Staged => Action::Publish,
            Stage::Published => {
                let done = have.expanded_for.as_ref();
                match done.is_some_and(|done| Arc::ptr_eq(done, volume)) {
                    true => Action::Idle,
                    false => Action::Expand,
                }
            }
        },
        // It is not wanted, or was attached again in another way.
        (_, Some(_)) => match have.stage {
            Stage::Unsure | Stage::Published => Action::Unpublish,
            Stage::Staged => Action::Unstage,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(context: &str) -> Desired {
        let assignment = VolumeAssignment {
            id: "v".to_owned(),
            publish_context: [("device".to_owned(), context.to_owned())].into(),
            ..Default::default()
        };
        Desired::assigned(assignment, &|_| None)
    }

    fn after(have: &mut Have, action: Action, wanted: &Desired) {
        let volume = match wanted {
            Desired::Volume(volume) => Some(volume.clone()),
            Desired::Unknown | Desired::Nothing => None,
        };
        match action {
            Action::Idle => {}
            Action::Record => have.record = volume.map(|volume| volume.assignment.clone()),
            Action::Stage | Action::Unpublish => have.stage = Stage::Staged,
            Action::Publish => have.stage = Stage::Published,
            Action::Expand => have.expanded_for = volume,
            Action::Unstage => {
                have.record = None;
                have.stage = Stage::Unsure;
            }
        }
    }

    fn follow(have: &mut Have, wanted: &Desired) -> Vec<Action> {
        let mut actions = Vec::new();
        loop {
            let action = next(wanted, have);
            if action == Action::Idle {
                return actions;
            }
            actions.push(action);
            after(have, action, wanted);
        }
    }

    #[test]
    fn calls_come_in_the_order_of_the_interface() {
        use Action::{Expand, Publish, Record, Stage as DoStage, Unpublish, Unstage};
        let mut have = Have {
            record: None,
            stage: Stage::Unsure,
            expanded_for: None,
        };
        let first = wanted("sda");
        assert_eq!(
            follow(&mut have, &first),
            [Record, DoStage, Publish, Expand]
        );
        // The managers send it again when it has grown.
        assert_eq!(follow(&mut have, &wanted("sda")), [Expand]);
        assert_eq!(follow(&mut have, &Desired::Unknown), []);
        // It was detached and attached again meanwhile.
        let again = [Unpublish, Unstage, Record, DoStage, Publish, Expand];
        assert_eq!(follow(&mut have, &wanted("sdb")), again);
        // The daemon restarts, and has lost its progress.
        have.stage = Stage::Unsure;
        assert_eq!(follow(&mut have, &Desired::Nothing), [Unpublish, Unstage]);
        assert_eq!(follow(&mut have, &Desired::Nothing), []);
    }
}
