//! Which program a node runs, and what that supports. skep nodes publish a list of capabilities in an engine label.

use std::collections::BTreeMap;

use crate::{
    CAPABILITIES_LABEL, DATA_FORMAT_LABEL, DATA_PATH_LABEL, OPERATIONS_LABEL, api, data_format,
    swarmkit,
};

/// Why a node with a program that is too old is refused.
pub const OUTDATED: &str = "it runs a skep older than 0.3.0: upgrade it to 0.3.0 first";

/// What every supported release has. Managers and clients of 0.3.0 look for each of these names.
const COMMON: &str = "added-subnets,automation,bound-ports,compose,encryption,local-data,monitoring,operations,\
    pending-lookups,recovery,releases,route-protections,schedule-limits,stacks,upgrade";
/// One of them, which no release before 0.3.0 has.
const SINCE_0_3_0: &str = "encryption";
/// The volume option `sync`. It needs FUSE.
const SYNC_VOLUMES: &str = "sync-volumes";

/// The node reports whether a task has written to a host path.
const WRITE_WATCHES: &str = "write-watches";

/// The program that a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Program {
    Dockerd,
    /// skep before 0.3.0.
    Outdated,
    Skep,
}

impl Program {
    fn of(labels: &BTreeMap<String, String>) -> Self {
        if lists(labels, SINCE_0_3_0) {
            Self::Skep
        } else if labels.contains_key(CAPABILITIES_LABEL) || labels.contains_key(DATA_PATH_LABEL) {
            Self::Outdated
        } else {
            Self::Dockerd
        }
    }
}

fn lists(labels: &BTreeMap<String, String>, capability: &str) -> bool {
    let list = labels.get(CAPABILITIES_LABEL);
    list.is_some_and(|list| list.split(',').any(|name| name == capability))
}

/// The engine labels of this release.
pub fn own_labels(has_fuse: bool) -> [(String, String); 3] {
    let mut list = format!("{COMMON},{WRITE_WATCHES}");
    if has_fuse {
        list = format!("{list},{SYNC_VOLUMES}");
    }
    [
        (CAPABILITIES_LABEL, list),
        (DATA_FORMAT_LABEL, data_format::NEWEST.to_string()),
        (OPERATIONS_LABEL, "true".to_owned()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
}

/// A placement constraint that excludes dockerd nodes. Constraints cannot search a list.
pub fn operations_constraint() -> String {
    format!("engine.labels.{OPERATIONS_LABEL}==true")
}

/// The refusal of a feature because a node runs dockerd. `node` is a phrase such as "the manager a".
#[must_use]
pub fn unsupported_by_dockerd(node: &str, feature: &str) -> String {
    format!("{node} runs dockerd, which does not support {feature}")
}

impl swarmkit::NodeDescription {
    /// Whether the node runs dockerd, which has none of skep's own features.
    pub fn runs_dockerd(&self) -> bool {
        self.program() == Some(Program::Dockerd)
    }

    /// Whether the node runs a skep that managers refuse.
    pub fn is_outdated(&self) -> bool {
        self.program() == Some(Program::Outdated)
    }

    fn program(&self) -> Option<Program> {
        Some(Program::of(&self.engine.as_ref()?.labels))
    }
}

/// A node that has just joined has no description, and runs neither dockerd nor skep.
impl swarmkit::Node {
    pub fn runs_dockerd(&self) -> bool {
        self.program() == Some(Program::Dockerd)
    }

    /// Also true for an outdated one: the store of an old backup describes nodes as they were then.
    pub fn runs_skep(&self) -> bool {
        matches!(self.program(), Some(Program::Skep | Program::Outdated))
    }

    pub fn is_outdated(&self) -> bool {
        self.program() == Some(Program::Outdated)
    }

    pub fn lacks_sync_volumes(&self) -> bool {
        self.engine_labels()
            .is_some_and(|labels| !lists(labels, SYNC_VOLUMES))
    }

    pub fn lacks_write_watches(&self) -> bool {
        self.engine_labels()
            .is_some_and(|labels| !lists(labels, WRITE_WATCHES))
    }

    pub(crate) fn engine_labels(&self) -> Option<&BTreeMap<String, String>> {
        Some(&self.description.as_ref()?.engine.as_ref()?.labels)
    }

    fn program(&self) -> Option<Program> {
        self.engine_labels().map(Program::of)
    }
}

impl api::node::Node {
    pub fn runs_dockerd(&self) -> bool {
        self.program() == Some(Program::Dockerd)
    }

    pub fn is_outdated(&self) -> bool {
        self.program() == Some(Program::Outdated)
    }

    fn program(&self) -> Option<Program> {
        let is_described = !self.description.hostname.is_empty();
        is_described.then(|| Program::of(&self.description.engine.labels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_labels_tell_the_program() {
        let of = |label: &str, value: &str| Program::of(&[(label.into(), value.into())].into());
        assert_eq!(of("zone", "a"), Program::Dockerd);
        assert_eq!(of(DATA_PATH_LABEL, "192.0.2.1"), Program::Outdated);
        assert_eq!(of(CAPABILITIES_LABEL, "compose,upgrade"), Program::Outdated);
        assert_eq!(of(CAPABILITIES_LABEL, "newer,encryption"), Program::Skep);
    }

    #[test]
    fn only_synchronous_volumes_depend_on_the_host() {
        for has_fuse in [false, true] {
            let labels = BTreeMap::from(own_labels(has_fuse));
            assert_eq!(Program::of(&labels), Program::Skep);
            assert_eq!(lists(&labels, SYNC_VOLUMES), has_fuse);
            let names = labels[CAPABILITIES_LABEL].split(',');
            assert_eq!(names.count(), 16 + usize::from(has_fuse));
        }
    }
}
