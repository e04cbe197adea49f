//! A cache directory on the client: the blobs of one image, in the OCI layout.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;

use serde::Deserialize;
use serde_json::json;
use skep_image::pipe::Pipe;
use skep_image::{ImagePart, Images};
use tokio::io::AsyncReadExt as _;
use tokio::runtime::Handle;
use tokio_util::io::SyncIoBridge;

use crate::BuildError;
use crate::client::BuildClient;
use crate::exec::blocking;

/// No manifest is longer.
const MAX_MANIFEST_BYTES: u64 = 4 << 20;

pub(crate) struct CacheFolder {
    pub client: Arc<dyn BuildClient>,
    /// The session's name for it.
    pub store: String,
}

/// The image in it, as an archive.
pub(crate) struct CacheArchive {
    pub id: String,
    pub stream: Pipe,
}

#[derive(Debug, Deserialize)]
struct Manifest {
    config: Blob,
    layers: Vec<Blob>,
}

#[derive(Debug, Deserialize)]
struct Blob {
    digest: String,
    size: u64,
}

impl CacheFolder {
    /// Writes an image to the folder; returns its manifest.
    pub async fn write(&self, images: &Images, id: &str) -> Result<ImagePart, BuildError> {
        let parts = images.parts(id)?;
        for part in parts.iter().cloned() {
            let to = self
                .client
                .write_blob(&self.store, &part.digest, part.bytes);
            let to = to
                .await
                .map_err(BuildError::client("failed to write cache"))?;
            let (Some(to), images) = (to, images.clone()) else {
                continue;
            };
            let copy = move || {
                let mut from = images.open_part(&part)?;
                let mut to = SyncIoBridge::new(to);
                let copied = io::copy(&mut from, &mut to).and_then(|_| to.shutdown());
                copied.map_err(BuildError::io("send", part.digest))
            };
            blocking(copy).await?;
        }
        // It is the last.
        let manifest = parts.into_iter().next_back();
        manifest.ok_or_else(|| BuildError::Invalid("the cache is empty".to_owned()))
    }

    /// The image whose manifest has that digest.
    pub async fn read(self, digest: &str) -> Result<CacheArchive, BuildError> {
        if digest.is_empty() {
            let why = "local cache importer requires explicit digest";
            return Err(BuildError::Invalid(why.to_owned()));
        }
        let mut document = Vec::new();
        let from = self.client.read_blob(&self.store, digest).await;
        let from = from.map_err(BuildError::client("failed to read cache"))?;
        let mut from = from.take(MAX_MANIFEST_BYTES);
        let read = from.read_to_end(&mut document).await;
        read.map_err(BuildError::io("read", digest))?;
        let manifest: Manifest = serde_json::from_slice(&document)
            .map_err(|why| BuildError::Invalid(format!("manifest {digest}: {why}")))?;
        let (id, digest) = (manifest.config.digest.clone(), digest.to_owned());
        let blobs = manifest.layers.into_iter().chain([manifest.config]);
        let blobs = blobs.map(|blob| (blob.digest, blob.size)).collect();
        let runtime = Handle::current();
        let write = move |to| self.write_archive(to, &runtime, (&digest, &document), blobs);
        let stream = Pipe::fill(write).map_err(BuildError::io("open", "a pipe"))?;
        Ok(CacheArchive { id, stream })
    }

    /// Writes OCI's layout. Blocks.
    fn write_archive(
        &self,
        to: impl io::Write,
        runtime: &Handle,
        (digest, manifest): (&str, &[u8]),
        blobs: BTreeMap<String, u64>,
    ) -> io::Result<()> {
        let mut archive = tar::Builder::new(to);
        let name = |digest: &str| format!("blobs/{}", digest.replacen(':', "/", 1));
        for (digest, bytes) in blobs {
            let from = runtime.block_on(self.client.read_blob(&self.store, &digest));
            let from = from.map_err(io::Error::other)?;
            let from = SyncIoBridge::new_with_handle(from, runtime.clone());
            append(&mut archive, &name(&digest), bytes, from)?;
        }
        append(&mut archive, &name(digest), manifest.len() as u64, manifest)?;
        let entry = json!({
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "digest": digest,
            "size": manifest.len(),
        });
        let index = json!({"schemaVersion": 2, "manifests": [entry]}).to_string();
        let length = index.len() as u64;
        append(&mut archive, "index.json", length, index.as_bytes())?;
        archive.finish()
    }
}

fn append(
    archive: &mut tar::Builder<impl io::Write>,
    name: &str,
    bytes: u64,
    content: impl Read,
) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o644);
    header.set_size(bytes);
    archive.append_data(&mut header, name, content.take(bytes))
}
