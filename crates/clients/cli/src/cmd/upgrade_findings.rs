//! Adds the problems of `swarm upgrade` to the findings of a doctor whose release does not know them.

use std::time::Duration;

use serde_json::{Value, json};
use skep_objects::labels::UPGRADE_LOCK;
use skep_objects::problems::upgrade;
use skep_objects::{UPGRADE_FAILURE_LABEL, UPGRADE_PROGRESS_LABEL};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::manager_support::older_manager;
use super::objects::text;
use crate::context::Context;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Adds nothing on a worker, or without a leader.
pub(super) async fn add(context: &Context, found: &mut Vec<Value>) {
    let is_known = |it: &Value| {
        it["Check"] == "upgrade" || (it["Check"] == "quorum" && it["Level"] == "problem")
    };
    if found.iter().any(is_known) {
        return;
    }
    let read = async {
        let nodes = context.client.get("/nodes").await.ok()?;
        let nodes = nodes.as_array()?;
        let managers = nodes.iter().filter(|it| it["ManagerStatus"].is_object());
        older_manager(&super::typed::decode::<Vec<_>>(managers.cloned().collect()).ok()?)?;
        let lock = context
            .client
            .get(&format!("/configs/{UPGRADE_LOCK}"))
            .await;
        Some(findings(nodes, &lock.unwrap_or_default()))
    };
    if let Ok(Some(more)) = tokio::time::timeout(TIMEOUT, read).await {
        found.splice(..0, more);
    }
}

fn findings(nodes: &[Value], lock: &Value) -> Vec<Value> {
    let failures = nodes.iter().filter_map(|node| {
        let reason = node["Spec"]["Labels"][UPGRADE_FAILURE_LABEL].as_str()?;
        Some(upgrade::of_node(
            text(node, "/ID"),
            text(node, "/Description/Hostname"),
            reason,
        ))
    });
    let renewed = OffsetDateTime::parse(text(lock, "/UpdatedAt"), &Rfc3339).ok();
    let age = renewed.map(|it| (OffsetDateTime::now_utc() - it).unsigned_abs());
    let lock = lock["Spec"]["Labels"][UPGRADE_PROGRESS_LABEL]
        .as_str()
        .zip(age);
    failures
        .chain(lock.map(|(progress, age)| upgrade::of_lock(progress, age)))
        .map(|problem| {
            json!({
                "Check": problem.check,
                "Node": problem.about.first().map_or("swarm", |it| &it.name),
                "Level": if problem.needs_operator() { "problem" } else { "warning" },
                "Text": problem.line(),
                "Advice": problem.advice,
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_and_an_expired_lock_are_problems() {
        assert!(findings(&[json!({"ID": "a"})], &Value::Null).is_empty());
        let node = json!({"Description": {"Hostname": "b"}, "Spec": {"Labels": {UPGRADE_FAILURE_LABEL: "rolled back"}}});
        let lock = json!({"UpdatedAt": "2020-01-01T00:00:00.5Z", "Spec": {"Labels": {UPGRADE_PROGRESS_LABEL: "node 1 of 2"}}});
        let found = findings(&[node], &lock);
        let rows = found
            .iter()
            .map(|it| ["/Level", "/Node", "/Text"].map(|key| text(it, key)));
        assert_eq!(
            rows.collect::<Vec<_>>(),
            [
                ["problem", "b", "The upgrade of b has failed: rolled back"],
                [
                    "problem",
                    "swarm",
                    "An upgrade of the swarm was interrupted: node 1 of 2"
                ]
            ]
        );
    }
}
