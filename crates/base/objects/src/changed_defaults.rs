//! How a service behaves differently in this release than under 0.3.0 or dockerd. Upgrades and migrations list it beforehand.

use crate::labels::data::allows_overlap;
use crate::local_data::kind::{DataPolicy, MountFacts, MountKind};
use crate::local_data::storage::Storage;
use crate::swarmkit::update_config::UpdateOrder;
use crate::swarmkit::{Mount, ServiceSpec};
use crate::{DATA_OVERLAP_LABEL, LOST_AFTER_LABEL};

/// A difference, with the way to keep the old behaviour.
#[derive(Debug, PartialEq, Eq)]
pub struct ChangedDefault {
    pub what: String,
    pub way_out: String,
}

/// Judges by the spec alone, so a volume that was created apart from it counts as a local one.
#[must_use]
pub fn of_service(spec: &ServiceSpec) -> Vec<ChangedDefault> {
    let name = spec.annotations.as_ref().map_or("", |own| &own.name);
    let policy = DataPolicy::of(spec);
    let mounts = spec.container_spec().map_or(&[][..], |own| &own.mounts);
    let mut changes = Vec::new();
    let data = mounts.iter().find(|mount| kind(&policy, mount).is_data());
    if let Some(mount) = data.filter(|_| policy.lost_after.is_none()) {
        changes.push(ChangedDefault {
            what: format!(
                "Service {name} waits for {} while its node is down or removed.",
                mount.source
            ),
            way_out: format!("For a cache, set the label {LOST_AFTER_LABEL}=0s."),
        });
    }
    let mut configs = spec.update.iter().chain(&spec.rollback);
    let starts_first = configs.any(|config| config.order() == UpdateOrder::StartFirst);
    let written = mounts
        .iter()
        .find(|mount| policy.is_only_writer(mount) && kind(&policy, mount) != MountKind::NotLocal);
    if let Some(mount) = written.filter(|_| starts_first && !allows_overlap(spec)) {
        changes.push(ChangedDefault {
            what: format!(
                "Service {name} stops first in an update, because it writes to {}.",
                mount.source
            ),
            way_out: format!("If two writers are safe, set the label {DATA_OVERLAP_LABEL}=true."),
        });
    }
    changes
}

fn kind(policy: &DataPolicy, mount: &Mount) -> MountKind {
    let (storage, source) = Storage::of_mount(mount);
    policy.kind(&MountFacts {
        source,
        storage,
        is_written: !mount.readonly,
        is_listed: policy.lists(source),
        is_claimed: false,
        is_only_copy: false,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::convert::service::to_spec;

    fn check(labels: Value, mount: Value, expected: &[&str]) {
        let spec = json!({
            "Name": "db",
            "Labels": labels,
            "UpdateConfig": {"Order": "start-first"},
            "TaskTemplate": {"ContainerSpec": {"Image": "db", "Mounts": [mount]}},
        });
        let spec = to_spec(serde_json::from_value(spec).unwrap()).unwrap();
        let changes = of_service(&spec);
        let verbs = changes
            .iter()
            .map(|change| change.what.split(' ').nth(2).unwrap());
        assert_eq!(Vec::from_iter(verbs), expected);
    }

    #[test]
    fn only_services_that_change_are_listed() {
        let volume = || json!({"Type": "volume", "Source": "data", "Target": "/data"});
        check(json!({}), volume(), &["waits", "stops"]);
        check(json!({"skep.lost-after": "never"}), volume(), &["stops"]);
        check(json!({"skep.lost-after": "0s"}), volume(), &[]);
        check(json!({"skep.data.overlap": "true"}), volume(), &["waits"]);
        let path = |is_read_only| json!({"Type": "bind", "Source": "/srv", "Target": "/srv", "ReadOnly": is_read_only});
        check(json!({}), path(false), &["stops"]);
        check(json!({}), path(true), &[]);
    }
}
