//! Reads images from containerd's store, which dockerd uses by default since release 29, and optionally before.
//!
//! ```text
//! io.containerd.metadata.v1.bolt/meta.db           names and what they lead to; what the snapshot of a layer is called
//! io.containerd.content.v1.content/blobs/sha256/   manifests, configurations and layers, as they came
//! io.containerd.snapshotter.v1.overlayfs/          metadata.db: the number of a snapshot; snapshots/<number>/fs: its files
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use skep_image::{ForeignArchive, ImageConfig, host_platform};
use skep_objects::api::encode::unix_time;
use skep_objects::platform::Platform;
use skep_objects::reference::{Reference, is_digest};

use super::classic::chain_id;
use super::found::{Found, FoundImage, FoundLayer, json};
use crate::bolt::Bolt;
use crate::error::{AdoptError, Result};

/// Where dockerd has its images among those of others.
const NAMESPACE: &str = "moby";
/// The name prefix of untagged images.
const DANGLING: &str = "moby-dangling@";
/// Go counts seconds from the year 1.
const YEAR_1970: i64 = 62_135_596_800;

/// An OCI descriptor in a manifest or an index.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    digest: String,
    #[serde(default)]
    media_type: String,
    #[serde(default)]
    size: u64,
    #[serde(default)]
    platform: Option<NamedPlatform>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Deserialize)]
struct NamedPlatform {
    #[serde(default)]
    os: String,
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    variant: String,
}

/// An index has manifests, a manifest a configuration and layers.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    #[serde(default)]
    manifests: Option<Vec<Descriptor>>,
    #[serde(default)]
    config: Option<Descriptor>,
    #[serde(default)]
    layers: Option<Vec<Descriptor>>,
}

/// containerd's store below its root.
#[derive(Debug)]
pub(crate) struct ContainerdStore {
    root: PathBuf,
    meta: Bolt,
    /// Snapshots of the only driver whose folders skep can use; none where another one is used.
    snapshots: Option<Bolt>,
}

/// A manifest or an index, and the names that lead to it.
#[derive(Debug, Default)]
struct Target {
    names: Vec<Reference>,
    last_tagged: Option<String>,
    media_type: String,
}

impl ContainerdStore {
    pub fn open(root: &Path) -> Result<Self> {
        let snapshots = root.join("io.containerd.snapshotter.v1.overlayfs/metadata.db");
        let snapshots = match Bolt::open(&snapshots) {
            Err(error) if error.is_missing() => None,
            read => Some(read?),
        };
        Ok(Self {
            root: root.to_owned(),
            meta: Bolt::open(&root.join("io.containerd.metadata.v1.bolt/meta.db"))?,
            snapshots,
        })
    }

    /// Images that are tagged or used by a container, each with an error if it cannot be migrated.
    pub fn images(&self, used: &BTreeSet<String>) -> Result<Vec<Found>> {
        let mut found = Vec::new();
        for (digest, target) in self.targets(used)? {
            let name = target.names.first().map(Reference::familiar);
            match self.of_target(&digest, target) {
                Ok(images) => found.extend(images.into_iter().map(Ok)),
                Err(error) => found.push(Err((name.unwrap_or(digest), error))),
            }
        }
        Ok(found)
    }

    /// Manifests and indexes with their names.
    fn targets(&self, used: &BTreeSet<String>) -> Result<BTreeMap<String, Target>> {
        let mut targets: BTreeMap<String, Target> = BTreeMap::new();
        let Some(images) = self.meta.bucket(["v1", NAMESPACE, "images"])? else {
            return Ok(targets);
        };
        for image in images.iter() {
            let (name, _) = image?;
            let Some(image) = images.bucket(name)? else {
                continue;
            };
            let Some(target) = image.bucket("target")? else {
                continue;
            };
            let name = String::from_utf8_lossy(name);
            let digest = target.text("digest")?.unwrap_or_default().to_owned();
            if !is_digest(&digest) || (name.starts_with(DANGLING) && !used.contains(&digest)) {
                continue;
            }
            let known = targets.entry(digest.clone()).or_default();
            known.media_type = target.text("mediatype")?.unwrap_or_default().to_owned();
            known.last_tagged = image.get("updatedat")?.and_then(time);
            if name.starts_with(DANGLING) {
                continue;
            }
            if let Ok(name) = Reference::parse(&name) {
                known.names.extend(name.with_digest(&digest).ok());
                known.names.extend(name.tag().is_some().then_some(name));
            }
        }
        Ok(targets)
    }

    /// The image of a manifest, or those of an index whose content is present. The best match for this host's platform
    /// gets the name.
    fn of_target(&self, digest: &str, target: Target) -> Result<Vec<FoundImage>> {
        let document = self.document(digest)?;
        let Some(manifests) = &document.manifests else {
            let manifest = (digest, target.media_type.as_str());
            let image = self.of_manifest(manifest, &document)?;
            return Ok(vec![named(image, digest, target)]);
        };
        let host = host_platform();
        let mut images = Vec::new();
        let mut missing = None;
        for entry in manifests {
            if entry.annotations.contains_key("vnd.docker.reference.type") {
                continue;
            }
            let image = self.document(&entry.digest).and_then(|document| {
                self.of_manifest((&entry.digest, &entry.media_type), &document)
            });
            match image {
                Ok(mut image) => {
                    image.statements = self.statements(&entry.digest, manifests);
                    let distance = entry.platform.as_ref().and_then(|own| {
                        host.distance_to(&Platform::new(&own.os, &own.architecture, &own.variant))
                    });
                    images.push((distance.unwrap_or(u32::MAX), image));
                }
                // This platform was not pulled.
                Err(error) => missing = Some(error),
            }
        }
        images.sort_by_key(|(distance, _)| *distance);
        let mut images = images.into_iter().map(|(_, image)| image);
        let Some(best) = images.next() else {
            let nothing = || AdoptError::Refused("its index lists no image".to_owned());
            return Err(missing.unwrap_or_else(nothing));
        };
        let others: Vec<FoundImage> = images
            .map(|mut image| {
                let names = target.names.iter();
                let names = names.filter_map(|name| name.with_digest(&image.id).ok());
                image.names = names.collect();
                image
            })
            .collect();
        let mut all = vec![named(best, digest, target)];
        all.extend(others);
        Ok(all)
    }

    fn of_manifest(
        &self,
        (digest, media_type): (&str, &str),
        manifest: &Document,
    ) -> Result<FoundImage> {
        let cut = || AdoptError::content(self.blob(digest), "not an image manifest");
        let config = manifest.config.as_ref().ok_or_else(cut)?;
        let text = std::fs::read(self.blob(&config.digest));
        let text = text.map_err(skep_files::FileError::on("read", self.blob(&config.digest)))?;
        let diff_ids = ImageConfig::decode(&text)?.rootfs.diff_ids;
        let blobs = manifest.layers.as_deref().unwrap_or_default();
        if blobs.len() != diff_ids.len() {
            return Err(cut());
        }
        let mut found = FoundImage {
            id: digest.to_owned(),
            config: config.digest.clone(),
            manifest: Some((digest.to_owned(), media_type.to_owned())),
            ..FoundImage::default()
        };
        let mut below: Option<String> = None;
        for (diff_id, blob) in diff_ids.iter().zip(blobs) {
            let chain = chain_id(below.as_deref(), diff_id);
            found.layers.push(FoundLayer {
                diff_id: diff_id.clone(),
                archive: ForeignArchive::Blob {
                    digest: blob.digest.clone(),
                    media_type: blob.media_type.clone(),
                },
                dir: self.folder(&chain)?,
                // The blob, and its files, which are about twice as large.
                bytes: 3 * blob.size,
            });
            below = Some(chain);
        }
        let digests = blobs.iter().map(|blob| blob.digest.as_str());
        for digest in digests.chain([digest, &config.digest]) {
            let file = self.blob(digest);
            std::fs::metadata(&file).map_err(skep_files::FileError::on("stat", &file))?;
            found.blobs.push((digest.to_owned(), file));
        }
        Ok(found)
    }

    /// The attestations that an index has for one of its images: provenance and SBOM.
    fn statements(&self, image: &str, manifests: &[Descriptor]) -> Vec<PathBuf> {
        let about = |entry: &&Descriptor| {
            let of = entry.annotations.get("vnd.docker.reference.digest");
            of.is_some_and(|of| of == image)
        };
        let documents = manifests.iter().filter(about);
        let documents = documents.filter_map(|entry| self.document(&entry.digest).ok());
        let layers = documents.flat_map(|document| document.layers.unwrap_or_default());
        let files = layers.map(|layer| self.blob(&layer.digest));
        files.filter(|file| file.exists()).collect()
    }

    /// The files of a snapshot, by the chain of a layer or the id of a container; none where there is none.
    pub fn folder(&self, chain: &str) -> Result<Option<PathBuf>> {
        let Some(snapshots) = &self.snapshots else {
            return Ok(None);
        };
        let known = ["v1", NAMESPACE, "snapshots", "overlayfs", chain];
        let Some(known) = self.meta.bucket(known)? else {
            return Ok(None);
        };
        let name = known.text("name")?.unwrap_or_default();
        let Some(snapshot) = snapshots.bucket(["v1", "snapshots", name])? else {
            return Ok(None);
        };
        let number = snapshot.get("id")?.and_then(varint);
        let folder = number.map(|number| {
            let folder = "io.containerd.snapshotter.v1.overlayfs/snapshots";
            self.root.join(folder).join(number.to_string()).join("fs")
        });
        Ok(folder.filter(|folder| folder.exists()))
    }

    fn document(&self, digest: &str) -> Result<Document> {
        let path = self.blob(digest);
        let document = json(&path)?;
        serde_json::from_value(document).map_err(|error| AdoptError::content(path, error))
    }

    fn blob(&self, digest: &str) -> PathBuf {
        let blobs = self
            .root
            .join("io.containerd.content.v1.content/blobs/sha256");
        blobs.join(digest.trim_start_matches("sha256:"))
    }
}

/// Users know an image by the digest that its names point to.
fn named(image: FoundImage, id: &str, target: Target) -> FoundImage {
    FoundImage {
        id: id.to_owned(),
        names: target.names,
        last_tagged: target.last_tagged,
        ..image
    }
}

/// A number of Go's `binary.PutUvarint`.
fn varint(bytes: &[u8]) -> Option<u64> {
    let mut number = 0_u64;
    for (at, byte) in bytes.iter().enumerate().take(10) {
        number |= u64::from(byte & 0x7f).checked_shl(u32::try_from(7 * at).ok()?)?;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

/// A time of Go's `MarshalBinary`: version, seconds, nanoseconds, offset; big endian.
fn time(bytes: &[u8]) -> Option<String> {
    let seconds = i64::from_be_bytes(*bytes.get(1..)?.first_chunk()?);
    let nanos = i32::from_be_bytes(*bytes.get(9..)?.first_chunk()?);
    Some(unix_time(seconds.checked_sub(YEAR_1970)?, nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_read_as_go_writes_them() {
        assert_eq!(varint(&[0x08]), Some(8));
        assert_eq!(varint(&[0xac, 0x02]), Some(300));
        assert_eq!(varint(&[0x80]), None);
        let written = b"\x01\x00\x00\x00\x0e\xe2\xbc:<\x01Q\xaf>\xff\xff";
        let time = time(written).unwrap();
        assert!(time.starts_with("2026-12-22T09:30:"), "{time}");
        assert!(super::time(b"\x01").is_none());
    }
}
