//! Which digest an implicit update may give a service. Such an update sends back the image that the client has read.

use skep_api::{Daemon, Result};
use skep_manager::RecordClient;
use skep_manager::support::HeldBackImages;
use skep_objects::jobs::CRONJOB_ENABLE;
use skep_objects::swarmkit::{ContainerSpec, ServiceSpec, service_spec::Mode};
use skep_objects::{SCHEDULE_LABEL, go_bool};

use super::resolve::Resolved;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AllowedImage {
    Current,
    /// The name's newest build, unless that is held back or a registry has the name.
    NewestBuild,
    /// What the name resolves to, unless that is held back.
    Newest,
    /// The digest that the name resolves to, even if it is held back.
    Any,
}

impl AllowedImage {
    /// Without `may_resolve`, a forced update counts as any other.
    pub fn in_update(old: &ServiceSpec, new: &ServiceSpec, may_resolve: bool) -> Self {
        let counter = |spec: &ServiceSpec| spec.task.as_ref().map_or(0, |it| it.force_update);
        // A client that omits the counter resets it.
        let is_forced = counter(new) != counter(old) && counter(new) != 0;
        let resolved = old.container_spec().and_then(ContainerSpec::resolved);
        match is_forced {
            // This is how a client runs a schedule now.
            true if is_scheduled_job(new) => Self::Current,
            true if may_resolve => Self::Newest,
            _ if resolved.is_some_and(|it| it.is_from_registry) => Self::Current,
            _ if what_replaces_tasks(old) == what_replaces_tasks(new) => Self::Current,
            _ => Self::NewestBuild,
        }
    }
}

/// Why a service must not get this image by an implicit update.
pub async fn held_back(
    api: &Daemon,
    service_id: &str,
    found: &Resolved,
    allowed: AllowedImage,
) -> Option<String> {
    let digest = &found.digest;
    match held_back_images(api, service_id).await {
        Ok(held) => is_held_back(&held, found, allowed).then(|| {
            format!("{digest} was rolled back, held back or replaced: use `stack deploy` or `--image` to deploy it")
        }),
        Err(error) => Some(format!("{digest} may have been rolled back: {}", error.message)),
    }
}

/// A user who builds or loads an image again, and then forces an update, asks for that image.
fn is_held_back(held: &HeldBackImages, found: &Resolved, allowed: AllowedImage) -> bool {
    let is_tagged_again =
        !found.is_from_registry && held.unix_nanos.is_some_and(|time| time < found.tag_nanos);
    let is_requested = is_tagged_again && allowed == AllowedImage::Newest;
    held.digests.contains(&found.digest) && !is_requested
}

/// Asks the leader, because this manager's store may not have the latest rollback yet.
async fn held_back_images(api: &Daemon, service_id: &str) -> Result<HeldBackImages> {
    let records = RecordClient::<HeldBackImages>::new(api.swarm.control()?);
    let held = records
        .get(&HeldBackImages::record_name(service_id))
        .await?;
    Ok(held.unwrap_or_default())
}

fn is_scheduled_job(spec: &ServiceSpec) -> bool {
    let label = |name: &str| spec.annotations.as_ref()?.labels.get(name);
    matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
        && (label(SCHEDULE_LABEL).is_some_and(|it| !it.is_empty())
            || label(CRONJOB_ENABLE).is_some_and(|it| go_bool::parse(it) == Some(true)))
}

/// The parts of a spec, besides its image, of which any change replaces the tasks.
pub(super) fn what_replaces_tasks(spec: &ServiceSpec) -> impl PartialEq + use<> {
    let mut spec = spec.clone();
    // docker-py sends them back when it scales. That is no request for a new image.
    skep_manager::insert_defaults(&mut spec);
    let mut task = spec.task.unwrap_or_default();
    let placement = task.placement.get_or_insert_default();
    placement.constraints.clear();
    placement.platforms.clear();
    if let Some(container) = task.container_spec_mut() {
        container.image.clear();
        (container.image_resolution, container.pull_options) = (None, None);
    }
    (task, spec.endpoint)
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{ImageResolution, ReplicatedJob, task_spec::Runtime};

    use super::AllowedImage::{Current, Newest, NewestBuild};
    use super::*;

    fn spec(is_from_registry: bool, user: &str, force_update: u64) -> ServiceSpec {
        let mut spec = ServiceSpec::default();
        let task = spec.task.get_or_insert_default();
        task.force_update = force_update;
        task.runtime = Some(Runtime::Container(ContainerSpec {
            user: user.to_owned(),
            image_resolution: Some(ImageResolution {
                name: "app".to_owned(),
                is_from_registry,
                ..ImageResolution::default()
            }),
            ..ContainerSpec::default()
        }));
        spec
    }

    #[test]
    fn only_a_forced_update_changes_a_registrys_digest() {
        for (is_from_registry, user, counter, expected) in [
            (true, "b", 1, Current),
            (true, "b", 0, Current),
            (true, "a", 2, Newest),
            (false, "a", 1, Current),
            (false, "b", 1, NewestBuild),
            (false, "a", 2, Newest),
        ] {
            let (old, new) = (spec(is_from_registry, "a", 1), spec(false, user, counter));
            assert_eq!(AllowedImage::in_update(&old, &new, true), expected);
        }
    }

    #[test]
    fn a_forced_update_that_may_not_resolve_takes_only_a_new_build() {
        for (is_from_registry, expected) in [(true, Current), (false, NewestBuild)] {
            let (old, new) = (spec(is_from_registry, "a", 1), spec(false, "a", 2));
            assert_eq!(AllowedImage::in_update(&old, &new, false), expected);
        }
    }

    #[test]
    fn a_forced_update_takes_a_rolled_back_build_only_if_it_was_tagged_again() {
        for (held_at, tag_nanos, is_from_registry, allowed, expected) in [
            (Some(2), 1, false, Newest, true),
            (Some(2), 3, false, Newest, false),
            (Some(2), 3, false, NewestBuild, true),
            (Some(2), 3, true, Newest, true),
            (None, 3, false, Newest, true),
        ] {
            let held = HeldBackImages {
                digests: vec!["sha256:1".to_owned()],
                unix_nanos: held_at,
            };
            let found = Resolved {
                digest: "sha256:1".to_owned(),
                tag_nanos,
                is_from_registry,
                ..Resolved::default()
            };
            assert_eq!(is_held_back(&held, &found, allowed), expected, "{found:?}");
        }
    }

    #[test]
    fn a_manual_run_of_a_schedule_keeps_its_image() {
        let (old, mut new) = (spec(false, "a", 0), spec(false, "a", 1));
        let labels = &mut new.annotations.get_or_insert_default().labels;
        labels.insert(SCHEDULE_LABEL.to_owned(), "@daily".to_owned());
        assert_eq!(AllowedImage::in_update(&old, &new, true), Newest);
        new.mode = Some(Mode::ReplicatedJob(ReplicatedJob::default()));
        assert_eq!(AllowedImage::in_update(&old, &new, true), Current);
    }
}
