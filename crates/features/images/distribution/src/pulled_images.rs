//! The leader has a second node pull each registry's image that runs on only one. Then a task can fail over while its
//! registry is down, or after its login has expired.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use skep_api::Program;
use skep_async_trait::async_trait;
use skep_images_leader::ImagesLeader;
use skep_manager::registries::credentials_of;
use skep_manager::support::{availability, has_platform, meets_constraints};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::skep_v1::{HostLoad, NodeLoad};
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::node_status::State;
use skep_objects::swarmkit::{Node, Task, TaskSpec, TaskState};
use skep_store::{Event, Object, StoreObject as _, View, Watch};
use skep_supervisor::{Degradation, ServiceError, StatusHandle};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::built_images::pull;

/// How long tasks on other nodes get to pull a new image by themselves.
const COPY_DELAY: Duration = Duration::from_secs(10);
/// How often all services are checked, because the node with the second copy may be gone.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
const INSPECT_TIMEOUT: Duration = Duration::from_secs(10);
const PULL_TIMEOUT: Duration = Duration::from_secs(1800);
const MAX_TRIED_NODES: usize = 3;
/// A spare copy must leave room for the node's own tasks.
const MAX_DISK_PERCENT: u64 = 80;

#[derive(Debug)]
pub struct SecondCopies {
    pub program: Arc<dyn Program>,
    pub holders: ImagesLeader,
}

/// The services of which a task has started since they were checked.
#[derive(Default)]
struct Started {
    services: parking_lot::Mutex<BTreeSet<String>>,
    added: Notify,
}

/// An image that runs on one node.
struct SingleCopy {
    node_id: String,
    image: String,
    digest: String,
    auth: String,
    task: TaskSpec,
}

#[async_trait]
impl LeaderService for SecondCopies {
    fn name(&self) -> &'static str {
        "image copies"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let (_, watch) = term.store.watch();
        let started = Started::default();
        status.succeeded();
        tokio::select! {
            () = term.stop.cancelled() => {}
            () = note_started_tasks(watch, &started) => {}
            () = self.check_services(term, &started, status) => {}
        }
        Ok(())
    }
}

impl WriteHooks for SecondCopies {}

impl ReadHooks for SecondCopies {}

impl Diagnostics for SecondCopies {}

impl SecondCopies {
    /// Runs until it is dropped.
    async fn check_services(&self, term: &Term, started: &Started, status: &StatusHandle) {
        let mut failures: BTreeMap<String, Degradation> = BTreeMap::new();
        let mut next_check = Instant::now();
        loop {
            let _ = timeout_at(next_check, started.added.notified()).await;
            sleep(COPY_DELAY).await;
            let mut services = std::mem::take(&mut *started.services.lock());
            if next_check <= Instant::now() {
                next_check = Instant::now() + CHECK_INTERVAL;
                services.extend(
                    term.store
                        .view()
                        .services()
                        .map(|service| service.id.clone()),
                );
            }
            // A failure of a service that was removed or changed ends with its next check.
            services.extend(failures.keys().cloned());
            for id in services {
                match self.copy_image_of(term, &id).await {
                    Ok(()) => drop(failures.remove(&id)),
                    Err(why) => drop(failures.insert(id, status.degrade(why))),
                }
            }
        }
    }

    /// Does nothing if no node could take over the service's task, or has the space.
    async fn copy_image_of(&self, term: &Term, service_id: &str) -> Result<(), String> {
        let Some(copy) = single_copy(&term.store.view(), service_id) else {
            return Ok(());
        };
        if !self.holders.is_only_copy(&copy.node_id, &copy.digest).await {
            return Ok(());
        }
        let mut nodes = eligible_nodes(&term.store.view(), &copy, &term.engines.loads());
        let image = &copy.image;
        let failed = |why: String| format!("only one node has the image {image}: {why}");
        if nodes.is_empty() {
            return Ok(());
        }
        let client = self.program.client();
        let client = client.map_err(|error| failed(error.to_string()))?;
        let path = format!("/nodes/{}/engine/images/{image}/json", copy.node_id);
        // A node that does not answer is reported by itself.
        let Ok(Ok(inspected)) = timeout(INSPECT_TIMEOUT, client.get(&path)).await else {
            return Ok(());
        };
        let size_bytes = inspected["Size"].as_u64().unwrap_or_default();
        nodes.retain(|(_, load)| has_space(load, size_bytes));
        let mut result = Ok(());
        for (node_id, _) in nodes.iter().take(MAX_TRIED_NODES) {
            let client = client.another();
            result = match timeout(PULL_TIMEOUT, pull(&client, node_id, image, &copy.auth)).await {
                Ok(Ok(())) => {
                    tracing::info!(
                        image,
                        node.id = node_id,
                        "image was copied to a second node"
                    );
                    return Ok(());
                }
                Ok(Err(error)) => Err(failed(error.to_string())),
                Err(_) => Err(failed("its copy has timed out".to_owned())),
            };
        }
        result
    }
}

async fn note_started_tasks(mut watch: Watch, started: &Started) {
    while let Some(event) = watch.recv().await {
        if let Event::Updated {
            old: Object::Task(old),
            new: Object::Task(new),
        } = &event
            && is_running(new)
            && !is_running(old)
        {
            started.services.lock().insert(new.service_id.to_string());
            started.added.notify_one();
        }
    }
}

fn is_running(task: &Task) -> bool {
    task.wants_to_run() && task.observed_state() == TaskState::Running
}

/// The image of a service, if it is from a registry and all of its tasks run on one node. Builds are copied by
/// [`crate::built_images`].
fn single_copy(view: &View, service_id: &str) -> Option<SingleCopy> {
    let task = view.service(service_id)?.spec.as_ref()?.task.as_deref()?;
    let container = task.container_spec()?;
    let digest = container.image_digest()?;
    if container
        .resolved()
        .is_some_and(|resolved| !resolved.is_from_registry)
    {
        return None;
    }
    let runs_image = |task: &Task| {
        let container = task.spec.as_ref().and_then(|spec| spec.container_spec());
        is_running(task) && container.is_some_and(|own| own.image_digest() == Some(digest))
    };
    let mut running = view
        .tasks_by_service(service_id)
        .filter(|task| runs_image(task));
    let node_id = running.next()?.node_id.to_string();
    if running.any(|task| *task.node_id != *node_id) {
        return None;
    }
    Some(SingleCopy {
        node_id,
        image: container.image.clone(),
        digest: digest.to_owned(),
        auth: credentials_of(view, container).unwrap_or_default(),
        task: task.clone(),
    })
}

/// The other nodes that could run the task, with the most free space first.
fn eligible_nodes(view: &View, copy: &SingleCopy, loads: &[NodeLoad]) -> Vec<(String, HostLoad)> {
    let is_eligible = |node: &Node| {
        let state = node.status.as_ref().map(|status| status.state());
        node.id() != copy.node_id
            && state == Some(State::Ready)
            && availability(node) == Availability::Active
            && !node.runs_dockerd()
            && meets_constraints(node, &copy.task)
            && has_platform(node, &copy.task)
    };
    let mut nodes: Vec<(String, HostLoad)> = loads
        .iter()
        .filter(|load| {
            view.node(&load.node_id)
                .is_some_and(|node| is_eligible(node))
        })
        .filter_map(|load| Some((load.node_id.clone(), load.load.clone()?)))
        .collect();
    nodes.sort_by_key(|(_, load)| {
        std::cmp::Reverse(load.disk_bytes.saturating_sub(load.disk_used_bytes))
    });
    nodes
}

/// A pull stores the compressed layers beside the unpacked ones, so it needs up to twice the image's size.
fn has_space(load: &HostLoad, image_bytes: u64) -> bool {
    let needed = load
        .disk_used_bytes
        .saturating_add(image_bytes.saturating_mul(2));
    needed <= load.disk_bytes / 100 * MAX_DISK_PERCENT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_leaves_a_fifth_of_the_disk_free() {
        let load = HostLoad {
            disk_used_bytes: 600,
            disk_bytes: 1000,
            ..HostLoad::default()
        };
        assert!(has_space(&load, 100));
        assert!(!has_space(&load, 101));
        assert!(!has_space(&HostLoad::default(), 1));
    }
}
