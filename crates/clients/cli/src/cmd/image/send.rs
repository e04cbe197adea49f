//! `image push ENDPOINT NAME`: an image goes from one daemon to another, without a registry. Layers that the other
//! side has are not sent, and an interrupted one is resumed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::TryStreamExt as _;
use http::{Method, header};
use serde::Deserialize;
use skep_client::{Blob, Body, Client, Endpoint, ImageSender, WholeAnswer, data, empty, streamed};
use skep_objects::reference::Reference;

use super::progress::progress;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Extent, Messages};

/// An index would name images for other platforms, which are not here.
const ACCEPT: &str = "application/vnd.oci.image.manifest.v1+json, \
                      application/vnd.docker.distribution.manifest.v2+json";
const SHOWN_EVERY: Duration = Duration::from_millis(200);
const MIB: u64 = 1 << 20;

#[derive(Debug, Deserialize)]
struct Manifest {
    config: Part,
    #[serde(default)]
    layers: Vec<Part>,
}

#[derive(Debug, Deserialize)]
struct Part {
    digest: String,
    size: u64,
}

/// Sends an image to the daemon at `host`.
pub(super) async fn push_to(
    context: &Context,
    host: &str,
    image: &Reference,
    quiet: bool,
) -> Result<(), CliError> {
    let endpoint = Endpoint::parse(host, context.tls.clone())?.checked()?;
    let there = Client::new(Ok(endpoint), None, Vec::new());
    let mut to = ImageSender::open(there.another(), "", image.domain(), image.path()).await?;
    let mut here = context.client.keep_connection().await?;
    let greeting = here.send(Method::GET, "/v2/", &[], empty()).await?;
    let is_known_here = WholeAnswer::read(greeting).await?.status.is_success();
    let mut out = match quiet {
        true => Messages::nowhere(),
        false => Messages::stdout(),
    };
    if is_known_here && to.is_understood().await? {
        return parts(&context.client, &mut to, image, &mut out).await;
    }
    // One of the two is dockerd.
    let image = image.familiar();
    out.print(&format!(
        "Sending all layers of {image}: only skep daemons report which layers they have\n"
    ));
    whole(context, &there, &image, quiet).await
}

/// The way without the distribution API: what `save` and `load` do.
async fn whole(
    context: &Context,
    there: &Client,
    image: &str,
    quiet: bool,
) -> Result<(), CliError> {
    let path = skep_client::url("/images/get", &[("names", image)]);
    let archive = context.client.stream(Method::GET, &path, &[], None).await?;
    let body = streamed(archive.map_err(std::io::Error::other));
    let headers = [("content-type", "application/x-tar")];
    let path = "/images/load?quiet=1";
    let loaded = there.stream(Method::POST, path, &headers, Some(body));
    progress(skep_client::json_lines(loaded.await?), quiet, false).await
}

/// Sends what is missing, and then the manifest.
async fn parts(
    from: &Client,
    to: &mut ImageSender,
    image: &Reference,
    out: &mut Messages,
) -> Result<(), CliError> {
    let (name, domain) = (image.path(), image.domain());
    let tag = image.tag().unwrap_or("latest");
    let path = format!("/v2/{name}/manifests/{tag}?ns={domain}");
    let mut here = from.keep_connection().await?;
    let manifest = here.send(Method::GET, &path, &[("accept", ACCEPT)], empty());
    let manifest = WholeAnswer::read(manifest.await?).await?.checked()?;
    let parts: Manifest = serde_json::from_slice(&manifest.body)
        .map_err(|error| CliError::new(format!("manifest of {image}: {error}")))?;
    for layer in &parts.layers {
        let hex = layer.digest.trim_start_matches("sha256:");
        let shown = hex.get(..12).unwrap_or(hex);
        let sent = Arc::new(AtomicU64::new(0));
        let show = |out: &mut Messages| out.progress(shown, "Pushing", extent(&sent, layer.size));
        let sending = send(from, to, image, layer, &sent);
        let is_sent = match out.is_terminal() {
            true => shown_meanwhile(sending, || show(out)).await?,
            false => sending.await?,
        };
        let step = match is_sent {
            true => "Pushed",
            false => "Layer already exists",
        };
        out.progress(shown, step, Extent::default());
    }
    send(from, to, image, &parts.config, &Arc::default()).await?;
    let kind = manifest.header(header::CONTENT_TYPE).to_owned();
    let size = manifest.body.len();
    let digest = to.put_manifest(tag, &kind, manifest.body).await?;
    out.print(&format!("{tag}: digest: {digest} size: {size}\n"));
    Ok(())
}

/// Sends a blob if it is missing, and returns whether it was. Counts the bytes sent.
async fn send(
    from: &Client,
    to: &mut ImageSender,
    image: &Reference,
    part: &Part,
    sent: &Arc<AtomicU64>,
) -> Result<bool, CliError> {
    let (name, domain, digest) = (image.path(), image.domain(), &part.digest);
    let path = &format!("/v2/{name}/blobs/{digest}?ns={domain}");
    let blob = Blob {
        digest: digest.clone(),
        bytes: part.size,
    };
    to.send_blob(&blob, |at| {
        sent.store(at, Ordering::Relaxed);
        content(from, path, at, sent.clone())
    })
    .await
}

/// A blob from an offset on, as it is read from a daemon.
async fn content(
    from: &Client,
    path: &str,
    at: u64,
    sent: Arc<AtomicU64>,
) -> Result<Body, CliError> {
    let mut from = from.keep_connection().await?;
    let range = format!("bytes={at}-");
    let headers = [("range", range.as_str())];
    let answer = from.send(Method::GET, path, &headers, empty()).await?;
    if !answer.status().is_success() {
        let refused = WholeAnswer::read(answer).await?.checked();
        return Err(refused.err().unwrap_or_else(|| CliError::new("no content")));
    }
    let parts = data(answer.into_body()).inspect_ok(move |part| {
        sent.fetch_add(part.len() as u64, Ordering::Relaxed);
    });
    Ok(streamed(parts.map_err(std::io::Error::other)))
}

/// Waits for work to be done, and calls `show` again and again meanwhile.
async fn shown_meanwhile<T>(work: impl Future<Output = T>, mut show: impl FnMut()) -> T {
    let mut ticks = tokio::time::interval(SHOWN_EVERY);
    tokio::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = ticks.tick() => show(),
        }
    }
}

fn extent(sent: &AtomicU64, all: u64) -> Extent<'static> {
    let of = |bytes: u64| usize::try_from(bytes / MIB).unwrap_or(usize::MAX);
    Extent {
        done: of(sent.load(Ordering::Relaxed)),
        all: of(all),
        unit: "MiB",
    }
}
