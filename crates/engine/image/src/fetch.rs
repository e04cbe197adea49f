//! Fetches one layer: downloads, verifies and unpacks it. Interrupted downloads are resumed.

use std::io::{self, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use oci_spec::image::Descriptor;
use skep_files::ignore_not_found;
use tokio::fs::File;
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _};
use tracing::debug;

use super::arrivals::Arrival;
use super::blobs::verify;
use super::index::LayerRecord;
use super::progress::{PROGRESS_INTERVAL_BYTES, short};
use super::registry::{Layer, RetryBudget, next_part_within};
use super::store::Images;
use super::swarm::{LayerSource, Source};
use super::{ImageError, Progress};
use crate::sha256::Sha256;

/// What is written at a time, unless it takes longer than [`GATHER_TIME`] to come.
const GATHER_BYTES: usize = 256 << 10;
const GATHER_TIME: Duration = Duration::from_millis(20);

impl Images {
    /// Fetches one layer. Two pulls that need the same layer download it once.
    pub(super) async fn fetch_layer(
        &self,
        source: &Source,
        layer: &Descriptor,
        diff_id: &str,
        progress: &Progress,
    ) -> Result<LayerRecord, ImageError> {
        let digest = layer.digest().to_string();
        if !skep_objects::reference::is_digest(&digest) {
            return Err(ImageError::invalid(
                "manifest",
                format!("layer digest {digest:?} is not sha256"),
            ));
        }
        let name = short(&digest);
        let lock = self.lock_of(&digest);
        let _turn = lock.lock().await;
        if self.0.blobs.has(&digest) && self.0.layers.has(diff_id) {
            progress.about(&name, "Already exists");
        } else {
            let turns = self.0.registry.downloads();
            if turns.available_permits() == 0 {
                progress.step(&name, "Waiting");
            }
            let turn = turns.acquire().await.map_err(|_| ImageError::Interrupted)?;
            if !self.0.blobs.has(&digest) {
                let begun = Instant::now();
                self.download(source, layer, &name, progress).await?;
                debug!(layer = name, duration = ?begun.elapsed(), "layer downloaded");
            }
            // Other downloads can use the network while this layer is unpacked.
            drop(turn);
            progress.step(&name, "Download complete");
            let turn = self.0.unpacking.acquire().await;
            let _turn = turn.map_err(|_| ImageError::Interrupted)?;
            let begun = Instant::now();
            self.unpack(&digest, diff_id, &name, progress).await?;
            debug!(layer = name, duration = ?begun.elapsed(), "layer unpacked");
            progress.step(&name, "Pull complete");
        }
        Ok(LayerRecord {
            size_bytes: self.0.layers.size(diff_id),
            diff_id: diff_id.to_owned(),
            media_type: layer.media_type().to_string(),
            blob_bytes: self.0.blobs.size(&digest)?,
            blob: digest,
        })
    }

    pub(super) async fn unpack(
        &self,
        digest: &str,
        diff_id: &str,
        name: &str,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        if self.0.layers.has(diff_id) {
            return Ok(());
        }
        let (digest, diff_id) = (digest.to_owned(), diff_id.to_owned());
        let (progress, name) = (progress.clone(), name.to_owned());
        self.on_disk(move |images| {
            let blob = images.0.blobs.open_blob(&digest)?;
            let bytes = images.0.blobs.size(&digest)?;
            let blob = progress.reader(blob, &name, "Extracting", bytes);
            images.0.layers.unpack(Some(&diff_id), blob).map(drop)
        })
        .await
    }

    /// Downloads a blob, from one node after the other and then from the registry, with retries. If the registry's
    /// content does not verify, the download starts again once.
    pub(super) async fn download(
        &self,
        source: &Source,
        layer: &Descriptor,
        name: &str,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        let digest = layer.digest().to_string();
        let partial = self.0.blobs.partial_path(&digest);
        let mut retries = self.0.registry.retry_budget();
        let (mut is_last, mut failed) = (false, Vec::new());
        // Register before any request, as other nodes may be sent here at once. They keep reading until the blob is stored.
        let mut arrival = self.expect_arrival(&digest, layer.size(), source.restricted_to());
        loop {
            let from = source.of_layer(&digest, &failed).await?;
            let mut download = Download::resume(&partial, layer.size(), &mut arrival).await?;
            let downloaded = download.finish(&from, &digest, name, progress).await;
            let Err(error) = downloaded else {
                break;
            };
            let is_corrupt = matches!(error, ImageError::Corrupt { .. });
            if is_corrupt {
                remove_partial(&partial)?;
            }
            match from {
                LayerSource::Node(node, _) if !matches!(error, ImageError::File(_)) => {
                    source.note(&node, &error, &mut failed);
                }
                LayerSource::Registry(_) if is_corrupt => {
                    if std::mem::replace(&mut is_last, true) {
                        return Err(error);
                    }
                }
                _ => retries.wait(error, name, progress).await?,
            }
        }
        progress.step(name, "Verifying Checksum");
        self.0.blobs.commit_partial(&digest)?;
        source.keep_arrival(arrival);
        self.on_disk(|images| images.0.blobs.sync_names()).await
    }
}

impl RetryBudget {
    /// Waits before the next attempt and reports that. Returns the error if no attempt is left.
    pub(super) async fn wait(
        &mut self,
        error: ImageError,
        name: &str,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        let wait = self.delay_after(error)?;
        let seconds = wait.as_secs().max(1);
        let plural = if seconds == 1 { "" } else { "s" };
        progress.step(name, &format!("Retrying in {seconds} second{plural}"));
        tokio::time::sleep(wait).await;
        Ok(())
    }
}

/// The download of a blob, which may be partly here already.
struct Download<'a> {
    path: &'a Path,
    file: File,
    hash: Sha256,
    done: u64,
    total: u64,
    arrival: &'a mut Arrival,
}

impl<'a> Download<'a> {
    async fn resume(
        path: &'a Path,
        total: u64,
        arrival: &'a mut Arrival,
    ) -> Result<Self, ImageError> {
        let (hash, done) = hash_of_file(path.to_owned()).await?;
        let file = tokio::fs::OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path)
            .await
            .map_err(ImageError::io("open", path))?;
        let mut download = Self {
            path,
            file,
            hash,
            done,
            total,
            arrival,
        };
        match done > total {
            true => download.restart_download()?,
            false => download.arrival.go_on(readable(path)?, done),
        }
        Ok(download)
    }

    fn restart_download(&mut self) -> Result<(), ImageError> {
        (self.hash, self.done) = (Sha256::default(), 0);
        self.arrival.restart(readable(self.path)?);
        Ok(())
    }

    /// Asks for what is missing, and checks the whole.
    async fn finish(
        &mut self,
        from: &LayerSource,
        digest: &str,
        name: &str,
        progress: &Progress,
    ) -> Result<(), ImageError> {
        if self.done < self.total || self.total == 0 {
            let mut layer = from.layer(digest, self.done).await?;
            // Concurrent readers must not be interrupted needlessly.
            if !layer.goes_on && self.done > 0 {
                self.restart_download()?;
            }
            self.cut().await?;
            let mut reported = self.done;
            let (mut part, mut has_more) = (Vec::new(), true);
            while has_more {
                // What came before a fault is kept.
                let gathered = gather(&mut layer, &mut part).await;
                self.add(&part, digest).await?;
                has_more = gathered.map_err(broken)?;
                if self.done - reported >= PROGRESS_INTERVAL_BYTES {
                    reported = self.done;
                    progress.bytes(name, "Downloading", self.done, self.total);
                }
            }
            self.file
                .flush()
                .await
                .map_err(ImageError::io("write", self.path))?;
        }
        if self.done < self.total {
            let early = io::Error::new(io::ErrorKind::UnexpectedEof, "the stream ended early");
            return Err(broken(early));
        }
        let found = std::mem::take(&mut self.hash).finalize();
        verify("layer", digest, &format!("sha256:{}", hex::encode(found)))?;
        self.arrival.grow_to(self.done);
        self.arrival.finish();
        let synced = self.file.sync_data().await;
        synced.map_err(ImageError::io("sync", self.path))
    }

    /// Truncates the file at the offset where the download resumes.
    async fn cut(&mut self) -> Result<(), ImageError> {
        self.file
            .set_len(self.done)
            .await
            .map_err(ImageError::io("truncate", self.path))?;
        let at = SeekFrom::Start(self.done);
        let sought = self.file.seek(at).await;
        sought
            .map(drop)
            .map_err(ImageError::io("seek in", self.path))
    }

    async fn add(&mut self, part: &[u8], digest: &str) -> Result<(), ImageError> {
        if part.is_empty() {
            return Ok(());
        }
        skep_files::reserve::check(&self.file, part.len() as u64)
            .map_err(ImageError::io("write", self.path))?;
        self.hash.update(part);
        self.done += part.len() as u64;
        if self.done > self.total {
            return Err(ImageError::Corrupt {
                what: "layer",
                digest: digest.to_owned(),
                found: format!(
                    "unknown: it is longer than the {} bytes of the manifest",
                    self.total
                ),
            });
        }
        self.file
            .write_all(part)
            .await
            .map_err(ImageError::io("write", self.path))?;
        // A write is done when the next one begins: this one may be under way.
        self.arrival.grow_to(self.done - part.len() as u64);
        Ok(())
    }
}

/// Replaces the content of `part` with the next bytes of a layer, and returns whether more may follow. Data arrives in
/// chunks of a few kilobytes, and each write wakes a thread and all nodes that are streaming the layer.
async fn gather(layer: &mut Layer, part: &mut Vec<u8>) -> io::Result<bool> {
    part.clear();
    let mut next = next_part_within(&mut layer.response, layer.idle_timeout).await?;
    let until = tokio::time::Instant::now() + GATHER_TIME;
    while let Some(piece) = next {
        part.extend_from_slice(&piece);
        if part.len() >= GATHER_BYTES {
            return Ok(true);
        }
        let more = next_part_within(&mut layer.response, layer.idle_timeout);
        match tokio::time::timeout_at(until, more).await {
            Ok(more) => next = more?,
            Err(_) => return Ok(true),
        }
    }
    Ok(false)
}

fn readable(path: &Path) -> Result<std::fs::File, ImageError> {
    std::fs::File::open(path).map_err(ImageError::io("open", path))
}

fn broken(source: io::Error) -> ImageError {
    ImageError::Stream {
        what: "download layer",
        source,
    }
}

async fn hash_of_file(path: PathBuf) -> Result<(Sha256, u64), ImageError> {
    let work = move || {
        let mut hash = Sha256::default();
        match std::fs::File::open(&path) {
            Ok(mut file) => {
                let done = io::copy(&mut file, &mut hash).map_err(ImageError::io("read", path))?;
                Ok((hash, done))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((hash, 0)),
            Err(error) => Err(ImageError::io("open", path)(error)),
        }
    };
    skep_async::spawn_blocking(work)
        .await
        .map_err(|_| ImageError::Interrupted)?
}

fn remove_partial(path: &Path) -> Result<(), ImageError> {
    ignore_not_found(std::fs::remove_file(path)).map_err(ImageError::io("remove", path))
}
