//! Waits until the replicas of a volume have its restored content: a failover before that would undo the restore.

use std::time::Duration;

use serde_json::Value;
use skep_engine::volume::Volumes;
use skep_image::Progress;
use skep_restic::Timestamp;

const REPLICATION_TIMEOUT: Duration = Duration::from_secs(120);

/// Warns of replicas that have failed or take too long. `id` is the volume's id in the swarm.
pub(super) async fn await_replicas(volumes: &Volumes, id: &str, progress: &Progress) {
    let (restored, mut statuses) = (Timestamp::now(), volumes.replication_statuses());
    progress.status("Waiting for the replicas".to_owned());
    let has_failed = |replica: &Value| replica["Problem"].is_string();
    let settled = statuses.wait_for(|all| lacking(all.get(id), restored).all(has_failed));
    drop(tokio::time::timeout(REPLICATION_TIMEOUT, settled).await);
    let status = statuses.borrow().get(id).cloned();
    for replica in lacking(status.as_ref(), restored) {
        let node = replica["Node"].as_str().unwrap_or_default();
        progress.status(format!(
            "WARNING: the replica on {node} does not have the restored content yet: a failover to it would undo the restore"
        ));
    }
}

fn lacking(status: Option<&Value>, restored: Timestamp) -> impl Iterator<Item = &Value> {
    let members = status.and_then(|it| it["Copies"].as_array());
    members.into_iter().flatten().filter(move |it| {
        let time = it["Moment"].as_str().and_then(Timestamp::parse);
        it["State"] != "writes" && it["State"] != "being removed" && time < Some(restored)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_lacks_the_restore_until_it_has_a_later_snapshot() {
        let status = serde_json::json!({"Copies": [
            {"Node": "a", "State": "writes"},
            {"Node": "b", "State": "can take over", "Moment": "2026-01-01T00:00:00.9Z"},
            {"Node": "c", "State": "up to date", "Moment": "2026-01-01T00:00:01.1Z"},
            {"Node": "d", "State": "being made"},
        ]});
        let restored = Timestamp::parse("2026-01-01T00:00:01Z").unwrap();
        let nodes = lacking(Some(&status), restored).filter_map(|it| it["Node"].as_str());
        assert_eq!(nodes.collect::<String>(), "bd");
    }
}
