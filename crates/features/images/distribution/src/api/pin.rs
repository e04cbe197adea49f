//! Decides which image the tasks of a new service version run.
//!
//! The stored `image` has the digest, so that all nodes run the same. `image_resolution` has the name that the client sent
//! and reads back. The name is resolved again if the client asks for it, and else as far as [`AllowedImage`] permits.

use std::time::Duration;

use skep_api::{ApiVersion, Call};
use skep_image::{GcState, ImageError, Progress, PullOptions, RegistryAuth};
use skep_objects::reference::{Reference, is_digest, is_hex_id};
use skep_objects::service_image::{KEEP_IMAGE, NEVER_RESOLVE, STACK_IMAGE_LABEL};
use skep_objects::swarmkit::{ContainerSpec, ImageResolution, Service, ServiceSpec};

use super::implicit::{AllowedImage, held_back};
use super::last_lookup;
use super::resolve::{self, Resolved};

/// Earlier clients leave the lookup to the daemon, and read the digest back.
const LOOKS_UP_ITSELF: ApiVersion = ApiVersion(1, 30);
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
pub async fn pin(call: &Call, spec: &mut ServiceSpec, current: Option<&Service>) -> Vec<String> {
    let old = current.and_then(|it| it.spec.as_ref());
    let may_resolve = call.header(NEVER_RESOLVE.0) != NEVER_RESOLVE.1;
    let allowed = old.map_or(AllowedImage::Any, |it| {
        AllowedImage::in_update(it, spec, may_resolve)
    });
    set_image(call, spec, current, allowed, true).await
}

/// The same for the dry run of a deployment, which copies no image.
pub async fn preview(call: &Call, spec: &mut ServiceSpec, current: &Service) -> Vec<String> {
    set_image(call, spec, Some(current), AllowedImage::Any, false).await
}

async fn set_image(
    call: &Call,
    spec: &mut ServiceSpec,
    current: Option<&Service>,
    allowed: AllowedImage,
    copies: bool,
) -> Vec<String> {
    let old_task = current.and_then(|it| it.spec.as_ref()?.task.as_ref());
    let old = old_task.and_then(|it| it.container_spec());
    let in_stack_file = spec
        .annotations
        .as_ref()
        .and_then(|it| it.labels.get(STACK_IMAGE_LABEL));
    let Some(task) = &mut spec.task else {
        return Vec::new();
    };
    let Some(new) = task.container_spec_mut() else {
        return Vec::new();
    };
    let Some(wanted) = wanted(call, new, old, allowed, in_stack_file) else {
        return Vec::new();
    };
    let auth = credentials(call, new);
    if !call.api.swarm.hands_images_on() {
        return as_dockerd(call, new, &wanted, &auth).await;
    }
    let old = old.filter(|it| has_digest_for(it, &wanted.name));
    if wanted.has_failed && old.is_none() && !resolve::is_in_swarm(&call.api, &wanted.name).await {
        // The client has given up on the registry, and no older image can run by mistake.
        return Vec::new();
    }
    let found = look_up(call, &wanted, &auth).await;
    let found = match found.map_or_else(|it| unresolved(call, &wanted.name, old, &it), Some) {
        Some(found) => found,
        None if call.version < LOOKS_UP_ITSELF => return vec![warning(&new.image)],
        None => return Vec::new(),
    };
    if let (Some(service), Some(old)) = (current, old)
        && wanted.allowed != AllowedImage::Any
        && old.image_digest() != Some(&found.digest)
    {
        if wanted.allowed == AllowedImage::NewestBuild && found.is_from_registry {
            keep(new, old);
            return Vec::new();
        }
        if let Some(why) = held_back(call, &service.id, &found.digest).await {
            keep(new, old);
            return vec![format!("the service keeps {}, because {why}", old.image)];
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
        warnings.extend(copy_here(call, &wanted.name, &found.digest).await);
    }
    store(call, new, wanted, &found, same);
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
    warnings
}

async fn look_up(
    call: &Call,
    wanted: &Wanted,
    auth: &RegistryAuth,
) -> Result<Resolved, ImageError> {
    if resolve::is_for_build(call) {
        return resolve::built(&call.api, &wanted.name, wanted.looked_up.as_deref()).await;
    }
    let is_required = call.version < LOOKS_UP_ITSELF;
    let found = resolve::resolve(&call.api, &wanted.name, auth, is_required).await;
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
    call: &Call,
    new: &mut ContainerSpec,
    old: Option<&ContainerSpec>,
    allowed: AllowedImage,
    in_stack_file: Option<&String>,
) -> Option<Wanted> {
    if let Some(old) = old.filter(|_| call.header(KEEP_IMAGE.0) == KEEP_IMAGE.1) {
        keep(new, old);
        return None;
    }
    if is_hex_id(&new.image) || is_digest(&new.image) {
        return None;
    }
    let sent = Reference::parse(&new.image).ok()?.or_latest();
    let has_digest = sent.digest().is_some();
    let is_from_file = has_digest && in_stack_file == Some(&new.image);
    let by_name = last_lookup::was_by_name(call, &sent).or(is_from_file.then_some(false));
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
            new.image_resolution = call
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

pub fn credentials(call: &Call, container: &ContainerSpec) -> RegistryAuth {
    let stored = container.pull_options.as_ref();
    let stored = stored.and_then(|it| RegistryAuth::decode(&it.registry_auth).ok());
    stored
        .filter(|auth| !auth.is_empty())
        .unwrap_or_else(|| call.api.pull_auth(call.registry_auth(), &container.image))
}

/// What the service runs under this name, or else what another one does.
fn unresolved(
    call: &Call,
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
            resolve::newest_deployed(&call.api, name)?,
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
    call: &Call,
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
    let pinned = || format!("{}@{}", wanted.name.familiar(), found.digest);
    new.image = same.map_or_else(pinned, |it| it.image.clone());
    new.image_resolution = Some(ImageResolution {
        name: wanted.written,
        // dockerd finds no digest for a local build, so its clients read back the name.
        shows_digest: found.is_from_registry
            && (wanted.has_digest || call.version < LOOKS_UP_ITSELF),
        is_from_registry: found.is_from_registry,
        // A node whose clock is ahead must not block later builds.
        unix_nanos: since.max(found.tag_nanos.min(resolve::now_nanos())),
        has_failed: false,
    });
}

/// Returns a warning if it fails.
async fn copy_here(call: &Call, name: &Reference, digest: &str) -> Option<String> {
    let pull = async {
        let (images, pinned) = (
            call.api.images(),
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
    call: &Call,
    new: &mut ContainerSpec,
    wanted: &Wanted,
    auth: &RegistryAuth,
) -> Vec<String> {
    if resolve::is_for_build(call) {
        let name = &wanted.written;
        return vec![format!(
            "the swarm has dockerd nodes, so tasks may not run this build of {name}: push it, and deploy again"
        )];
    }
    if call.version < LOOKS_UP_ITSELF && !wanted.has_digest {
        match call
            .api
            .images()
            .digest_in_registry(&wanted.name, auth, true)
            .await
        {
            Ok(digest) => new.image = format!("{}@{digest}", wanted.name.familiar()),
            Err(_) => return vec![warning(&new.image)],
        }
    }
    Vec::new()
}

/// Docker's words, which its command line prints as they are.
fn warning(image: &str) -> String {
    format!(
        "image {image} could not be accessed on a registry to record\nits digest. Each node will \
         access {image} independently,\npossibly leading to different nodes running different\n\
         versions of the image.\n"
    )
}
