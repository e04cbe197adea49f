//! Decides which image the tasks of a new service version run.
//!
//! The stored `image` has the digest, so that all nodes run the same. `image_resolution` has the name that the client sent
//! and reads back. The name is resolved again if the client asks for it, and else as far as [`AllowedImage`] permits.

use std::time::Duration;

use skep_api::{ApiError, Call, Daemon};
use skep_image::{GcState, ImageError, Progress, PullOptions, RegistryAuth};
use skep_manager::support::labels_of_swarm;
use skep_objects::reference::{Reference, is_digest, is_hex_id};
use skep_objects::service_image::{SAME_IMAGE, STACK_IMAGE_LABEL, unpinned_warning};
use skep_objects::swarmkit::{ContainerSpec, ImageResolution, Service, ServiceSpec};
use skep_objects::{KEEP_DIGESTS_LABEL, go_bool};

use super::implicit::{AllowedImage, held_back};
use super::inherited;
use super::lookup::Lookup;
use super::resolve::{self, Resolved};

/// How long a deployment waits for the second copy of another node's build. The tasks get it in any case.
const COPY_TIMEOUT: Duration = Duration::from_secs(30);

/// A name to resolve.
struct Wanted {
    /// As the client wrote it.
    written: String,
    name: Reference,
    /// What the client's own lookup gave.
    looked_up: Option<String>,
    /// The client has looked it up, without a result.
    has_failed: bool,
    has_digest: bool,
    allowed: AllowedImage,
}

/// Sets the image of a spec that is about to be stored. Returns the warnings for the client.
/// It fails if the client asks for the newest image of a name, and would get another one.
pub async fn pin(
    lookup: &Lookup<'_>,
    spec: &mut ServiceSpec,
    current: Option<&Service>,
) -> skep_api::Result<Vec<String>> {
    let old = current.and_then(|it| it.spec.as_ref());
    let sent_digest = spec.container_spec().and_then(ContainerSpec::image_digest);
    let uses_sent_digest = sent_digest.is_some() && keeps_digests(lookup.api);
    let may_resolve = !lookup.request.never_resolves && !uses_sent_digest;
    let allowed = old.map_or(AllowedImage::Any, |it| {
        AllowedImage::in_update(it, spec, may_resolve)
    });
    let warnings = set_image(lookup, spec, current, allowed, true).await?;
    Ok(inherited::keep_if_unchanged(lookup, spec, old, warnings).await)
}

/// Whether the client only restarts a service that runs a registry's image.
pub fn keeps_hidden_digest(call: &Call, current: Option<&ServiceSpec>) -> bool {
    let resolved = current.and_then(|spec| spec.container_spec()?.resolved());
    call.header(SAME_IMAGE.0) == SAME_IMAGE.1
        && resolved.is_some_and(|resolved| resolved.is_from_registry)
        && keeps_digests(&call.api)
}

/// True, as in Docker, unless the swarm's setting turns it off.
fn keeps_digests(api: &Daemon) -> bool {
    let Ok(view) = api.swarm.view() else {
        return true;
    };
    view.the_cluster()
        .and_then(|cluster| labels_of_swarm(cluster)?.get(KEEP_DIGESTS_LABEL))
        .is_none_or(|value| go_bool::parse(value) != Some(false))
}

/// Like [`pin`], for the dry run of a deployment, which copies no image.
pub async fn preview(
    lookup: &Lookup<'_>,
    spec: &mut ServiceSpec,
    current: &Service,
) -> skep_api::Result<Vec<String>> {
    let warnings = set_image(lookup, spec, Some(current), AllowedImage::Any, false).await?;
    Ok(inherited::keep_if_unchanged(lookup, spec, current.spec.as_ref(), warnings).await)
}

async fn set_image(
    lookup: &Lookup<'_>,
    spec: &mut ServiceSpec,
    current: Option<&Service>,
    allowed: AllowedImage,
    copies: bool,
) -> skep_api::Result<Vec<String>> {
    let old_task = current.and_then(|it| it.spec.as_ref()?.task.as_ref());
    let old = old_task.and_then(|it| it.container_spec());
    let in_stack_file = spec
        .annotations
        .as_ref()
        .and_then(|it| it.labels.get(STACK_IMAGE_LABEL));
    let Some(task) = &mut spec.task else {
        return Ok(Vec::new());
    };
    let Some(new) = task.container_spec_mut() else {
        return Ok(Vec::new());
    };
    let Some(wanted) = wanted(lookup, new, old, allowed, in_stack_file) else {
        return Ok(Vec::new());
    };
    let auth = credentials(lookup.api, new);
    if !lookup.api.swarm.hands_images_on() {
        return Ok(as_dockerd(lookup, new, &wanted, &auth).await);
    }
    let old = old.filter(|it| has_digest_for(it, &wanted.name));
    if wanted.has_failed && old.is_none() && !resolve::is_in_swarm(lookup.api, &wanted.name).await {
        // The client has given up on the registry, and no older image can run by mistake.
        return Ok(Vec::new());
    }
    let found = look_up(lookup, &wanted, &auth).await;
    let found = match found.map_or_else(|it| unresolved(lookup, &wanted.name, old, &it), Some) {
        Some(found) => found,
        None if lookup.request.is_old_client => return Ok(vec![unpinned_warning(&new.image)]),
        None => return Ok(Vec::new()),
    };
    if found.is_substitute && wanted.allowed == AllowedImage::Any {
        return Err(ApiError::invalid(found.warning.unwrap_or_default()));
    }
    if let (Some(service), Some(old)) = (current, old)
        && wanted.allowed != AllowedImage::Any
        && old.image_digest() != Some(&found.digest)
    {
        if wanted.allowed == AllowedImage::NewestBuild && found.is_from_registry {
            keep(new, old);
            return Ok(Vec::new());
        }
        if let Some(why) = held_back(lookup.api, &service.id, &found, wanted.allowed).await {
            keep(new, old);
            return Ok(vec![format!(
                "the service keeps {}, because {why}",
                old.image
            )]);
        }
    }
    let mut warnings = Vec::from_iter(found.warning.clone());
    if wanted
        .looked_up
        .as_ref()
        .is_some_and(|it| *it != found.digest)
    {
        warnings.push(format!(
            "image {} now resolves to {}",
            wanted.written, found.digest
        ));
    }
    let same = old.filter(|it| it.image_digest() == Some(&found.digest));
    if copies && found.is_built_elsewhere && same.is_none() {
        warnings.extend(copy_here(lookup, &wanted.name, &found.digest).await);
    }
    store(lookup, new, wanted, &found, same);
    // Clients take the platforms from their lookup, so they are missing if it has failed.
    let platforms = same
        .and(old_task)
        .and_then(|it| Some(&it.placement.as_ref()?.platforms));
    if let Some(platforms) = platforms.filter(|it| found.warning.is_some() && !it.is_empty()) {
        let placement = task.placement.get_or_insert_default();
        if placement.platforms.is_empty() {
            placement.platforms.clone_from(platforms);
        }
    }
    Ok(warnings)
}

async fn look_up(
    lookup: &Lookup<'_>,
    wanted: &Wanted,
    auth: &RegistryAuth,
) -> Result<Resolved, ImageError> {
    if lookup.request.is_for_build {
        return resolve::built(lookup.api, &wanted.name, wanted.looked_up.as_deref()).await;
    }
    let is_required = lookup.request.is_old_client;
    let found = resolve::resolve(lookup, &wanted.name, auth, is_required).await;
    match (found, &wanted.looked_up) {
        (found, None) => found,
        (Ok(found), Some(digest)) if found.digest == *digest || found.is_confirmed => Ok(found),
        // The client's lookup may have had credentials that the service does not get.
        (_, Some(digest)) => Ok(Resolved {
            digest: digest.clone(),
            is_from_registry: true,
            ..Resolved::default()
        }),
    }
}

/// Returns the image that the client has sent.
fn keep(new: &mut ContainerSpec, old: &ContainerSpec) -> String {
    new.image_resolution.clone_from(&old.image_resolution);
    std::mem::replace(&mut new.image, old.image.clone())
}

/// The name to resolve. If there is none, `new` is ready to be stored.
fn wanted(
    lookup: &Lookup<'_>,
    new: &mut ContainerSpec,
    old: Option<&ContainerSpec>,
    allowed: AllowedImage,
    in_stack_file: Option<&String>,
) -> Option<Wanted> {
    if let Some(old) = old.filter(|_| lookup.request.keeps_image) {
        keep(new, old);
        return None;
    }
    if is_hex_id(&new.image) || is_digest(&new.image) {
        return None;
    }
    let sent = Reference::parse(&new.image).ok()?.or_latest();
    let has_digest = sent.digest().is_some();
    let is_from_file = has_digest && in_stack_file == Some(&new.image);
    let by_name = lookup.was_by_name().or(is_from_file.then_some(false));
    // Docker's client adds `:latest` to what it has read.
    let is_read_back = |old: &&ContainerSpec| {
        Reference::parse(old.shown_image()).is_ok_and(|it| it.or_latest() == sent)
    };
    let allowed = match old.filter(is_read_back).filter(|_| by_name.is_none()) {
        Some(old) if allowed == AllowedImage::Current || has_digest && old.resolved().is_none() => {
            let written = keep(new, old);
            if let Some(resolution) = new.image_resolution.as_mut().filter(|_| !has_digest) {
                resolution.name = written;
            }
            return None;
        }
        None if has_digest && by_name != Some(true) => {
            new.image_resolution = lookup
                .api
                .swarm
                .hands_images_on()
                .then(ImageResolution::default);
            return None;
        }
        Some(_) => allowed,
        None => AllowedImage::Any,
    };
    let written = new.image.split('@').next()?.to_owned();
    Some(Wanted {
        name: Reference::parse(&written).ok()?.or_latest(),
        written,
        looked_up: sent
            .digest()
            .filter(|_| by_name.is_some())
            .map(str::to_owned),
        has_failed: by_name.is_some() && !has_digest,
        has_digest,
        allowed,
    })
}

fn has_digest_for(container: &ContainerSpec, name: &Reference) -> bool {
    let written = container
        .image
        .split_once('@')
        .map(|(it, _)| Reference::parse(it));
    written.is_some_and(|it| it.is_ok_and(|it| it.or_latest() == *name))
}

/// The service's own login, and then the swarm's.
pub fn credentials(api: &Daemon, container: &ContainerSpec) -> RegistryAuth {
    let options = container.pull_options.as_ref();
    let own = options.and_then(|options| RegistryAuth::decode(&options.registry_auth).ok());
    api.pull_auth(own.unwrap_or_default(), &container.image)
}

/// What the service runs under this name, or else what another one does.
fn unresolved(
    lookup: &Lookup<'_>,
    name: &Reference,
    old: Option<&ContainerSpec>,
    error: &ImageError,
) -> Option<Resolved> {
    let (verb, kept) = match old {
        Some(old) => (
            "keeps",
            Resolved {
                digest: old.image_digest()?.to_owned(),
                is_from_registry: old.resolved().is_some_and(|it| it.is_from_registry),
                ..Resolved::default()
            },
        ),
        None => (
            "gets another service's",
            resolve::newest_deployed(lookup.api, name)?,
        ),
    };
    let (name, digest) = (name.familiar(), &kept.digest);
    let warning = format!("image {name} cannot be resolved, the service {verb} {digest}: {error}");
    Some(Resolved {
        warning: Some(warning),
        ..kept
    })
}

/// `same` is the current spec, if it has this digest already.
fn store(
    lookup: &Lookup<'_>,
    new: &mut ContainerSpec,
    wanted: Wanted,
    found: &Resolved,
    same: Option<&ContainerSpec>,
) {
    let since = match same.and_then(ContainerSpec::resolved) {
        Some(known) => known.unix_nanos,
        None if found.is_from_registry || found.tag_nanos == 0 => resolve::now_nanos(),
        None => 0,
    };
    let known = same.and_then(ContainerSpec::resolved);
    let known_node = known.map(|it| &it.node_id).filter(|id| !id.is_empty());
    let pinned = || format!("{}@{}", wanted.name.familiar(), found.digest);
    new.image = same.map_or_else(pinned, |it| it.image.clone());
    new.image_resolution = Some(ImageResolution {
        name: wanted.written,
        // dockerd finds no digest for a local build, so its clients read back the name.
        shows_digest: found.is_from_registry && (wanted.has_digest || lookup.request.is_old_client),
        is_from_registry: found.is_from_registry,
        node_id: known_node.unwrap_or(&found.node_id).clone(),
        // A node whose clock is ahead must not block later builds.
        unix_nanos: since.max(found.tag_nanos.min(resolve::now_nanos())),
        ..ImageResolution::default()
    });
}

/// Returns a warning if it fails.
async fn copy_here(lookup: &Lookup<'_>, name: &Reference, digest: &str) -> Option<String> {
    let pull = async {
        let (images, pinned) = (
            lookup.api.images(),
            Reference::parse(&format!("{name}@{digest}"))?,
        );
        if !images.is_made_here_too(&pinned).await {
            let options = PullOptions {
                gc_state: Some(GcState::Requested),
                ..PullOptions::default()
            };
            images.pull(&pinned, &options, &Progress::none()).await?;
        }
        Ok::<_, ImageError>(())
    };
    let why = match tokio::time::timeout(COPY_TIMEOUT, pull).await {
        Ok(copied) => copied.err()?.to_string(),
        Err(_) => format!("it takes more than {} s", COPY_TIMEOUT.as_secs()),
    };
    let name = name.familiar();
    Some(format!(
        "image {name} was not copied to this manager, so one node may have its only copy: {why}"
    ))
}

/// With dockerd nodes, a name without a digest is resolved by each node.
async fn as_dockerd(
    lookup: &Lookup<'_>,
    new: &mut ContainerSpec,
    wanted: &Wanted,
    auth: &RegistryAuth,
) -> Vec<String> {
    if lookup.request.is_for_build {
        let name = &wanted.written;
        return vec![format!(
            "the swarm has dockerd nodes, so tasks may not run this build of {name}: push it, and deploy again"
        )];
    }
    if lookup.request.is_old_client && !wanted.has_digest {
        let request = lookup
            .api
            .images()
            .digest_in_registry(&wanted.name, auth, true);
        match lookup.wait_for_registry(request).await {
            Ok(digest) => new.image = format!("{}@{digest}", wanted.name.familiar()),
            Err(_) => return vec![unpinned_warning(&new.image)],
        }
    }
    Vec::new()
}
