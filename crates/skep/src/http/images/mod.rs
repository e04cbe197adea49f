//! `/images/*`.

mod inspect;
mod search;
mod selection;
mod summary;
mod transfer;

use std::collections::BTreeSet;
use std::time::Instant;

use http::StatusCode;
use parking_lot::Mutex;
use skep_engine::{Filters, ListOptions};
use skep_image::{Image, ImageError, Images};
use skep_objects::api::image::{DeleteItem, ImagePrune};
use skep_objects::api::system::OciPlatform;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;
use skep_objects::service_image::BUILT_IMAGE;

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};
use crate::http::version::Fields;
use crate::settings::ApiVersion;

pub use summary::usage;

/// Picks the handler. Names of images contain slashes, so the verb is the last word.
pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    match (call.method().as_str(), path) {
        ("GET", ["images", "json"]) => list(call).await,
        ("POST", ["images", "create"]) => transfer::create(call).await,
        ("POST", ["images", "load"]) => transfer::load(call).await,
        ("POST", ["images", "prune"]) => prune(call).await,
        ("GET", ["images", "search"]) => search::search(&call).await,
        ("GET", ["images", "get"]) => {
            let names = call.query.all("names").flat_map(|names| names.split(','));
            let names = names.map(str::to_owned).collect();
            transfer::save(&call, names).await
        }
        ("GET", ["images", name @ .., "get"]) => transfer::save(&call, vec![name.join("/")]).await,
        ("GET", ["images", name @ .., "json"]) => inspect(&call, &name.join("/")).await,
        ("GET", ["images", name @ .., "history"]) => {
            let begun = Instant::now();
            let platform = platform(&call, ApiVersion(1, 48))?;
            let images = call.api.images();
            let image = images.named_for(&name.join("/"), platform.as_ref())?;
            let history = call::ok(&inspect::history(images, &image));
            call.api.images().times().history.since(begun);
            history
        }
        ("GET", ["images", name @ .., "attestations"]) => {
            attestations(&call, &name.join("/")).await
        }
        ("POST", ["images", name @ .., "push"]) => transfer::push(&call, &name.join("/")).await,
        ("POST", ["images", name @ .., "tag"]) => tag(&call, &name.join("/")).await,
        ("DELETE", ["images", name @ ..]) => remove(&call, &name.join("/")).await,
        _ => Err(ApiError::no_route()),
    }
}

/// The platform that a request is about, in API versions that know of it.
fn platform(call: &Call, since: ApiVersion) -> Result<Option<Platform>> {
    let mut given = call.query.all("platform").filter(|text| !text.is_empty());
    match (given.next(), given.next()) {
        _ if call.version < since => Ok(None),
        (None, _) => Ok(None),
        (Some(text), None) => parsed(text).map(Some),
        (Some(_), Some(_)) => Err(ApiError::invalid(
            "multiple platform parameters not supported",
        )),
    }
}

/// The platforms to save or load. None means all.
fn platforms(call: &Call) -> Result<Vec<Platform>> {
    if call.version < ApiVersion(1, 52) {
        return Ok(Vec::from_iter(platform(call, ApiVersion(1, 48))?));
    }
    let given = call.query.all("platform").filter(|text| !text.is_empty());
    given.map(parsed).collect()
}

/// `linux/arm64`, or as newer requests have it an OCI platform as JSON.
fn parsed(text: &str) -> Result<Platform> {
    if !text.starts_with('{') {
        return Ok(Platform::parse(text)?);
    }
    let parsed: OciPlatform = serde_json::from_str(text)
        .map_err(|error| ApiError::invalid(format!("failed to parse platform: {error}")))?;
    if parsed.os.is_empty() || parsed.architecture.is_empty() {
        let why = "both OS and Architecture must be provided";
        return Err(ApiError::invalid(why));
    }
    Ok(Platform::new(
        &parsed.os,
        &parsed.architecture,
        &parsed.variant,
    ))
}

async fn inspect(call: &Call, name: &str) -> Result<Response> {
    let platform = platform(call, ApiVersion(1, 49))?;
    let manifests = call.query.flag("manifests") && call.version >= ApiVersion(1, 48);
    if manifests && platform.is_some() {
        return Err(ApiError::invalid(
            "conflicting options: manifests and platform options cannot both be set",
        ));
    }
    let images = call.api.images();
    let image = images.named_for(name, platform.as_ref())?;
    let manifests = manifests && !is_known_to_compose_by_id(call, &image).await?;
    let fields = Fields::of(call);
    call::ok(&inspect::inspect(fields, images, &image, manifests))
}

/// Compose identifies an image by its manifest if it gets one, and else by its id, as with Docker's classic store. It would
/// re-create the containers from such a store.
async fn is_known_to_compose_by_id(call: &Call, image: &Image) -> Result<bool> {
    if image.record.manifest == image.id() {
        return Ok(false);
    }
    let label = format!("com.docker.compose.image={}", image.id());
    let options = ListOptions {
        all: true,
        filters: Filters::default().with("label", &label),
        ..ListOptions::default()
    };
    Ok(!call.api.engine.list(&options).await?.is_empty())
}

async fn attestations(call: &Call, name: &str) -> Result<Response> {
    let images = call.api.images().clone();
    let image = images.named_for(name, platform(call, ApiVersion::OLDEST)?.as_ref())?;
    let types: Vec<&str> = call.query.all("type").collect();
    let mut rows = Vec::new();
    for (descriptor, statement) in
        blocking(move || images.attestation_layers(&image.record)).await??
    {
        let kind = statement["predicateType"].as_str().unwrap_or_default();
        if types.is_empty() || types.contains(&kind) {
            let mut row = serde_json::json!({"Descriptor": descriptor, "PredicateType": kind});
            if call.query.flag("statement") {
                row["Statement"] = statement;
            }
            rows.push(row);
        }
    }
    call::ok(&rows)
}

/// A name with the tag or digest that came beside it.
fn reference(name: &str, tag: &str) -> Result<Reference> {
    let reference = Reference::parse(name)?;
    if tag.is_empty() {
        return Ok(reference.or_latest());
    }
    Ok(match tag.contains(':') {
        true => reference.with_digest(tag)?,
        false => reference.with_tag(tag)?,
    })
}

async fn list(call: Call) -> Result<Response> {
    let wants = |name: &str| call.query.flag(name);
    if call.version >= ApiVersion(1, 54) && wants("identity") && !wants("manifests") {
        return Err(ApiError::invalid(
            "conflicting options: identity requires manifests=1",
        ));
    }
    let filters = call.query.filters()?;
    let known = [
        "dangling",
        "label",
        "label!",
        "before",
        "since",
        "reference",
        "until",
    ];
    filters.validate(&known)?;
    let (images, all) = (call.api.images().clone(), wants("all"));
    let chosen = blocking(move || selection::list(&images, &filters, all)).await??;
    call::ok(&summary::summaries(&call, &chosen))
}

/// Runs what reads or writes disks off the async threads.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    let done = skep_async::spawn_blocking(work).await;
    done.map_err(|err| ApiError::internal(format!("background task failed: {err}")))
}

async fn tag(call: &Call, name: &str) -> Result<Response> {
    let target = reference(call.query.get("repo"), call.query.get("tag"))?;
    let (images, name) = (call.api.images().clone(), name.to_owned());
    // A tag makes an image the user's, which is never collected, unless a deployment names its own build.
    if call.header(BUILT_IMAGE.0) == BUILT_IMAGE.1 {
        blocking(move || images.tag_built(&name, &target)).await??;
    } else {
        blocking(move || images.tag(&name, &target)).await??;
    }
    call.api.images().tell_others().await;
    Ok(call::empty(StatusCode::CREATED))
}

fn delete_item(removed: skep_image::RemovalStep) -> DeleteItem {
    use skep_image::RemovalStep;
    match removed {
        RemovalStep::Untagged(untagged) => DeleteItem {
            untagged,
            ..DeleteItem::default()
        },
        RemovalStep::Deleted(deleted) => DeleteItem {
            deleted,
            ..DeleteItem::default()
        },
    }
}

async fn remove(call: &Call, name: &str) -> Result<Response> {
    if name.trim().is_empty() {
        return Err(ApiError::invalid("image name cannot be blank"));
    }
    let image = name.to_owned();
    let (images, name) = (call.api.images().clone(), name.to_owned());
    let force = call.query.flag("force");
    let platforms = call.query.all("platforms");
    let platforms = platforms.filter(|_| call.version >= ApiVersion(1, 50));
    for wanted in platforms.map(parsed) {
        images.resolve_for(&name, Some(&wanted?))?;
    }
    let is_alone = call.query.flag("noprune");
    let remove = move || match is_alone {
        true => images.remove_alone(&name, force),
        false => images.remove(&name, force),
    };
    if !force {
        call.api.images().check_last_copy(&image).await?;
    }
    let removed = blocking(remove).await??;
    call.api.images().tell_others().await;
    call::ok(&removed.into_iter().map(delete_item).collect::<Vec<_>>())
}

/// Ids of the images that a prune removes.
fn unused(images: &Images, all: bool, keep: &selection::PruneExceptions) -> BTreeSet<String> {
    let used = images.count_users();
    let found = images.list().into_iter().filter(|image| {
        (all || image.tags.is_empty()) && !used.contains_key(image.id()) && !keep.keeps(image)
    });
    found.map(|image| image.id().to_owned()).collect()
}

async fn prune(call: Call) -> Result<Response> {
    let filters = call.query.filters()?;
    filters.validate(&["dangling", "label", "label!", "until"])?;
    let all = !filters.flag("dangling")?.unwrap_or(true);
    let keep = selection::PruneExceptions::new(&filters)?;
    let images = call.api.images().clone();
    let going = match images.is_in_swarm() {
        true => unused(&images, all, &keep),
        false => BTreeSet::new(),
    };
    let needed = images.last_copies(&going).await;
    let prune = move || {
        let stays = Mutex::new(Vec::new());
        let keeps = |image: &Image| match needed.get(image.id()) {
            _ if keep.keeps(image) => true,
            Some(why) if images.containers_of(image.id()).is_empty() => {
                let names = image.repo_tags();
                let name = names.first().map_or(image.id(), String::as_str);
                stays.lock().push(format!("{name} stays: {why}"));
                true
            }
            Some(_) => true,
            None => false,
        };
        let pruned = images.prune(all, keeps)?;
        Ok::<_, ImageError>((pruned, stays.into_inner()))
    };
    let ((removed, space_reclaimed), warnings) = blocking(prune).await??;
    call.api.images().tell_others().await;
    let deleted: Vec<_> = removed.into_iter().map(delete_item).collect();
    let images_deleted = Some(deleted).filter(|deleted| !deleted.is_empty());
    let events = call.api.engine.events();
    let attributes = [("reclaimed".to_owned(), space_reclaimed.to_string())].into();
    events.publish("image", "prune", "", attributes);
    call::ok(&ImagePrune {
        images_deleted,
        warnings,
        space_reclaimed,
    })
}
