//! Tells writes that change what a client has specified from those that change only an object's status.

use skep_objects::records::notes;
use skep_objects::swarmkit::{
    Cluster, Config, Extension, Network, Node, Resource, Secret, Service, Task, Volume,
};

pub(crate) trait HasSpec {
    /// False for the kinds of which every write counts as a change.
    fn has_spec_of(&self, _old: &Self) -> bool {
        false
    }
}

impl HasSpec for Service {
    fn has_spec_of(&self, old: &Self) -> bool {
        self.spec_version == old.spec_version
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
