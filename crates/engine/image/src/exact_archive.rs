//! An archive from which images come back with their digests, as services name them. `save` and `load` keep only ids.
//!
//! ```text
//! blobs/sha256/HEX   layers in their transfer form, configurations, manifests and indexes
//! images.json        a list of `Entry`
//! ```

use std::collections::BTreeSet;
use std::io::{Read, Write};

use serde::{Deserialize, Serialize};
use skep_objects::reference::Reference;

use super::blobs::{digest_of, verify};
use super::image_archive::{ImageArchive, NO_TIME, blob_name};
use super::staged_archive::StagedArchive;
use super::store::Images;
use super::{ImageConfig, ImageError, Progress};
use crate::pipe::{self, Reader};

const LIST: &str = "images.json";

/// One image, by the digests of its parts.
#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// With its tag, its digest, or both.
    name: String,
    config: String,
    layers: Vec<String>,
    /// Its manifest, and then the indexes that lead to that.
    documents: Vec<String>,
}

impl Images {
    /// Writes images that this node has. An incomplete archive ends with an error.
    pub async fn save_exact(&self, names: Vec<String>) -> Result<Reader, ImageError> {
        for name in &names {
            self.packed(self.resolve(name)?.id()).await?;
        }
        let images = self.clone();
        pipe::fill(move |to| images.write_exact(names, to)).map_err(|source| ImageError::Stream {
            what: "open a pipe",
            source,
        })
    }

    fn write_exact(&self, names: Vec<String>, to: impl Write) -> Result<(), ImageError> {
        let mut archive = ImageArchive::new(to);
        archive.directory("blobs/")?;
        archive.directory("blobs/sha256/")?;
        let mut entries = Vec::new();
        let mut written = BTreeSet::new();
        for name in names {
            let pinned = self.pinned(self.resolve(&name)?.id())?;
            let record = &pinned.image.record;
            let documents = [&record.manifest].into_iter().chain(&record.documents);
            let entry = Entry {
                name,
                config: record.config().to_owned(),
                layers: record.layers.iter().map(|it| it.blob.clone()).collect(),
                documents: documents.cloned().collect(),
            };
            let parts = entry.layers.iter().chain(&entry.documents);
            for digest in parts.chain([&entry.config]) {
                if written.insert(digest.clone()) {
                    archive.blob(self, digest, NO_TIME)?;
                }
            }
            entries.push(entry);
        }
        archive.document(LIST, &serde_json::json!(entries))?;
        archive.finish()
    }

    /// Loads such an archive, and returns the images' names. Blocks.
    pub fn load_exact(&self, stream: impl Read) -> Result<Vec<String>, ImageError> {
        let staged = StagedArchive::read(stream, self.0.blobs.staging()?)?;
        let entries: Vec<Entry> = serde_json::from_slice(&staged.need(LIST)?)
            .map_err(|error| ImageError::invalid(LIST, error))?;
        for entry in &entries {
            self.load_entry(&staged, entry)?;
        }
        Ok(entries.into_iter().map(|entry| entry.name).collect())
    }

    fn load_entry(&self, staged: &StagedArchive, entry: &Entry) -> Result<(), ImageError> {
        let read = |digest: &String| {
            let content = staged.need(&blob_name(digest))?;
            verify("document", digest, &digest_of(&content)).map(|()| content)
        };
        let config = read(&entry.config)?;
        let layers = Vec::from_iter(entry.layers.iter().map(|digest| blob_name(digest)));
        let decoded = ImageConfig::decode(&config)?;
        let image = self.load_layers(staged, (&config, &decoded), &layers, &Progress::none())?;
        // The manifest that loading has written may differ from the original.
        let own = self.by_id(image.id())?.record.manifest;
        let others = entry.documents.iter().filter(|digest| **digest != own);
        let documents = others.map(read).collect::<Result<Vec<_>, _>>()?;
        self.keep_documents(image.id(), &documents)?;

        let name = Reference::parse(&entry.name)?;
        if let Some(digest) = name.digest() {
            self.name_pulled(&name, digest, image.id(), None)?;
        }
        match name.tag() {
            Some(tag) => self.tag_built(image.id(), &name.with_tag(tag)?),
            None => Ok(()),
        }
    }
}
