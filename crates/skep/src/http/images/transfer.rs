//! Image transfers: pull, push, import, load, save. Progress streams as it happens.

use std::io::Read;

use serde_json::Map;
use skep_api::Operation;
use skep_image::{GcState, ImageError, Images, ImportOptions, Progress, PullOptions};
use skep_objects::ErrorKind;
use skep_objects::reference::Reference;
use tokio_util::io::SyncIoBridge;
use tokio_util::sync::CancellationToken;

use super::{platform, platforms, reference};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};
use crate::settings::ApiVersion;

/// `POST /images/create`: a pull, or an import of the body.
pub async fn create(call: Call) -> Result<Response> {
    if call.query.given("fromSrc").is_some() {
        return import(call).await;
    }
    // `pull -a` of some clients ends a name with a colon.
    let name = call.query.get("fromImage").trim_end_matches(':');
    let tag = call.query.get("tag");
    let named = Reference::parse(name)?;
    if named.familiar_name() == "scratch" {
        let why = "'scratch' is a reserved name";
        return Err(ApiError::new(ErrorKind::NotAllowed, why));
    }
    let is_whole = tag.is_empty() && named.tag().is_none() && named.digest().is_none();
    let reference = reference(name, tag)?;
    let options = PullOptions {
        platform: platform(&call, ApiVersion(1, 32))?,
        auth: call.api.pull_auth(call.registry_auth(), name),
        gc_state: call.query.flag("forTasks").then_some(GcState::Deployed),
    };
    let images = call.api.images().clone();
    let work = |images: Images, progress: Progress| async move {
        match is_whole {
            true => images.pull_all(&named, &options, &progress).await,
            false => images.pull(&reference, &options, &progress).await.map(drop),
        }
    };
    spawn_tagging(images, work).respond().await
}

/// Starts an operation that sets tags. It ends only when the swarm's managers know them.
fn spawn_tagging<F>(
    images: Images,
    work: impl FnOnce(Images, Progress) -> F,
) -> Operation<ImageError>
where
    F: Future<Output = std::result::Result<(), ImageError>> + Send + 'static,
{
    Operation::spawn(|progress| {
        let work = work(images.clone(), progress);
        async move {
            work.await?;
            images.tell_others().await;
            Ok(())
        }
    })
}

/// `POST /images/{name}/push`. Without a tag every tag of the repository goes.
pub async fn push(call: &Call, name: &str) -> Result<Response> {
    let images = call.api.images().clone();
    let auth = call.registry_auth();
    let tag = call.query.get("tag");
    let parsed = Reference::parse(name)?;
    if let Some(wanted) = platform(call, ApiVersion(1, 46))? {
        let local = reference(name, tag)?.familiar();
        images.resolve_for(&local, Some(&wanted))?;
    }
    let references = if tag.is_empty() && parsed.tag().is_none() {
        let all = images.list();
        let tags = all.iter().flat_map(|image| &image.tags);
        let ours = tags.filter(|tag| tag.canonical_name() == parsed.canonical_name());
        let ours: Vec<Reference> = ours.cloned().collect();
        if ours.is_empty() {
            vec![parsed.or_latest()]
        } else {
            ours
        }
    } else {
        vec![reference(name, tag)?]
    };
    let work = |progress| async move {
        for reference in references {
            images.push(&reference, &auth, &progress).await?;
        }
        Ok::<_, ImageError>(())
    };
    Operation::spawn(work).respond().await
}

/// `POST /images/load`.
pub async fn load(call: Call) -> Result<Response> {
    let images = call.api.images().clone();
    let platforms = platforms(&call)?;
    let quiet = call.query.flag_or("quiet", true);
    let reader = SyncIoBridge::new(call.into_reader());
    let work = |images: Images, progress: Progress| async move {
        let load = move || {
            let layers = match quiet {
                true => Progress::none(),
                false => progress.clone(),
            };
            let loaded = images.load(reader, &platforms, &layers, &progress);
            loaded.map(drop)
        };
        skep_async::spawn_blocking(load)
            .await
            .unwrap_or(Err(ImageError::Interrupted))
    };
    Ok(spawn_tagging(images, work).respond_in_lines().await)
}

/// An import: the body, or what a web server has, is a root file system.
async fn import(call: Call) -> Result<Response> {
    let query = &call.query;
    let source = query.get("fromSrc").to_owned();
    let tag = match query.given("repo") {
        Some(repo) => Some(reference(repo, query.get("tag"))?),
        None => None,
    };
    let changes: Vec<String> = query.all("changes").map(str::to_owned).collect();
    let mut config = Map::new();
    skep_engine::apply_changes(&mut config, &changes)?;
    let message = query.given("message").map(str::to_owned);
    let options = ImportOptions {
        config,
        message: message.unwrap_or_else(|| format!("Imported from {source}")),
        platform: platform(&call, ApiVersion(1, 32))?,
        ..ImportOptions::default()
    };
    options.check()?;
    let images = call.api.images().clone();
    let body = call.into_reader();
    let work = |images: Images, progress: Progress| async move {
        // Dropped with the client: the thread below reads no further then.
        let over = CancellationToken::new();
        let _over = over.clone().drop_guard();
        let reader: Box<dyn Read + Send> = match source.as_str() {
            "-" => Box::new(SyncIoBridge::new(body)),
            url => Box::new(images.open_url(url).await?.read(&progress, over)),
        };
        let import = move || {
            let image = images.import(reader, tag.as_ref(), &options)?;
            progress.status(image.id());
            Ok(())
        };
        skep_async::spawn_blocking(import)
            .await
            .unwrap_or(Err(ImageError::Interrupted))
    };
    spawn_tagging(images, work).respond().await
}

/// `GET /images/get`: images as one archive.
pub async fn save(call: &Call, names: Vec<String>) -> Result<Response> {
    let images = call.api.images().clone();
    images.check_saved(&names, &platforms(call)?)?;
    let reader = images.save_stream(names)?;
    Ok(call::reader("application/x-tar", reader))
}
