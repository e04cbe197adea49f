//! Finds the images of Git stacks that no node has any more, and has their stacks deployed again.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use skep_api::{ImageIndex, ImagePresence};
use skep_manager::support::{ControlError, is_down, is_live, labels};
use skep_objects::automation::Outcome;
use skep_objects::labels::STACK;
use skep_objects::swarmkit::{Service, TaskState, service_spec::Mode};
use skep_objects::timestamp::unix_nanos;
use skep_objects::{BUILD_INPUTS_LABEL, copied_files};
use skep_releases::services_of;
use skep_releases::triggers::GitStack;
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, View};
use tokio::time::{Instant, sleep};

use super::follower::active;
use super::shared::Shared;

/// An image counts as lost after two checks, because a node takes a moment to report a new one.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Between two deployments of a stack whose images stay lost.
const REPAIR_PAUSE: Duration = Duration::from_secs(600);
/// How long a deployment waits for nodes that have not listed their images, as after an election.
const REPORT_TIMEOUT: Duration = Duration::from_secs(15);
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The names of the stack's services whose build no node is known to have.
pub async fn services_without_build(shared: &Shared, stack: &str) -> BTreeSet<String> {
    let deadline = Instant::now() + REPORT_TIMEOUT;
    loop {
        let mut missing = BTreeSet::new();
        let mut is_certain = true;
        for service in services_of(&shared.store.view(), stack) {
            let found = built_image(service).map(|image| presence(shared, image));
            if found.is_some_and(|found| found != ImagePresence::Present) {
                missing.insert(service.name().to_owned());
            }
            is_certain &= found != Some(ImagePresence::Unknown);
        }
        if is_certain || Instant::now() >= deadline {
            return missing;
        }
        sleep(REPORT_POLL_INTERVAL).await;
    }
}

/// Does what `stack sync` does for each stack that has lost an image.
pub async fn repair(shared: &Shared) -> Infallible {
    let mut suspects = BTreeSet::new();
    // By stack and image.
    let mut begun = BTreeMap::<(String, String), Instant>::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        let lost = lost_images(shared);
        begun.retain(|key, time| lost.contains(key) && time.elapsed() < REPAIR_PAUSE);
        for key @ (stack, image) in lost.intersection(&suspects) {
            if !begun.contains_key(key) && request_sync(shared, stack).await {
                tracing::warn!(
                    stack.name = stack,
                    image,
                    "no node has an image of a stack from Git; deploying it again"
                );
                let of_stack = lost.iter().filter(|(other, _)| other == stack);
                begun.extend(of_stack.map(|key| (key.clone(), Instant::now())));
            }
        }
        suspects = lost;
    }
}

/// The lost images that tasks need, each after the name of its stack.
fn lost_images(shared: &Shared) -> BTreeSet<(String, String)> {
    let mut lost = BTreeSet::new();
    let view = shared.store.view();
    for service in view.services() {
        let stack = labels(service).and_then(|labels| labels.get(STACK));
        let container = service.spec.as_ref().and_then(|spec| spec.container_spec());
        let (Some(stack), Some(container)) = (stack, container) else {
            continue;
        };
        let mounts = copied_files::of(container).into_values();
        let of_files = mounts.filter_map(|mount| Some(mount.image?.name));
        for image in of_files.chain(built_image(service).map(str::to_owned)) {
            if presence(shared, &image) == ImagePresence::Lost
                && is_needed_now(&view, service)
                && !has_stopped_service(&view, stack)
            {
                lost.insert((stack.clone(), image));
            }
        }
    }
    lost
}

/// Whether the service's newest task cannot start on a node that is up. A deployment does not help a task that waits for its
/// node, which may return with the image.
fn is_needed_now(view: &View, service: &Service) -> bool {
    let tasks = view.tasks_by_service(&service.id);
    let assigned = tasks.filter(|task| !task.node_id.is_empty());
    let newest =
        assigned.max_by_key(|task| task.meta.as_ref()?.created_at.as_ref().map(unix_nanos));
    newest.is_some_and(|task| {
        let is_waiting = is_live(task) && task.observed_state() < TaskState::Running;
        let is_rejected = task.observed_state() == TaskState::Rejected;
        let has_node = view.node(&task.node_id).is_some_and(|node| !is_down(node));
        has_node && (is_waiting || is_rejected)
    })
}

/// A deployment would start a service that an operator has scaled to 0, for example to restore its volume.
fn has_stopped_service(view: &View, stack: &str) -> bool {
    services_of(view, stack).any(|service| {
        let mode = service.spec.as_ref().and_then(|spec| spec.mode.as_ref());
        matches!(mode, Some(Mode::Replicated(mode)) if mode.replicas == 0)
    })
}

/// The service's image, if a commit has built it.
fn built_image(service: &Service) -> Option<&str> {
    labels(service)?.get(BUILD_INPUTS_LABEL)?;
    let container = service.spec.as_ref()?.container_spec()?;
    // The label outlasts a `service update --image`.
    let is_pulled = container
        .resolved()
        .is_some_and(|resolution| resolution.is_from_registry);
    (!is_pulled && container.image_digest().is_some()).then_some(container.image.as_str())
}

fn presence(shared: &Shared, image: &str) -> ImagePresence {
    let index = shared
        .program
        .daemon()
        .and_then(|daemon| daemon.state::<ImageIndex>());
    match (index, image.split_once('@')) {
        (Ok(index), Some((_, digest))) => index.0.presence(digest),
        _ => ImagePresence::Unknown,
    }
}

/// Returns whether it was stored. Then a new leader carries it out too.
async fn request_sync(shared: &Shared, stack: &str) -> bool {
    // Most checks end here, without a transaction.
    if !active(&shared.store.view(), stack).is_some_and(|git| may_repeat(&git)) {
        return false;
    }
    let request = |tx: &mut Tx| {
        let Some(mut git) = active(tx, stack).filter(may_repeat) else {
            return Ok(false);
        };
        git.sync += 1;
        git.put(tx)?;
        Ok::<_, ControlError>(true)
    };
    shared.store.update(request).await.unwrap_or(false)
}

/// Whether the last commit may be deployed again without a user.
fn may_repeat(git: &GitStack) -> bool {
    let last = git.attempt.as_ref().filter(|_| !git.is_sync_pending());
    last.is_some_and(|attempt| match attempt.outcome {
        Outcome::Releasing => false,
        // The hooks of a failed release must not run again. That failure is a standing problem.
        Outcome::Failed => attempt.release.is_none(),
        Outcome::Deployed | Outcome::Unchanged | Outcome::Superseded => true,
    })
}
