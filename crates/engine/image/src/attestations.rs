//! Image attestations: in-toto statements, such as where an image comes from and what is in it. They are
//! transferred with it, as BuildKit stores them: an index leads to the image and to a manifest whose layers are
//! the statements.
//!
//! A statement is stored here without the digest of its subject: that is the image's manifest, which a push may
//! change.

use std::io::BufReader;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::ImageError;
use super::blobs::digest_of;
use super::image::Image;
use super::import::CONFIG_TYPE;
use super::index::Record;
use super::manifest::{INDEX_TYPES, MANIFEST_TYPES};
use super::store::Images;

/// The media type of a statement.
const STATEMENT_TYPE: &str = "application/vnd.in-toto+json";

/// A statement about an image of the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttestationRecord {
    /// What kind of statement it is.
    pub predicate_type: String,
    /// Digest of the blob with it.
    pub statement: String,
}

/// The documents that an index of images needs besides the images' own manifests.
pub(super) struct IndexDocuments {
    /// Statements and configurations of their manifests.
    pub blobs: Vec<Vec<u8>>,
    /// Manifests of statements.
    pub manifests: Vec<Vec<u8>>,
    pub index: Vec<u8>,
}

impl Images {
    /// Keeps in-toto statements about an image in place of those that it had. Their subjects have names only.
    ///
    /// # Errors
    /// There is no such image, or a statement without a type.
    pub fn attest(&self, id: &str, statements: &[Value]) -> Result<(), ImageError> {
        let mut attestations = Vec::new();
        let mut pins = Vec::new();
        for statement in statements {
            let kind = statement["predicateType"].as_str();
            let kind = kind.ok_or_else(|| ImageError::invalid("attestation", "it has no type"))?;
            let text = statement.to_string().into_bytes();
            pins.push(self.pin([digest_of(&text)]));
            attestations.push(AttestationRecord {
                predicate_type: kind.to_owned(),
                statement: self.0.blobs.put(&text)?,
            });
        }
        let mut index = self.index();
        let old = index.records.get(id).cloned();
        let old = old.ok_or_else(|| ImageError::NotFound(id.to_owned()))?;
        if old.attestations == attestations {
            return Ok(());
        }
        index.put(Record {
            attestations,
            // They refer to the previous attestations.
            documents: Vec::new(),
            ..old.clone()
        })?;
        drop(index);
        let mut statements = old.attestations.iter();
        statements.try_for_each(|old| self.remove_unnamed(&old.statement))
    }

    /// The attestations of an image, as passed to [`Images::attest`].
    ///
    /// # Errors
    /// There is no such image, or a statement cannot be read.
    pub fn attestations(&self, id: &str) -> Result<Vec<Value>, ImageError> {
        let record = self.record_of(id)?;
        let statements = record.attestations.iter();
        statements.map(|one| self.statement(one)).collect()
    }

    fn statement(&self, attestation: &AttestationRecord) -> Result<Value, ImageError> {
        // Of a large image it is larger than any manifest.
        let statement = BufReader::new(self.0.blobs.open_blob(&attestation.statement)?);
        serde_json::from_reader(statement)
            .map_err(|error| ImageError::invalid("attestation", error))
    }

    /// Builds the index documents for these images and their attestations.
    pub(super) fn index_documents(&self, all: &[Image]) -> Result<IndexDocuments, ImageError> {
        let mut documents = IndexDocuments {
            blobs: Vec::new(),
            manifests: Vec::new(),
            index: Vec::new(),
        };
        let mut entries = Vec::new();
        for image in all {
            let platform = image.config.platform();
            let mut described = json!({"os": platform.os, "architecture": platform.architecture});
            if !platform.variant.is_empty() {
                described["variant"] = json!(platform.variant);
            }
            entries.push(json!({
                "mediaType": image.record.manifest_type,
                "digest": image.record.manifest,
                "size": self.0.blobs.size(&image.record.manifest)?,
                "platform": described,
            }));
        }
        for image in all
            .iter()
            .filter(|image| !image.record.attestations.is_empty())
        {
            let manifest = self.attestation_manifest(&image.record, &mut documents.blobs)?;
            entries.push(json!({
                "mediaType": MANIFEST_TYPES[0],
                "digest": digest_of(&manifest),
                "size": manifest.len(),
                "annotations": {
                    "vnd.docker.reference.digest": image.record.manifest,
                    "vnd.docker.reference.type": "attestation-manifest",
                },
                // So that it is not mistaken for a runnable image.
                "platform": {"os": "unknown", "architecture": "unknown"},
            }));
            documents.manifests.push(manifest);
        }
        let index = json!({
            "schemaVersion": 2,
            "mediaType": INDEX_TYPES[0],
            "manifests": entries,
        });
        documents.index = index.to_string().into_bytes();
        Ok(documents)
    }

    /// The descriptor and the content of each statement about an image, as a push sends them.
    ///
    /// # Errors
    /// A statement cannot be read.
    pub fn attestation_layers(&self, record: &Record) -> Result<Vec<(Value, Value)>, ImageError> {
        let mut layers = Vec::new();
        for attestation in &record.attestations {
            let mut statement = self.statement(attestation)?;
            let (kind, digest) = record.manifest.split_once(':').unwrap_or_default();
            let subjects = statement["subject"].as_array_mut().into_iter().flatten();
            subjects.for_each(|subject| subject["digest"] = json!({ kind: digest }));
            let text = statement.to_string();
            let descriptor = json!({
                "mediaType": STATEMENT_TYPE,
                "digest": digest_of(text.as_bytes()),
                "size": text.len(),
                "annotations": {"in-toto.io/predicate-type": attestation.predicate_type},
            });
            layers.push((descriptor, statement));
        }
        Ok(layers)
    }

    fn attestation_manifest(
        &self,
        record: &Record,
        blobs: &mut Vec<Vec<u8>>,
    ) -> Result<Vec<u8>, ImageError> {
        let (layers, statements): (Vec<_>, Vec<_>) =
            self.attestation_layers(record)?.into_iter().unzip();
        blobs.extend(statements.iter().map(|it| it.to_string().into_bytes()));
        let diff_ids: Vec<&Value> = layers.iter().map(|layer| &layer["digest"]).collect();
        let config = json!({
            "architecture": "unknown",
            "os": "unknown",
            "config": {},
            "rootfs": {"type": "layers", "diff_ids": diff_ids},
        });
        let config = config.to_string().into_bytes();
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST_TYPES[0],
            "config": {
                "mediaType": CONFIG_TYPE,
                "digest": digest_of(&config),
                "size": config.len(),
            },
            "layers": layers,
        });
        blobs.push(config);
        Ok(manifest.to_string().into_bytes())
    }
}
