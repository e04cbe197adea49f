//! [`FoundImage`]: an image in one of Docker's stores, and its import into skep's.

use std::path::{Path, PathBuf};

use serde_json::Value;
use skep_image::tree::TreeCopy;
use skep_image::{Adoption, AttestationRecord, ForeignArchive, ForeignImage, ForeignLayer};
use skep_objects::reference::Reference;

use crate::error::{AdoptError, Result};

/// An image, or the name of one that cannot be migrated and the reason.
pub(crate) type Found = std::result::Result<FoundImage, (String, AdoptError)>;

/// An image that can be migrated.
#[derive(Debug, Clone, Default)]
pub(crate) struct FoundImage {
    /// What `docker inspect` says.
    pub id: String,
    /// Digest of the configuration.
    pub config: String,
    /// Digest and media type, if the store keeps one.
    pub manifest: Option<(String, String)>,
    /// Blobs and documents, by digest, and where they are.
    pub blobs: Vec<(String, PathBuf)>,
    /// The lowest first.
    pub layers: Vec<FoundLayer>,
    pub names: Vec<Reference>,
    /// RFC 3339.
    pub last_tagged: Option<String>,
    /// Its attestations, as files in the store.
    pub statements: Vec<PathBuf>,
}

#[derive(Debug, Clone)]
pub(crate) struct FoundLayer {
    pub diff_id: String,
    pub archive: ForeignArchive,
    /// The unpacked layer; none where it is to be unpacked.
    pub dir: Option<PathBuf>,
    /// About how much a copy would take.
    pub bytes: u64,
}

impl FoundImage {
    /// Adds it to skep's store, effective at the next commit. `copied` receives the bytes that had to be copied.
    pub fn take(&self, adoption: &mut Adoption, copied: &mut dyn FnMut(u64)) -> Result<()> {
        for (digest, file) in &self.blobs {
            adoption.blob(digest, file)?;
        }
        let mut layers = Vec::new();
        for layer in &self.layers {
            layers.push(match (&layer.dir, &layer.archive) {
                (None, ForeignArchive::Blob { digest, media_type }) => {
                    adoption.unpack(&layer.diff_id, digest, media_type)?
                }
                (dir, archive) => {
                    let foreign = ForeignLayer {
                        diff_id: layer.diff_id.clone(),
                        archive: archive.clone(),
                    };
                    let dir = dir.as_deref().unwrap_or(Path::new(""));
                    adoption.layer(&foreign, |to| {
                        let own_bytes = TreeCopy::linking(copied).copy(dir, to)?;
                        // dockerd counts links too, and lists images with what it counted.
                        let is_counted = matches!(archive, ForeignArchive::Notes(_));
                        Ok::<_, AdoptError>(if is_counted { layer.bytes } else { own_bytes })
                    })?
                }
            });
        }
        let mut attestations = Vec::new();
        for statement in &self.statements {
            attestations.extend(attestation(statement, adoption)?);
        }
        adoption.image(ForeignImage {
            id: self.id.clone(),
            config: self.config.clone(),
            manifest: self.manifest.clone(),
            layers,
            names: self.names.clone(),
            last_tagged: self.last_tagged.clone(),
            attestations,
        });
        Ok(())
    }
}

/// An attestation as skep stores it: without the digest of its subject.
fn attestation(file: &Path, adoption: &mut Adoption) -> Result<Option<AttestationRecord>> {
    let mut statement = json(file)?;
    let Some(kind) = statement["predicateType"].as_str().map(str::to_owned) else {
        return Ok(None);
    };
    let subjects = statement["subject"].as_array_mut().into_iter().flatten();
    let subjects = subjects.filter_map(Value::as_object_mut);
    subjects.for_each(|subject| drop(subject.remove("digest")));
    Ok(Some(AttestationRecord {
        predicate_type: kind,
        statement: adoption.document(statement.to_string().as_bytes())?,
    }))
}

/// A file of Docker's with a JSON value.
pub(crate) fn json(path: &Path) -> Result<Value> {
    let text = std::fs::read(path).map_err(skep_files::FileError::on("read", path))?;
    serde_json::from_slice(&text).map_err(|error| AdoptError::content(path, error))
}
