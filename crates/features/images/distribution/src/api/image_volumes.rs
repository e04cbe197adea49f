//! Gives a Compose service a named volume for each `VOLUME` of its image, so that the data survives its tasks.
//!
//! The mounts are stored in the spec, which makes them local data. One is removed only if the image is known to lack it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use skep_api::{ApiError, Result};
use skep_image::ImageError;
use skep_objects::ErrorKind;
use skep_objects::labels::STACK;
use skep_objects::labels::data::NEVER;
use skep_objects::swarmkit::mount::{Type, VolumeOptions};
use skep_objects::swarmkit::{Annotations, ContainerSpec, Mount, ServiceSpec, service_spec::Mode};
use skep_objects::{
    AUTOSCALE_MAX_LABEL, COMPOSE_LABEL, IMAGE_VOLUME_LABEL, LOST_AFTER_LABEL, go_bool,
};

use super::lookup::Lookup;
use super::pin::credentials;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Call it after [`super::pin::pin`]. Returns a warning for the client.
pub async fn add(
    lookup: &Lookup<'_>,
    spec: &mut ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<Option<String>> {
    if !is_enabled(spec) {
        keep_without_label(spec, current);
        return Ok(None);
    }
    let old = current
        .filter(|it| is_enabled(it))
        .and_then(ServiceSpec::container_spec);
    let new = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    let (Some(service), Some(new)) = (spec.annotations.as_mut(), new) else {
        return Ok(None);
    };
    if let Some(old) = old {
        let known = old.mounts.iter().filter(|it| is_from_image(it));
        add_missing(&mut new.mounts, known.cloned());
        // A new mount would replace tasks that the update leaves running.
        if old.image == new.image && old.mounts == new.mounts {
            return Ok(None);
        }
    }
    if new
        .image_resolution
        .as_ref()
        .is_some_and(|it| it.has_failed)
    {
        return Ok(None);
    }
    let paths = match declared_paths(lookup, new).await {
        Ok(paths) => paths,
        Err(error) => return unreadable(&service.name, new, old, &error).map(Some),
    };
    set_mounts(&mut new.mounts, service, &paths);
    if !new.mounts.iter().any(is_from_image) {
        return Ok(None);
    }
    // The default for local data in Compose files. With other volumes, the client has decided on it.
    let is_other_volume =
        |it: &Mount| matches!(it.r#type(), Type::Volume | Type::Cluster) && !is_from_image(it);
    let is_single = matches!(&spec.mode, Some(Mode::Replicated(it)) if it.replicas <= 1)
        && !service.labels.contains_key(AUTOSCALE_MAX_LABEL);
    if current.is_none() && is_single && !new.mounts.iter().any(is_other_volume) {
        let wait = service.labels.entry(LOST_AFTER_LABEL.to_owned());
        wait.or_insert_with(|| NEVER.to_owned());
    }
    Ok(None)
}

/// An image is read only once. So if its registry has just resolved it, and then fails, the deployment has to be repeated.
/// Otherwise the nodes may have an image that no manager can ever read, and this returns a warning.
fn unreadable(
    service: &str,
    new: &ContainerSpec,
    old: Option<&ContainerSpec>,
    error: &ImageError,
) -> Result<String> {
    let is_new = old.is_none_or(|it| it.image != new.image);
    let is_temporary = matches!(error.kind(), ErrorKind::Internal | ErrorKind::Unavailable)
        && !matches!(error, ImageError::Registry(_));
    if is_new && is_temporary && new.resolved().is_some_and(|it| it.is_from_registry) {
        return Err(ApiError::internal(format!(
            "read the volumes that the image of {service} declares: {error}. Deploy it again when its registry answers"
        )));
    }
    Ok(format!(
        "the image of {service} cannot be read, so a new VOLUME in it does not survive updates unless `volumes` lists it: {error}"
    ))
}

/// Docker's `stack deploy` sends neither the label nor the mounts, and a database would then start empty.
fn keep_without_label(spec: &mut ServiceSpec, current: Option<&ServiceSpec>) {
    if label(spec).is_none()
        && let Some(old) = current.and_then(ServiceSpec::container_spec)
        && let Some(new) = spec.task.as_mut().and_then(|it| it.container_spec_mut())
    {
        let known = old.mounts.iter().filter(|it| is_from_image(it));
        add_missing(&mut new.mounts, known.cloned());
    }
}

fn label(spec: &ServiceSpec) -> Option<&String> {
    spec.annotations.as_ref()?.labels.get(COMPOSE_LABEL)
}

fn is_enabled(spec: &ServiceSpec) -> bool {
    label(spec).is_some_and(|it| go_bool::parse(it) == Some(true))
        && !matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
}

fn is_from_image(mount: &Mount) -> bool {
    let options = mount.volume_options.as_ref();
    options.is_some_and(|it| it.labels.contains_key(IMAGE_VOLUME_LABEL))
}

async fn declared_paths(
    lookup: &Lookup<'_>,
    container: &ContainerSpec,
) -> Result<BTreeSet<PathBuf>, ImageError> {
    let auth = credentials(lookup.api, container);
    let request = lookup.api.images().service_config(&container.image, &auth);
    let image = lookup
        .wait_for_registry(tokio::time::timeout(LOOKUP_TIMEOUT, request))
        .await
        .map_err(|_| ImageError::Unreachable("the registry did not answer in time".to_owned()))??;
    let config = image.config.unwrap_or_default();
    let volumes = config.get("Volumes").and_then(|it| it.as_object());
    let paths = volumes.into_iter().flat_map(|it| it.keys());
    Ok(paths
        .map(|it| PathBuf::from_iter(Path::new("/").join(it).components()))
        .collect())
}

fn set_mounts(mounts: &mut Vec<Mount>, service: &Annotations, paths: &BTreeSet<PathBuf>) {
    mounts.retain(|it| !is_from_image(it) || paths.contains(Path::new(&it.target)));
    add_missing(
        mounts,
        paths
            .iter()
            .map(|it| volume(service, &it.to_string_lossy())),
    );
}

/// As in the engine, only a mount at the same path replaces a `VOLUME`. One at a parent does not.
fn add_missing(mounts: &mut Vec<Mount>, volumes: impl Iterator<Item = Mount>) {
    for volume in volumes {
        let target = Path::new(&volume.target);
        if mounts.iter().all(|it| Path::new(&it.target) != target) {
            mounts.push(volume);
        }
    }
}

/// The client gives an anonymous volume the same name, so the data stays if the file lists the path later.
fn volume(service: &Annotations, target: &str) -> Mount {
    let digest = skep_image::digest_of(target.as_bytes());
    let hash = digest.trim_start_matches("sha256:");
    let mut labels = service.labels.clone();
    labels.retain(|name, _| name == STACK);
    labels.insert(IMAGE_VOLUME_LABEL.to_owned(), "true".to_owned());
    Mount {
        r#type: Type::Volume.into(),
        source: format!("{}_{hash:.12}-{{{{.Task.Slot}}}}", service.name),
        target: target.to_owned(),
        volume_options: Some(VolumeOptions {
            labels,
            ..VolumeOptions::default()
        }),
        ..Mount::default()
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::ImageResolution;

    use super::*;

    #[test]
    fn a_new_image_is_refused_if_its_registry_fails_after_resolving_it() {
        let image = |is_from_registry| ContainerSpec {
            image: format!("db:1@sha256:{}", "0".repeat(64)),
            image_resolution: Some(ImageResolution {
                name: "db:1".to_owned(),
                is_from_registry,
                ..ImageResolution::default()
            }),
            ..ContainerSpec::default()
        };
        let (resolved, down) = (image(true), ImageError::Unreachable(String::new()));
        assert!(unreadable("db", &resolved, None, &down).is_err());
        assert!(unreadable("db", &resolved, Some(&resolved), &down).is_ok());
        assert!(unreadable("db", &image(false), None, &down).is_ok());
        let denied = ImageError::LoginRefused(String::new());
        assert!(unreadable("db", &resolved, None, &denied).is_ok());
    }

    #[test]
    fn only_a_mount_at_the_same_path_replaces_a_volume_of_the_image() {
        let service = Annotations::default();
        let listed = Mount {
            target: "/a/".to_owned(),
            ..Mount::default()
        };
        let mut mounts = vec![listed.clone(), volume(&service, "/former")];
        let paths = BTreeSet::from(["/a", "/a/b"].map(PathBuf::from));
        set_mounts(&mut mounts, &service, &paths);
        assert_eq!(mounts, [listed, volume(&service, "/a/b")]);
    }
}
