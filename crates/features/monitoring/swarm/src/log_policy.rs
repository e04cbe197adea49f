//! Decides which logs a node keeps, from the labels and the purges in the store.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use skep_manager::support::{labels, labels_of_swarm};
use skep_objects::kept_logs::{DiskLimit, LogPolicy, ServiceLogPolicy, parse_keep};
use skep_objects::{LOGS_KEEP_LABEL, LOGS_MAX_DISK_LABEL};
use skep_store::View;
use skep_store::records::{Json, Record};

use crate::removed_services::RemovedServices;

/// The last purge of a service's logs, for the nodes that were not reached then.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LogPurge(pub SystemTime);

impl Record for LogPurge {
    const KIND: &str = "skep.log-purge";
    type Encoding = Json;
}

impl LogPurge {
    pub fn name(service: &str) -> String {
        format!("log-purge/{service}")
    }
}

pub(crate) fn of(view: &View, services: &BTreeSet<String>) -> LogPolicy {
    let mut policy = LogPolicy::default();
    let of_swarm = |name: &str| labels_of_swarm(view.the_cluster()?)?.get(name);
    let keep = of_swarm(LOGS_KEEP_LABEL).and_then(|value| parse_keep(value).ok());
    policy.keep = keep.unwrap_or(policy.keep);
    let max_disk = of_swarm(LOGS_MAX_DISK_LABEL).and_then(|value| DiskLimit::parse(value).ok());
    policy.max_disk = max_disk.unwrap_or(policy.max_disk);
    let removed = RemovedServices::of(view);
    for id in services {
        let keep = match view.service(id) {
            None if removed.contains(id) => Duration::ZERO,
            // The node keeps the policy that it has.
            None => continue,
            Some(service) => {
                let own = labels(service)
                    .and_then(|labels| parse_keep(labels.get(LOGS_KEEP_LABEL)?).ok());
                own.unwrap_or(policy.keep)
            }
        };
        // `swarm doctor` names a record that cannot be decoded.
        let purge = LogPurge::get(view, &LogPurge::name(id)).ok().flatten();
        let purged_until = purge.map(|LogPurge(time)| time);
        policy
            .services
            .insert(id.clone(), ServiceLogPolicy { keep, purged_until });
    }
    policy
}

#[cfg(test)]
mod tests {
    use skep_store::Store;

    use super::*;

    #[tokio::test]
    async fn only_a_recorded_removal_deletes_the_logs_of_a_service() {
        let store = Store::in_memory();
        let removal = store.update(|tx| RemovedServices::add(tx, vec!["removed".to_owned()]));
        removal.await.unwrap();
        let logged = ["removed", "unknown"].map(str::to_owned).into();
        let policy = of(&store.view(), &logged);
        assert_eq!(policy.of("removed").keep, Duration::ZERO);
        assert!(!policy.services.contains_key("unknown"));
    }
}
