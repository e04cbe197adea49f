//! How a service behaves differently in this release than under 0.3.0 or dockerd. Upgrades and migrations list it beforehand.

use crate::labels::data::allows_overlap;
use crate::local_data::kind::{DataPolicy, MountFacts, MountKind};
use crate::local_data::storage::{self, Storage};
use crate::swarmkit::update_config::UpdateOrder;
use crate::swarmkit::{Mount, ServiceSpec};
use crate::{DATA_LABEL, DATA_OVERLAP_LABEL, LOST_AFTER_LABEL};

/// What changes for a swarm in plain text.
pub const ENCRYPTION: &str = "The leader encrypts the traffic between nodes, over 4790/udp or 7946/udp, once all nodes run \
    this version for good. To keep plain text, use --encrypt=false.";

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
    let may_become_fixed = |mount: &&Mount| {
        let is_host_path = Storage::of_mount(mount).0 == Storage::HostPath;
        is_host_path && policy.watches_writes(mount) && kind(&policy, mount) == MountKind::Preferred
    };
    if let Some(mount) = mounts.iter().find(may_become_fixed) {
        changes.push(ChangedDefault {
            what: format!(
                "Service {name} stays on its node once it has written to {}, unless that is a shared file system.",
                mount.source
            ),
            way_out: format!("If that is no data, set the label {DATA_LABEL} to an empty value."),
        });
    }
    if let Some(mount) = mounts.iter().find(|mount| leaves_sync_open(mount)) {
        changes.push(ChangedDefault {
            what: format!(
                "Service {name} gets synchronous replication of {} at its next planned restart.",
                mount.source
            ),
            way_out: "To stay asynchronous, give the volume the option sync=false.".to_owned(),
        });
    }
    let mut configs = spec.update.iter().chain(&spec.rollback);
    let starts_first = configs.any(|config| config.order() == UpdateOrder::StartFirst);
    let written = mounts.iter().find(|mount| {
        policy.is_only_writer(mount) && kind(&policy, mount).is_data() || may_become_fixed(mount)
    });
    if let Some(mount) = written.filter(|_| starts_first && !allows_overlap(spec)) {
        changes.push(ChangedDefault {
            what: format!(
                "Service {name} stops first in an update, if it writes to {}.",
                mount.source
            ),
            way_out: format!("If two writers are safe, set the label {DATA_OVERLAP_LABEL}=true."),
        });
    }
    changes
}

fn leaves_sync_open(mount: &Mount) -> bool {
    let options = mount.volume_options.as_ref();
    let driver = options.and_then(|options| options.driver_config.as_ref());
    driver.is_some_and(|driver| storage::leaves_sync_open(&driver.name, &driver.options))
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
        check(json!({}), path(false), &["stays", "stops"]);
        check(json!({"skep.data": ""}), path(false), &[]);
        check(json!({}), path(true), &[]);
        let replicated = |options| {
            json!({"Type": "volume", "Source": "data", "Target": "/data",
            "VolumeOptions": {"DriverConfig": {"Name": "skep", "Options": options}}})
        };
        check(json!({}), replicated(json!({"copies": "2"})), &["gets"]);
        check(
            json!({}),
            replicated(json!({"copies": "2", "every": "5s"})),
            &[],
        );
    }
}
