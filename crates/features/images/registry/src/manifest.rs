//! Parses the references of a pushed manifest.

use serde::Deserialize;
use serde_json::{Map, Value, json};
use skep_image::PushedManifest;
use skep_objects::reference::is_digest;

use crate::error::{ErrorCode, RegistryError};

const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub(crate) const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// A manifest or an index, of an image or of anything else. Lists may be `null`, as Go writes them.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields {
    #[serde(default)]
    schema_version: u32,
    #[serde(default)]
    media_type: Option<String>,
    #[serde(default)]
    artifact_type: Option<String>,
    #[serde(default)]
    config: Option<Descriptor>,
    #[serde(default)]
    layers: Option<Vec<Descriptor>>,
    #[serde(default)]
    manifests: Option<Vec<Descriptor>>,
    #[serde(default)]
    subject: Option<Descriptor>,
    #[serde(default)]
    annotations: Option<Map<String, Value>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
}

impl Descriptor {
    fn is_manifest(&self) -> bool {
        let kind = &self.media_type;
        kind.contains(".manifest.") || kind.contains(".image.index.")
    }

    /// Non-distributable layers: they carry the URLs to fetch them from.
    fn is_elsewhere(&self) -> bool {
        self.media_type.contains(".foreign.") || self.media_type.contains(".nondistributable.")
    }
}

#[derive(Debug)]
pub(crate) struct PushedDocument {
    pub media_type: String,
    fields: Fields,
}

impl PushedDocument {
    /// Parses a document of this media type, or of the one that it declares.
    pub fn parse(content: &[u8], media_type: Option<&str>) -> Result<Self, RegistryError> {
        let invalid = |why: String| RegistryError::new(ErrorCode::ManifestInvalid, why);
        let fields: Fields = serde_json::from_slice(content)
            .map_err(|error| invalid(format!("manifest: {error}")))?;
        if fields.schema_version != 2 {
            let why = "only manifests of schema version 2 are supported";
            return Err(invalid(why.to_owned()));
        }
        let given = media_type.and_then(|given| given.split(';').next());
        let given = given.map(str::trim).filter(|given| !given.is_empty());
        let media_type = match (given, fields.media_type.as_deref()) {
            (Some(given), Some(own)) if given != own => {
                let why = format!("manifest is a {own}, and was sent as a {given}");
                return Err(invalid(why));
            }
            (Some(known), _) | (None, Some(known)) => known,
            (None, None) if fields.manifests.is_some() => OCI_INDEX,
            (None, None) => OCI_MANIFEST,
        };
        let all = fields.config.iter().chain(&fields.subject);
        let all = all.chain(fields.layers.iter().flatten());
        let mut all = all.chain(fields.manifests.iter().flatten());
        if let Some(bad) = all.find(|it| !is_digest(&it.digest)) {
            return Err(invalid(format!("{:?} is not a sha256 digest", bad.digest)));
        }
        Ok(Self {
            media_type: media_type.to_owned(),
            fields,
        })
    }

    /// The artifact type, for a manifest that is not an image.
    pub fn artifact_type(&self) -> Option<&str> {
        let own = self.fields.artifact_type.as_deref();
        let config = self.fields.config.as_ref();
        own.filter(|own| !own.is_empty())
            .or(config.map(|config| config.media_type.as_str()))
    }

    pub fn subject(&self) -> Option<&str> {
        let subject = self.fields.subject.as_ref();
        subject.map(|subject| subject.digest.as_str())
    }

    /// How a list of referrers names it.
    pub fn descriptor(&self, digest: &str, bytes: usize) -> Value {
        let mut entry = json!({"mediaType": self.media_type, "digest": digest, "size": bytes});
        if let Some(kind) = self.artifact_type() {
            entry["artifactType"] = json!(kind);
        }
        if let Some(annotations) = &self.fields.annotations {
            entry["annotations"] = json!(annotations);
        }
        entry
    }

    /// The content that has to exist before it. Some indexes reference layers: those of build caches.
    pub fn record(&self, bytes: u64) -> PushedManifest {
        let entries = || self.fields.manifests.iter().flatten();
        let layers = self.fields.layers.iter().flatten();
        let blobs = self.fields.config.iter().chain(layers);
        let blobs = blobs.chain(entries().filter(|it| !it.is_manifest()));
        let blobs = blobs.filter(|blob| !blob.is_elsewhere());
        let manifests = entries().filter(|it| it.is_manifest());
        PushedManifest {
            media_type: self.media_type.clone(),
            bytes,
            blobs: blobs.map(|blob| blob.digest.clone()).collect(),
            manifests: manifests.map(|it| it.digest.clone()).collect(),
            subject: self.subject().map(str::to_owned),
            ..PushedManifest::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(digit: char) -> String {
        format!("sha256:{}", digit.to_string().repeat(64))
    }

    #[test]
    fn a_manifest_says_what_it_needs() {
        let image = json!({
            "schemaVersion": 2,
            "config": {"mediaType": "c", "digest": digest('1'), "size": 1},
            "layers": [
                {"mediaType": "l", "digest": digest('2')},
                {"mediaType": "application/vnd.docker.image.rootfs.foreign.diff.tar.gzip", "digest": digest('3')},
            ],
            "subject": {"mediaType": "m", "digest": digest('4')},
        });
        let parsed = PushedDocument::parse(image.to_string().as_bytes(), None).unwrap();
        let record = parsed.record(7);
        assert_eq!(parsed.media_type, OCI_MANIFEST);
        assert_eq!(record.blobs, [digest('1'), digest('2')]);
        assert_eq!(record.subject, Some(digest('4')));
        assert_eq!(parsed.artifact_type(), Some("c"));
        let index = json!({
            "schemaVersion": 2,
            "manifests": [
                {"mediaType": OCI_MANIFEST, "digest": digest('5')},
                {"mediaType": "application/vnd.oci.image.layer.v1.tar+gzip", "digest": digest('6')},
            ],
        });
        let parsed = PushedDocument::parse(index.to_string().as_bytes(), None).unwrap();
        let record = parsed.record(7);
        assert_eq!(parsed.media_type, OCI_INDEX);
        assert_eq!(
            (record.blobs, record.manifests),
            (vec![digest('6')], vec![digest('5')])
        );
    }

    #[test]
    fn what_is_no_manifest_is_refused() {
        for (text, media_type) in [
            ("{}", None),
            (r#"{"schemaVersion":1}"#, None),
            (
                r#"{"schemaVersion":2,"mediaType":"a"}"#,
                Some("b; charset=x"),
            ),
            (
                r#"{"schemaVersion":2,"layers":[{"digest":"sha256:1"}]}"#,
                None,
            ),
            ("[", None),
        ] {
            let refused = PushedDocument::parse(text.as_bytes(), media_type).unwrap_err();
            assert_eq!(refused.code, ErrorCode::ManifestInvalid, "{text}");
        }
    }
}
