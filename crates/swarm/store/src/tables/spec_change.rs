//! Tells writes that change what a client has specified from those that change only an object's status.

use skep_objects::jobs::UpdateKind;
use skep_objects::records::notes;
use skep_objects::swarmkit::{
    Cluster, Config, Extension, Network, Node, Resource, Secret, Service, Task, UpdateStatus,
    Volume,
};

pub(crate) trait HasSpec {
    /// False for the kinds of which every write counts as a change.
    fn has_spec_of(&self, _old: &Self) -> bool {
        false
    }
}

impl HasSpec for Service {
    fn has_spec_of(&self, old: &Self) -> bool {
        // The rollback of such an update changes only the status. Repeated, it would undo the update before.
        let is_unapplied = |it: &Self| {
            it.update_status.as_ref().map(UpdateStatus::kind) == Some(UpdateKind::UnresolvedImage)
        };
        self.spec_version == old.spec_version
            && (is_unapplied(self) || !is_unapplied(old))
            && self.job_status == old.job_status
            && self.spec == old.spec
    }
}

impl HasSpec for Node {
    fn has_spec_of(&self, old: &Self) -> bool {
        self.spec == old.spec
    }
}

impl HasSpec for Volume {
    fn has_spec_of(&self, old: &Self) -> bool {
        let without_notes = |volume: &Self| {
            let mut spec = volume.spec.clone().unwrap_or_default();
            notes::keep(&mut spec, None);
            spec
        };
        without_notes(self) == without_notes(old)
    }
}

impl HasSpec for Cluster {}
impl HasSpec for Config {}
impl HasSpec for Extension {}
impl HasSpec for Network {}
impl HasSpec for Resource {}
impl HasSpec for Secret {}
impl HasSpec for Task {}

#[cfg(test)]
mod tests {
    use skep_objects::jobs::UNRESOLVED_MESSAGE;

    use super::*;

    #[test]
    fn the_rollback_of_an_unapplied_update_counts_as_a_change() {
        let with_status = |message: &str| Service {
            update_status: Some(UpdateStatus {
                message: message.to_owned(),
                ..UpdateStatus::default()
            }),
            ..Service::default()
        };
        let (unapplied, other) = (with_status(UNRESOLVED_MESSAGE), with_status("rollback"));
        assert!(!other.has_spec_of(&unapplied));
        assert!(unapplied.has_spec_of(&other) && other.has_spec_of(&Service::default()));
    }
}
