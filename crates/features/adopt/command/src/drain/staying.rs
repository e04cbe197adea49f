//! Protects the tasks that stay on a host while it is migrated.
//!
//! The swarm replaces the tasks of a silent node elsewhere, on empty volumes, so the other nodes are paused. A dockerd that
//! stops signals its tasks twice and kills them after 10 seconds, so the node is drained first if one writes local data or
//! has a longer grace period.

use std::time::{Duration, Instant};

use serde_json::Value;
use skep_objects::reference::{DEFAULT_DOMAIN, Reference};

use super::availability::{pause_if_leader, restrict};
use super::decision::{Leaving, could_lose_data};
use super::waiting::{WAIT_TIMEOUT, wait_within};
use crate::error::Result;
use crate::finding::Finding;
use crate::host::Api;
use crate::json::{each, text};

const DOCKERD_GRACE: Duration = Duration::from_secs(10);

/// `is_dockerd` says which engine is about to stop on the node. Returns when the tasks were stopped, if they were.
pub(crate) fn protect(
    engine: &Api,
    id: &str,
    is_dockerd: bool,
    report: fn(&str),
) -> Result<Option<Instant>> {
    let tasks = engine.get("/tasks")?;
    let longest = running(&tasks, id)
        .map(grace)
        .max()
        .filter(|_| is_dockerd && running(&tasks, id).any(needs_drain));
    if longest.is_some() || running(&tasks, id).any(could_lose_data) {
        let nodes = engine.get("/nodes")?;
        if each(&nodes).count() > 1 {
            report(
                "Pausing the other nodes. If this command is interrupted, they stay paused until it is run again",
            );
        }
        for other in each(&nodes).filter(|it| it["ID"] != id) {
            restrict(engine, text(other, "ID"), "pause", id)?;
        }
    }
    let stopped = longest
        .map(|longest| stop_tasks(engine, id, longest, report))
        .transpose()?;
    pause_if_leader(engine, id)?;
    Ok(stopped)
}

/// Drains the node, and returns when that began.
fn stop_tasks(engine: &Api, id: &str, longest: Duration, report: fn(&str)) -> Result<Instant> {
    report(&format!(
        "Stopping the host's tasks, which may take {} seconds. If this command is interrupted, the node stays drained until it is run again",
        longest.as_secs()
    ));
    restrict(engine, id, "drain", "")?;
    let begun = Instant::now();
    wait_within(longest + WAIT_TIMEOUT, "the host's tasks to stop", || {
        let tasks = engine.get("/tasks")?;
        Ok(running(&tasks, id)
            .next()
            .map(|it| format!("task {} runs", text(it, "ID"))))
    })?;
    Ok(begun)
}

/// What the dry run says of the tasks of a node.
pub(crate) fn findings(engine: &Api, id: &str) -> Result<Vec<Finding>> {
    let (tasks, services) = (engine.get("/tasks")?, engine.get("/services")?);
    let replaced = Leaving::new(id, &tasks, &services, &engine.get("/nodes")?);
    let leaving = replaced.tasks();
    let staying: Vec<&Value> = running(&tasks, id)
        .filter(|it| !leaving.iter().any(|id| id == text(it, "ID")))
        .collect();
    let mut found = Vec::new();
    for service in each(&services) {
        if replaced.replicas.contains_key(text(service, "ID")) {
            found.push(replaced_first(engine, service));
        }
        found.extend(stopped_with_volume(service));
        let Some(task) = staying.iter().find(|it| it["ServiceID"] == service["ID"]) else {
            continue;
        };
        let advice = match text(&task["Spec"]["RestartPolicy"], "Condition") {
            "none" => {
                "Its restart condition is none, so it may need `docker service update --force` afterwards"
            }
            _ if task["Spec"]["RestartPolicy"]["MaxAttempts"].as_u64() > Some(0) => {
                "That may use up one of its restart attempts"
            }
            _ if could_lose_data(task) => {
                "Other nodes get no new tasks meanwhile, so that it stays on this node"
            }
            _ => "",
        };
        let name = text(&service["Spec"], "Name");
        found.push(Finding::warning(
            format!(
                "Service {name} is down on this host during the migration, and gets new containers."
            ),
            advice,
        ));
    }
    let spec = engine.get(&format!("/nodes/{id}"))?["Spec"].take();
    let is_paused = spec["Availability"] == "pause"
        && spec["Labels"]
            .get(skep_objects::ADOPT_DRAINED_LABEL)
            .is_none();
    if is_paused
        && staying
            .iter()
            .any(|it| could_lose_data(it) || needs_drain(it))
    {
        let advice = format!("Run `docker node update --availability active {id}`");
        found.push(Finding::blocker(
            "The node is paused, so its tasks could not start there again.",
            advice,
        ));
    }
    Ok(found)
}

fn stopped_with_volume(service: &Value) -> Option<Finding> {
    let spec = &service["Spec"];
    let mut mounts = each(&spec["TaskTemplate"]["ContainerSpec"]["Mounts"]);
    let has_volume =
        mounts.any(|mount| mount["Type"] == "volume" && !text(mount, "Source").is_empty());
    (has_volume && spec["Mode"]["Replicated"]["Replicas"] == 0).then(|| {
        Finding::warning(
            format!(
                "Service {} has no running task. Its next one gets the copy of its volume that was changed last.",
                text(spec, "Name")
            ),
            "Only migrated hosts say what they have, so start it after all are migrated",
        )
    })
}

fn replaced_first(engine: &Api, service: &Value) -> Finding {
    let spec = &service["Spec"];
    let what = format!(
        "Service {} is scaled up while its replicas move to other nodes, so `service rollback` no longer returns to its previous spec.",
        text(spec, "Name")
    );
    let image = text(&spec["TaskTemplate"]["ContainerSpec"], "Image");
    // A lookup would count against Docker Hub's limit of pulls.
    let is_on_hub = Reference::parse(image).is_ok_and(|name| name.domain() == DEFAULT_DOMAIN);
    let error = match (is_on_hub, image.contains('@')) {
        (true, true) => None,
        (true, false) => Some("it was deployed without a digest".to_owned()),
        (false, _) => engine.registry_error(image),
    };
    let advice = error.map(|error| {
        format!(
            "Other nodes may be unable to pull its image ({error}). Load it there, or the replicas may restart on this host"
        )
    });
    Finding::warning(what, advice.unwrap_or_default())
}

fn running<'v>(tasks: &'v Value, node: &'v str) -> impl Iterator<Item = &'v Value> {
    each(tasks).filter(move |it| it["NodeID"] == node && it["Status"]["State"] == "running")
}

/// Some programs take a second stop signal as the order to exit without saving.
fn needs_drain(task: &Value) -> bool {
    let mut mounts = each(&task["Spec"]["ContainerSpec"]["Mounts"]);
    let is_written = |it: &Value| {
        matches!(text(it, "Type"), "volume" | "bind")
            && it["ReadOnly"] != true
            && !text(it, "Source").ends_with("/docker.sock")
    };
    grace(task) > DOCKERD_GRACE || mounts.any(is_written)
}

fn grace(task: &Value) -> Duration {
    let nanos = task["Spec"]["ContainerSpec"]["StopGracePeriod"].as_u64();
    nanos.map_or(DOCKERD_GRACE, Duration::from_nanos)
}
