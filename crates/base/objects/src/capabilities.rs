//! What a node supports. Nodes publish a list in an engine label, and only this module knows the releases without one.

use std::collections::BTreeMap;

use crate::{
    ADDED_SUBNETS_LABEL, CAPABILITIES_LABEL, DATA_PATH_LABEL, OPERATIONS_LABEL, api, swarmkit,
};

/// A feature that dockerd or an earlier release lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capability {
    /// Subnets that are added to a full overlay network.
    AddedSubnets,
    /// Stacks that follow Git or images, previews, and keys for one stack.
    Automation,
    /// Ports on one address of the node.
    BoundPorts,
    /// Project files and one-shot services.
    Compose,
    /// The tunnel of an encrypted swarm.
    Encryption,
    /// Reports and moves of local volumes.
    LocalData,
    /// Kept logs, thresholds, canaries and maintenance pages.
    Monitoring,
    /// Secret variables, one-off tasks, hooks and schedules.
    Operations,
    /// Updates that wait on the leader for a slow registry.
    PendingLookups,
    /// Dumps, the replacement of lost nodes, and rollbacks with data.
    Recovery,
    /// Releases of stacks.
    Releases,
    /// The `skep.http.*` labels that restrict access to a route.
    RouteProtections,
    /// Time limits and pauses of schedules.
    ScheduleLimits,
    /// Records of stacks, staged secrets, copied files and joined services.
    Stacks,
    /// The volume option `sync`. It needs FUSE.
    SyncVolumes,
    /// The routes below `/system/upgrade`.
    Upgrade,
}

const NAMES: [(Capability, &str); 16] = [
    (Capability::AddedSubnets, "added-subnets"),
    (Capability::Automation, "automation"),
    (Capability::BoundPorts, "bound-ports"),
    (Capability::Compose, "compose"),
    (Capability::Encryption, "encryption"),
    (Capability::LocalData, "local-data"),
    (Capability::Monitoring, "monitoring"),
    (Capability::Operations, "operations"),
    (Capability::PendingLookups, "pending-lookups"),
    (Capability::Recovery, "recovery"),
    (Capability::Releases, "releases"),
    (Capability::RouteProtections, "route-protections"),
    (Capability::ScheduleLimits, "schedule-limits"),
    (Capability::Stacks, "stacks"),
    (Capability::SyncVolumes, "sync-volumes"),
    (Capability::Upgrade, "upgrade"),
];

/// The engine labels of this release. Managers and clients of 0f2f22c3 read the last two.
pub fn own_labels(has_fuse: bool) -> [(String, String); 3] {
    let own = NAMES
        .iter()
        .filter(|it| has_fuse || it.0 != Capability::SyncVolumes);
    let list = Vec::from_iter(own.map(|it| it.1)).join(",");
    [
        (CAPABILITIES_LABEL, &*list),
        (ADDED_SUBNETS_LABEL, "true"),
        (OPERATIONS_LABEL, "true"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// A placement constraint for [`Capability::Operations`]. Constraints cannot search a list.
pub fn operations_constraint() -> String {
    format!("engine.labels.{OPERATIONS_LABEL}==true")
}

impl Capability {
    fn is_in(self, labels: &BTreeMap<String, String>, engine_version: &str) -> bool {
        if let Some(list) = labels.get(CAPABILITIES_LABEL) {
            return list.split(',').any(|name| NAMES.contains(&(self, name)));
        }
        let major = || engine_version.split('.').next()?.parse::<u32>().ok();
        match self {
            Self::AddedSubnets => labels.contains_key(ADDED_SUBNETS_LABEL),
            Self::Operations | Self::Upgrade => labels.contains_key(OPERATIONS_LABEL),
            // 0f2f22c3 was the first to report this version of Docker.
            Self::RouteProtections => labels.contains_key(DATA_PATH_LABEL) && major() >= Some(29),
            Self::Automation
            | Self::BoundPorts
            | Self::Compose
            | Self::Encryption
            | Self::LocalData
            | Self::Monitoring
            | Self::PendingLookups
            | Self::Recovery
            | Self::Releases
            | Self::ScheduleLimits
            | Self::Stacks
            | Self::SyncVolumes => false,
        }
    }
}

impl swarmkit::Node {
    pub fn supports(&self, capability: Capability) -> bool {
        self.support(capability) == Some(true)
    }

    /// A node that has just joined has no description, and neither supports nor lacks anything.
    pub fn lacks(&self, capability: Capability) -> bool {
        self.support(capability) == Some(false)
    }

    fn support(&self, capability: Capability) -> Option<bool> {
        let engine = self.description.as_ref()?.engine.as_ref()?;
        Some(capability.is_in(&engine.labels, &engine.engine_version))
    }
}

impl swarmkit::NodeDescription {
    pub fn supports(&self, capability: Capability) -> bool {
        let engine = self.engine.as_ref();
        engine.is_some_and(|engine| capability.is_in(&engine.labels, &engine.engine_version))
    }
}

impl api::node::Node {
    /// False for a node that has just joined, and has no description.
    pub fn lacks(&self, capability: Capability) -> bool {
        let engine = &self.description.engine;
        !self.description.hostname.is_empty()
            && !capability.is_in(&engine.labels, &engine.engine_version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn supported(labels: BTreeMap<String, String>, version: &str) -> String {
        let found = NAMES.iter().filter(|it| it.0.is_in(&labels, version));
        Vec::from_iter(found.map(|it| it.1)).join(",")
    }

    #[test]
    fn the_list_decides_and_unknown_names_are_ignored() {
        let mut labels = BTreeMap::from(own_labels(true));
        assert_eq!(supported(labels.clone(), ""), labels[CAPABILITIES_LABEL]);
        labels.insert(CAPABILITIES_LABEL.into(), "newer,upgrade".into());
        assert_eq!(supported(labels, "29.0"), "upgrade");
    }

    #[test]
    fn releases_without_a_list_are_recognised() {
        let with = |names: &[&str]| {
            names
                .iter()
                .map(|it| (it.to_string(), "true".into()))
                .collect()
        };
        assert_eq!(supported(with(&[]), "29.1.0"), "");
        assert_eq!(supported(with(&[DATA_PATH_LABEL]), "28.2.2"), "");
        assert_eq!(
            supported(
                with(&[DATA_PATH_LABEL, ADDED_SUBNETS_LABEL, OPERATIONS_LABEL]),
                "29.1.0"
            ),
            "added-subnets,operations,route-protections,upgrade"
        );
    }
}
