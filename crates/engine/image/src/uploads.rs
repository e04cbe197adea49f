//! Blobs that clients send in parts. An interrupted upload can be resumed, even after a restart.
//!
//! An upload is a file in `blobs/partial` with the name `upload-<id>`. It has no digest until the client says that it
//! is complete, so it is hashed as it arrives.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use skep_objects::ids::new_hex_id;
use skep_objects::reference::is_hex_id;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::ImageError;
use super::store::Images;
use crate::sha256::Sha256;

/// A client that sends nothing for so long is taken for gone.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Uploads that have begun and not ended. Those of clients that went away count for a day.
const MAX_OPEN_UPLOADS: usize = 1000;

/// Why a part of a blob was not taken.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    #[error("upload {0} is not known; it may be more than a day old")]
    Unknown(String),
    #[error("{0} uploads are in progress: cannot start another")]
    TooMany(usize),
    #[error("upload {0} is being written by another request")]
    Busy(String),
    /// The next part has to begin there.
    #[error("upload {id} continues at byte {at}")]
    Elsewhere { id: String, at: u64 },
    #[error("the client sent nothing for {} seconds", IDLE_TIMEOUT.as_secs())]
    Idle,
    #[error("the client's connection broke: {0}")]
    Broken(String),
    #[error(transparent)]
    Image(#[from] ImageError),
}

/// What is known of an upload's file, so that it need not be read again.
#[derive(Debug, Default)]
pub(super) struct UploadState {
    hash: Sha256,
    bytes: u64,
}

/// An upload without a state has it recomputed from its file.
pub(super) type OpenUploads = BTreeMap<String, Arc<Mutex<Option<UploadState>>>>;

impl Images {
    /// Begins an upload; returns its id, and how much of it is there. If the client names the digest, it resumes
    /// from what an earlier upload of the same blob has left.
    pub fn begin_upload(&self, digest: Option<&str>) -> Result<(String, u64), UploadError> {
        let named = digest.and_then(|digest| digest.strip_prefix("sha256:"));
        let mut open = self.open_uploads();
        if open.len() >= MAX_OPEN_UPLOADS {
            open.retain(|id, state| Arc::strong_count(state) > 1 || self.upload_path(id).exists());
        }
        if open.len() >= MAX_OPEN_UPLOADS {
            return Err(UploadError::TooMany(MAX_OPEN_UPLOADS));
        }
        let is_free = |id: &&str| {
            let state = open.get(*id);
            is_hex_id(id) && state.is_none_or(|state| Arc::strong_count(state) == 1)
        };
        let id = named.filter(is_free).map_or_else(new_hex_id, str::to_owned);
        let path = self.upload_path(&id);
        let file = File::options()
            .create(true)
            .append(true)
            .open(&path)
            .map_err(ImageError::io("create", &path))?;
        let bytes = file.metadata().map_err(ImageError::io("look at", path))?;
        open.entry(id.clone()).or_default();
        Ok((id, bytes.len()))
    }

    /// How much of an upload is there.
    pub fn upload_bytes(&self, id: &str) -> Result<u64, UploadError> {
        let known = is_hex_id(id).then(|| std::fs::metadata(self.upload_path(id)));
        match known {
            Some(Ok(meta)) => Ok(meta.len()),
            _ => Err(UploadError::Unknown(id.to_owned())),
        }
    }

    /// Appends incoming data to an upload and returns its new size. Data received before a connection broke is kept.
    pub async fn append_upload<E: std::fmt::Display>(
        &self,
        id: &str,
        at: Option<u64>,
        parts: impl Stream<Item = Result<Bytes, E>> + Send + Unpin,
    ) -> Result<u64, UploadError> {
        let (mut guard, state) = self.take_upload(id).await?;
        if at.is_some_and(|at| at != state.bytes) {
            let (id, at) = (id.to_owned(), state.bytes);
            *guard = Some(state);
            return Err(UploadError::Elsewhere { id, at });
        }
        let path = self.upload_path(id);
        let file = tokio::fs::OpenOptions::new().append(true).open(&path).await;
        let mut file = file.map_err(ImageError::io("open", &path))?;
        let (state, received) = receive(&mut file, state, parts).await;
        // Without its state the file is read again: after an error it is unknown how much of it was written.
        file.flush().await.map_err(ImageError::io("write", &path))?;
        let bytes = state.bytes;
        *guard = Some(state);
        received.map_err(|error| match error {
            ReceiveError::File(error) => {
                *guard = None;
                UploadError::from(ImageError::io("write", path)(error))
            }
            ReceiveError::Client(error) => error,
        })?;
        Ok(bytes)
    }

    /// Makes a whole upload a blob of a repository, if it has this digest. If it has another, it is removed.
    pub async fn finish_upload(
        &self,
        id: &str,
        digest: &str,
        repository: &str,
        is_reserved: bool,
    ) -> Result<(), UploadError> {
        let (turn, state) = self.take_upload(id).await?;
        let found = format!("sha256:{}", hex::encode(state.hash.finalize()));
        if found != digest {
            self.cancel_upload(id);
            let (what, digest) = ("uploaded blob", digest.to_owned());
            return Err(ImageError::Corrupt {
                what,
                digest,
                found,
            }
            .into());
        }
        let (images, id) = (self.clone(), id.to_owned());
        let (digest, repository) = (digest.to_owned(), repository.to_owned());
        let keep = move || {
            // This continues if the client disconnects: nothing else may write to the file until it finishes.
            let _turn = turn;
            let _pins = images.pin([digest.clone()]);
            let path = images.upload_path(&id);
            images.0.blobs.take_in(&path, &digest)?;
            images.open_uploads().remove(&id);
            images
                .keep_pushed_blob(&repository, &digest, is_reserved)
                .map(drop)
        };
        let kept = skep_async::spawn_blocking(keep).await;
        Ok(kept.map_err(|_| ImageError::Interrupted)??)
    }

    /// Forgets an upload and what came of it.
    pub fn cancel_upload(&self, id: &str) {
        self.open_uploads().remove(id);
        if is_hex_id(id) {
            let _ = std::fs::remove_file(self.upload_path(id));
        }
    }

    /// The upload for one request, with what is known of its file.
    async fn take_upload(
        &self,
        id: &str,
    ) -> Result<(OwnedMutexGuard<Option<UploadState>>, UploadState), UploadError> {
        self.upload_bytes(id)?;
        let entry = self
            .open_uploads()
            .entry(id.to_owned())
            .or_default()
            .clone();
        let busy = |_| UploadError::Busy(id.to_owned());
        let mut guard = entry.try_lock_owned().map_err(busy)?;
        // The last write of an aborted request may have landed after the request ended.
        let bytes = self.upload_bytes(id)?;
        let state = match guard.take().filter(|state| state.bytes == bytes) {
            Some(state) => state,
            None => read_state(self.upload_path(id)).await?,
        };
        Ok((guard, state))
    }

    fn upload_path(&self, id: &str) -> PathBuf {
        self.0.blobs.upload_path(id)
    }

    fn open_uploads(&self) -> MutexGuard<'_, OpenUploads> {
        self.0
            .uploads
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

enum ReceiveError {
    Client(UploadError),
    File(io::Error),
}

/// Writes what comes, and counts and hashes what was written.
async fn receive<E: std::fmt::Display>(
    file: &mut tokio::fs::File,
    mut state: UploadState,
    mut parts: impl Stream<Item = Result<Bytes, E>> + Send + Unpin,
) -> (UploadState, Result<(), ReceiveError>) {
    loop {
        let part = match tokio::time::timeout(IDLE_TIMEOUT, parts.next()).await {
            Ok(Some(Ok(part))) => part,
            Ok(None) => return (state, Ok(())),
            Ok(Some(Err(error))) => {
                let broken = UploadError::Broken(error.to_string());
                return (state, Err(ReceiveError::Client(broken)));
            }
            Err(_) => return (state, Err(ReceiveError::Client(UploadError::Idle))),
        };
        if let Err(error) = skep_files::reserve::check(&*file, part.len() as u64) {
            return (state, Err(ReceiveError::File(error)));
        }
        if let Err(error) = file.write_all(&part).await {
            return (state, Err(ReceiveError::File(error)));
        }
        state.hash.update(&part);
        state.bytes += part.len() as u64;
    }
}

/// Reads a file that was begun before this daemon, or whose writing failed.
async fn read_state(path: PathBuf) -> Result<UploadState, ImageError> {
    let read = move || {
        let mut hash = Sha256::default();
        let mut file = File::open(&path).map_err(ImageError::io("open", &path))?;
        let bytes = io::copy(&mut file, &mut hash).map_err(ImageError::io("read", path))?;
        Ok(UploadState { hash, bytes })
    };
    let read = skep_async::spawn_blocking(read).await;
    read.map_err(|_| ImageError::Interrupted)?
}
