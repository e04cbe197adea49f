//! Imports images that another engine keeps on this host.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use skep_objects::reference::Reference;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::ImageError;
use super::attestations::AttestationRecord;
use super::blobs::digest_of;
use super::import::{LAYER_TAR, manifest_of};
use super::index::TagInfo;
use super::index::{LayerRecord, Names, Record};
use super::layers::RECIPE;
use super::manifest::MANIFEST_TYPES;
use super::pins::ContentPins;
use super::recipe::Recipe;
use super::store::Images;

/// A layer that another engine has unpacked.
#[derive(Debug, Clone)]
pub struct ForeignLayer {
    /// Digest of its archive.
    pub diff_id: String,
    pub archive: ForeignArchive,
}

/// What another engine keeps of a layer's archive.
#[derive(Debug, Clone)]
pub enum ForeignArchive {
    /// All but the content of files, as dockerd notes it in `tar-split.json.gz`.
    Notes(PathBuf),
    /// The layer in its transfer form.
    Blob { digest: String, media_type: String },
}

/// An image whose layers and documents were taken in.
#[derive(Debug, Clone, Default)]
pub struct ForeignImage {
    /// The id that clients know: here it may be the digest of a manifest or an index.
    pub id: String,
    /// Digest of its configuration.
    pub config: String,
    /// Digest and media type, where the other engine keeps one.
    pub manifest: Option<(String, String)>,
    pub layers: Vec<LayerRecord>,
    /// What leads to it: tags and digests.
    pub names: Vec<Reference>,
    /// RFC 3339.
    pub last_tagged: Option<String>,
    pub attestations: Vec<AttestationRecord>,
}

/// An import of images in progress. They are in the store after [`Adoption::settle`]; anything not settled is
/// removed at the store's next start.
pub struct Adoption {
    images: Images,
    layers: BTreeMap<String, LayerRecord>,
    ready: Vec<ForeignImage>,
    pins: Vec<ContentPins>,
}

impl std::fmt::Debug for Adoption {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Adoption").finish_non_exhaustive()
    }
}

impl Adoption {
    pub fn new(images: &Images) -> Self {
        Self {
            images: images.clone(),
            layers: BTreeMap::new(),
            ready: Vec::new(),
            pins: Vec::new(),
        }
    }

    /// Takes in a layer, unless it is here: `fill` makes a directory of the given path with the layer's files, and gives the
    /// bytes in them.
    ///
    /// # Errors
    /// What `fill` returns, or that something cannot be written or linked.
    pub fn layer<E: From<ImageError>>(
        &mut self,
        layer: &ForeignLayer,
        fill: impl FnOnce(&Path) -> Result<u64, E>,
    ) -> Result<LayerRecord, E> {
        let (store, diff_id) = (&self.images.0, &layer.diff_id);
        self.pins.push(self.images.pin([diff_id.clone()]));
        let notes = match &layer.archive {
            ForeignArchive::Notes(notes) => match self.known(diff_id) {
                Some(known) => return Ok(known),
                None => Some(notes),
            },
            ForeignArchive::Blob { .. } => None,
        };
        if notes.is_some() && store.layers.has(diff_id) {
            // No record says how its archive is made.
            if let Some(old) = store.layers.take_out(diff_id)? {
                old.remove()?;
            }
        }
        if !store.layers.has(diff_id) {
            store.layers.make(diff_id, |new| {
                if let Some(notes) = notes {
                    let to = new.join(RECIPE);
                    link_or_copy(notes, &to).map_err(ImageError::io("link", notes))?;
                }
                fill(&new.join("diff"))
            })?;
        }
        let (blob, media_type, blob_bytes) = match &layer.archive {
            ForeignArchive::Notes(notes) => {
                let bytes = Recipe::new(notes.clone()).archive_bytes();
                let bytes = bytes.map_err(ImageError::io("read", notes))?;
                (diff_id.clone(), LAYER_TAR.to_owned(), bytes)
            }
            ForeignArchive::Blob { digest, media_type } => (
                digest.clone(),
                media_type.clone(),
                store.blobs.size(digest)?,
            ),
        };
        let record = LayerRecord {
            diff_id: diff_id.clone(),
            blob,
            media_type,
            blob_bytes,
            size_bytes: store.layers.size(diff_id),
        };
        self.layers.insert(diff_id.clone(), record.clone());
        Ok(record)
    }

    /// Imports a layer that exists here only in its transfer form.
    pub fn unpack(
        &mut self,
        diff_id: &str,
        blob: &str,
        media_type: &str,
    ) -> Result<LayerRecord, ImageError> {
        let store = &self.images.0;
        self.pins.push(self.images.pin([diff_id.to_owned()]));
        if !store.layers.has(diff_id) {
            let file = store.blobs.open_blob(blob)?;
            store.layers.unpack(Some(diff_id), file)?;
        }
        Ok(LayerRecord {
            diff_id: diff_id.to_owned(),
            blob: blob.to_owned(),
            media_type: media_type.to_owned(),
            blob_bytes: store.blobs.size(blob)?,
            size_bytes: store.layers.size(diff_id),
        })
    }

    /// The layer as an image of the store has it.
    fn known(&self, diff_id: &str) -> Option<LayerRecord> {
        if !self.images.0.layers.has(diff_id) {
            return None;
        }
        if let Some(layer) = self.layers.get(diff_id) {
            return Some(layer.clone());
        }
        let index = self.images.index();
        let mut layers = index.records.values().flat_map(|record| &record.layers);
        layers.find(|layer| layer.diff_id == diff_id).cloned()
    }

    /// Imports a manifest, a configuration or a layer in its transfer form.
    pub fn blob(&mut self, digest: &str, file: &Path) -> Result<(), ImageError> {
        let blobs = &self.images.0.blobs;
        self.pins.push(self.images.pin([digest.to_owned()]));
        if blobs.has(digest) {
            return Ok(());
        }
        match fs::hard_link(file, blobs.path(digest)) {
            Err(error) if cannot_link(&error) => {
                let mut content = fs::File::open(file).map_err(ImageError::io("open", file))?;
                let mut writer = blobs.writer()?;
                io::copy(&mut content, &mut writer).map_err(ImageError::io("copy", file))?;
                writer.finish(Some(digest)).map(drop)
            }
            linked => linked.map_err(ImageError::io("link", file)),
        }
    }

    /// Takes in a document that is in memory; gives its digest.
    pub fn document(&mut self, content: &[u8]) -> Result<String, ImageError> {
        self.pins.push(self.images.pin([digest_of(content)]));
        self.images.0.blobs.put(content)
    }

    /// Takes in an image, whose layers and documents are here.
    pub fn image(&mut self, image: ForeignImage) {
        self.ready.push(image);
    }

    /// Syncs the imported content to disk, then adds the images to the store.
    pub fn settle(&mut self) -> Result<(), ImageError> {
        let store = &self.images.0;
        store.layers.sync()?;
        store.layers.settle()?;
        let mut named = Vec::new();
        for image in std::mem::take(&mut self.ready) {
            let (manifest, manifest_type) = match image.manifest {
                Some(manifest) => manifest,
                None => {
                    let bytes = store.blobs.size(&image.config)?;
                    let made = manifest_of(&image.config, bytes, &image.layers, &BTreeMap::new());
                    self.pins.push(self.images.pin([digest_of(&made)]));
                    (store.blobs.put(&made)?, MANIFEST_TYPES[0].to_owned())
                }
            };
            named.push((
                image.id.clone(),
                image.names,
                nanos_of(image.last_tagged.as_deref()),
            ));
            self.images.index().put(Record {
                config: (image.config != image.id).then_some(image.config),
                id: image.id,
                manifest,
                manifest_type,
                layers: image.layers,
                parent: None,
                first_manifest: None,
                last_tagged: image.last_tagged,
                attestations: image.attestations,
                documents: Vec::new(),
                restricted: false,
            })?;
        }
        self.images.index().rename(|names| {
            for (id, all, unix_nanos) in named {
                names.gc_marks.remove(&id);
                let (digests, tags): (Vec<_>, Vec<_>) =
                    all.iter().partition(|name| name.digest().is_some());
                for digest in &digests {
                    names.digests.insert(Names::key(digest), id.clone());
                }
                for tag in tags {
                    let info = TagInfo {
                        unix_nanos,
                        is_built: digests
                            .iter()
                            .all(|digest| digest.familiar_name() != tag.familiar_name()),
                        is_adopted: true,
                    };
                    names.tags.insert(Names::key(tag), id.clone());
                    names.tag_infos.insert(Names::key(tag), info);
                }
            }
        })?;
        self.pins.clear();
        Ok(())
    }
}

/// A time of Docker's in nanoseconds since 1970, or 0 if it is unknown.
fn nanos_of(time: Option<&str>) -> i64 {
    let time = time.and_then(|text| OffsetDateTime::parse(text, &Rfc3339).ok());
    time.and_then(|time| time.unix_timestamp_nanos().try_into().ok())
        .unwrap_or(0)
}

/// Whether a file has to be copied: it is on another file system, or has as many links as it can have.
fn cannot_link(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::CrossesDevices | ErrorKind::TooManyLinks
    )
}

fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Err(error) if cannot_link(&error) => fs::copy(from, to).map(drop),
        linked => linked,
    }
}
