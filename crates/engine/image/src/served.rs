//! Serves local images to others: manifests and blobs, as a registry does.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use skep_objects::reference::Reference;

use super::ImageError;
use super::arrivals::ArrivingBlob;
use super::index::Record;
use super::manifest::fetched;
use super::store::Images;
use super::swarm::BlobElsewhere;

/// What is read of a blob at a time: enough for a disk, and little for each of many readers.
const PART_BYTES: u64 = 256 << 10;

/// A manifest or an index.
#[derive(Debug, Clone)]
pub struct ServedManifest {
    pub digest: String,
    pub media_type: String,
    pub content: Bytes,
}

/// A blob that is here, or on its way.
#[derive(Debug)]
pub struct ServedBlob {
    /// How long it is, or will be.
    pub bytes: u64,
    source: BlobSource,
}

#[derive(Debug)]
enum BlobSource {
    Whole(Arc<File>),
    Arriving(ArrivingBlob),
    Elsewhere(BlobElsewhere),
}

impl ServedBlob {
    pub(super) fn elsewhere(bytes: u64, blob: BlobElsewhere) -> Self {
        Self {
            bytes,
            source: BlobSource::Elsewhere(blob),
        }
    }

    /// A part of it. What is not here yet is waited for; a download that fails is an error.
    pub fn read(&self, part: Range<u64>) -> BoxStream<'static, io::Result<Bytes>> {
        match &self.source {
            BlobSource::Whole(file) => read_file(file.clone(), part).boxed(),
            BlobSource::Elsewhere(blob) => blob.clone().read(part),
            BlobSource::Arriving(blob) => {
                let left = part.end.saturating_sub(part.start);
                let parts = blob.file.content_from(part.start).boxed();
                let cut = stream::try_unfold((parts, left), async |(mut parts, left)| {
                    if left == 0 {
                        return Ok(None);
                    }
                    let Some(mut part) = parts.try_next().await? else {
                        return Ok(None);
                    };
                    part.truncate(usize::try_from(left).unwrap_or(usize::MAX));
                    let left = left - part.len() as u64;
                    Ok(Some((part, (parts, left))))
                });
                cut.boxed()
            }
        }
    }
}

fn read_file(file: Arc<File>, part: Range<u64>) -> impl Stream<Item = io::Result<Bytes>> + Send {
    stream::try_unfold((file, part), async |(file, part)| {
        let length = PART_BYTES.min(part.end.saturating_sub(part.start));
        if length == 0 {
            return Ok(None);
        }
        let (from, at) = (file.clone(), part.start);
        let read = move || {
            let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
            from.read_exact_at(&mut bytes, at).map(|()| bytes)
        };
        let bytes = skep_async::spawn_blocking(read).await;
        let bytes = bytes.map_err(io::Error::other)??;
        let rest = part.start + length..part.end;
        Ok(Some((Bytes::from(bytes), (file, rest))))
    })
}

impl Images {
    /// What a tag or digest leads to, as a push would have sent it: layers that were made here are compressed
    /// first. An image that came by an index leads to the index only if the caller takes one.
    ///
    /// # Errors
    /// There is no such image, or it cannot be read.
    pub async fn served_manifest(
        &self,
        reference: &Reference,
        takes_index: bool,
    ) -> Result<ServedManifest, ImageError> {
        if let Some(digest) = reference.digest() {
            return self.manifest_by_digest(reference, digest);
        }
        let id = self.index().names.get(reference).map(str::to_owned);
        let Some(id) = id else {
            let own = self.own_manifest(reference)?;
            return own.ok_or_else(|| ImageError::NotFound(reference.familiar()));
        };
        let mut image = self.packed(&id).await?;
        if takes_index && image.record.documents.is_empty() && !image.record.attestations.is_empty()
        {
            self.keep_attestations_index(&image)?;
            image = self.by_id(&id)?;
        }
        let newest = image.record.documents.last().filter(|_| takes_index);
        let digest = newest.unwrap_or(&image.record.manifest);
        self.served_document(digest)
    }

    fn manifest_by_digest(
        &self,
        reference: &Reference,
        digest: &str,
    ) -> Result<ServedManifest, ImageError> {
        let is_here = {
            let index = self.index();
            let leads = |record: &Record| record.is_packed() && leads_to(record, digest);
            let mut repositories = index.repositories.values();
            index.records.values().any(leads)
                || (self.arriving_document(digest).is_some() && self.0.blobs.has(digest))
                || repositories.any(|repository| repository.manifests.contains_key(digest))
        };
        match is_here {
            true => self.served_document(digest),
            false => Err(ImageError::NotFound(reference.familiar())),
        }
    }

    /// A manifest of this node's own registry; none where the repository does not have it.
    pub fn pushed_manifest(
        &self,
        repository: &str,
        tag_or_digest: &str,
    ) -> Result<Option<ServedManifest>, ImageError> {
        let found = self.with_repository(repository, |repository| {
            let digest = repository.tags.get(tag_or_digest);
            let digest = digest.map_or(tag_or_digest, String::as_str);
            let manifest = repository.manifests.get(digest)?;
            Some((digest.to_owned(), manifest.media_type.clone()))
        });
        let Some((digest, media_type)) = found.flatten() else {
            return Ok(None);
        };
        Ok(Some(ServedManifest {
            content: self.0.blobs.document(&digest)?.into(),
            digest,
            media_type,
        }))
    }

    fn served_document(&self, digest: &str) -> Result<ServedManifest, ImageError> {
        let content = self.0.blobs.document(digest)?;
        let any = Reference::parse("any")?;
        let document = fetched(&any, content, digest)?;
        Ok(ServedManifest {
            digest: document.digest,
            media_type: document.media_type,
            content: document.content.into(),
        })
    }

    /// A manifest, configuration or layer by its digest; none where it is neither here nor on its way.
    pub fn served_blob(&self, digest: &str) -> Option<ServedBlob> {
        let whole = || {
            let file = self.0.blobs.open_blob(digest).ok()?;
            Some(ServedBlob {
                bytes: file.metadata().ok()?.len(),
                source: BlobSource::Whole(Arc::new(file)),
            })
        };
        let arriving = || {
            let blob = self.arriving(digest)?;
            Some(ServedBlob {
                bytes: blob.bytes,
                source: BlobSource::Arriving(blob),
            })
        };
        // It may have arrived between the two.
        whole().or_else(arriving).or_else(whole)
    }

    /// Names with tags that lead to images here, in full form (`docker.io/library/nginx:latest`).
    pub fn served_tags(&self) -> Vec<String> {
        let mut tags = self.own_tags();
        tags.extend(self.index().names.tags.keys().cloned());
        tags
    }
}

pub(super) fn leads_to(record: &Record, digest: &str) -> bool {
    record.manifest == digest || record.documents.iter().any(|document| document == digest)
}
