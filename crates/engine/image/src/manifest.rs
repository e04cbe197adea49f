//! Decodes manifests and indexes of registries, and chooses the manifest for a platform.

use std::collections::BTreeSet;

use oci_spec::image::{ImageIndex, ImageManifest};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use super::ImageError;
use super::blobs::{digest_of, verify};
use super::host::host_platform;

/// Media types of a manifest of one image.
pub(super) const MANIFEST_TYPES: [&str; 2] = [
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
];
pub(super) const INDEX_TYPES: [&str; 2] = [
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
];

/// How many indexes one search reads. Each may count as a pull at the registry.
const MAX_INDEXES: usize = 8;

/// The media type of a plugin's config.
pub(super) const PLUGIN_CONFIG_TYPE: &str = "application/vnd.docker.plugin.v1+json";

/// Media types of image configs. Some builders set none, and old registries reported the type that a web server
/// guessed.
const CONFIG_TYPES: [&str; 6] = [
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    "application/octet-stream",
    "application/json",
    "text/html",
    "",
];

/// A manifest or an index as the registry sent it.
pub(super) struct FetchedManifest {
    pub digest: String,
    pub media_type: String,
    pub content: Vec<u8>,
}

/// A decoded manifest document.
pub(super) enum ParsedManifest {
    Manifest(Box<ImageManifest>),
    Index(Box<ImageIndex>),
}

/// Reads the manifest of one image.
pub(super) fn manifest_from(content: &[u8]) -> serde_json::Result<ImageManifest> {
    with_list(content, "layers")
}

/// Reads an index.
pub(super) fn index_from(content: &[u8]) -> serde_json::Result<ImageIndex> {
    with_list(content, "manifests")
}

/// Reads a document that has this list. Go writes `null` for one without entries.
fn with_list<T: DeserializeOwned>(content: &[u8], list: &str) -> serde_json::Result<T> {
    let mut document: Value = serde_json::from_slice(content)?;
    if let Some(entries @ Value::Null) = document.get_mut(list) {
        *entries = json!([]);
    }
    serde_json::from_value(document)
}

pub(super) fn parse(fetched: &FetchedManifest) -> Result<ParsedManifest, ImageError> {
    let bad = |error: serde_json::Error| ImageError::invalid("manifest", error);
    if INDEX_TYPES.contains(&fetched.media_type.as_str()) {
        return index_from(&fetched.content)
            .map(|index| ParsedManifest::Index(Box::new(index)))
            .map_err(bad);
    }
    let manifest = manifest_from(&fetched.content).map_err(bad)?;
    check_kind(manifest.config().media_type().as_ref())?;
    Ok(ParsedManifest::Manifest(Box::new(manifest)))
}

/// Refuses artifacts that are no images. Their configuration's media type tells.
fn check_kind(config_type: &str) -> Result<(), ImageError> {
    if config_type.starts_with("application/vnd.docker.ai.") {
        let why = "AI models are not yet supported by the Engine, please use \"docker model pull/run\" instead";
        return Err(ImageError::OtherKind(why.to_owned()));
    }
    if config_type == PLUGIN_CONFIG_TYPE {
        // The command line knows this text, and names the right command.
        let why = format!("Encountered remote {config_type:?}(plugin) when fetching");
        return Err(ImageError::OtherKind(why));
    }
    match CONFIG_TYPES.contains(&config_type) {
        true => Ok(()),
        false => Err(ImageError::OtherKind(format!(
            "unsupported media type {config_type}"
        ))),
    }
}

/// The digest of the entry of an index that runs best on a platform; on this host without one.
pub(super) fn choose(index: &ImageIndex, wanted: Option<&Platform>) -> Result<String, ImageError> {
    PlatformSearch::new(wanted).next_digest(index)
}

/// Searches an index, and the indexes nested in it, for the image of a platform. The caller fetches the documents.
pub(super) struct PlatformSearch<'a> {
    /// `None` asks for the platform of this host.
    wanted: Option<&'a Platform>,
    /// Digests of the fitting entries that were not tried yet, the best last.
    candidates: Vec<String>,
    /// The platforms of all entries so far, for the error.
    offered: BTreeSet<String>,
    index_count: usize,
}

impl<'a> PlatformSearch<'a> {
    pub fn new(wanted: Option<&'a Platform>) -> Self {
        Self {
            wanted,
            candidates: Vec::new(),
            offered: BTreeSet::new(),
            index_count: 0,
        }
    }

    /// The document to fetch after `index`: its best entry, or else the next best of the indexes above it.
    pub fn next_digest(&mut self, index: &ImageIndex) -> Result<String, ImageError> {
        self.index_count += 1;
        if self.index_count > MAX_INDEXES {
            return Err(ImageError::invalid("manifest", "too many nested indexes"));
        }
        let host = host_platform();
        let fits = self.wanted.unwrap_or(&host);
        let mut fitting = Vec::new();
        for entry in index.manifests() {
            let own = entry.platform().as_ref().map(platform_of);
            let distance = match &own {
                Some(own) => fits.distance_to(own),
                // An entry without a platform could be anything; an explicit match is preferred.
                None => Some(u32::MAX),
            };
            fitting.extend(distance.map(|distance| (distance, entry.digest().to_string())));
            // Attestations have no platform.
            let own = own.map(|own| own.to_string());
            self.offered
                .extend(own.filter(|own| !own.starts_with("unknown")));
        }
        fitting.sort_by_key(|(distance, _)| *distance);
        let best_last = fitting.into_iter().rev().map(|(_, digest)| digest);
        self.candidates.extend(best_last);
        self.candidates.pop().ok_or_else(|| ImageError::NoPlatform {
            wanted: self
                .wanted
                .map_or_else(|| Platform::host().to_string(), Platform::to_string),
            has: self.offered.iter().cloned().collect(),
        })
    }
}

fn platform_of(platform: &oci_spec::image::Platform) -> Platform {
    let variant = platform.variant().as_deref().unwrap_or_default();
    Platform::new(
        &platform.os().to_string(),
        &platform.architecture().to_string(),
        variant,
    )
}

/// Verifies a document and finds out what it is.
pub(super) fn fetched(
    reference: &Reference,
    content: Vec<u8>,
    claimed: &str,
) -> Result<FetchedManifest, ImageError> {
    #[derive(Deserialize)]
    struct Head {
        #[serde(rename = "mediaType", default)]
        media_type: String,
        #[serde(default)]
        manifests: Option<serde::de::IgnoredAny>,
        #[serde(rename = "schemaVersion", default)]
        schema: u32,
    }
    let digest = digest_of(&content);
    verify("manifest", reference.digest().unwrap_or(claimed), &digest)?;
    let head: Head =
        serde_json::from_slice(&content).map_err(|error| ImageError::invalid("manifest", error))?;
    if head.schema == 1 {
        return Err(ImageError::OtherKind(format!(
            "{reference} has a manifest of schema 1, which is not supported: build and push the image again with a current tool"
        )));
    }
    let media_type = match head {
        Head { media_type, .. } if !media_type.is_empty() => media_type,
        Head {
            manifests: Some(_), ..
        } => INDEX_TYPES[0].to_owned(),
        Head { .. } => MANIFEST_TYPES[0].to_owned(),
    };
    Ok(FetchedManifest {
        digest,
        media_type,
        content,
    })
}
