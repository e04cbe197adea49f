//! `docker save`: an archive that both Docker and OCI tools read.

use std::io::Write;

use serde_json::{Value, json};
use skep_objects::api::encode::parse_time;
use skep_objects::platform::Platform;
use skep_objects::reference::Reference;

use super::ImageError;
use super::blobs::digest_of;
use super::image::Image;
use super::image_archive::{ImageArchive, NO_TIME, blob_name};
use super::manifest::INDEX_TYPES;
use super::pins::PinnedImage;
use super::store::Images;
use crate::pipe::{self, Reader};

impl Images {
    /// Like [`Images::save`], but returns a reader. An incomplete archive ends with an error.
    pub fn save_stream(&self, names: Vec<String>) -> Result<Reader, ImageError> {
        let images = self.clone();
        pipe::fill(move |to| images.save(&names, to)).map_err(|source| ImageError::Stream {
            what: "open a pipe",
            source,
        })
    }

    /// Writes images, by name or id, as one archive. Blocks on the writer. A name brings its tag.
    pub fn save(&self, names: &[String], to: impl Write) -> Result<(), ImageError> {
        let mut wanted: Vec<(Image, Vec<Reference>)> = Vec::new();
        let mut pins = Vec::new();
        for (image, tags) in self.images_named(names)? {
            let pinned = self.pinned(image.id())?;
            let image = pinned.image.clone();
            pins.push(pinned);
            match wanted
                .iter_mut()
                .find(|(known, _)| known.id() == image.id())
            {
                Some((_, known)) => known.extend(tags),
                None => wanted.push((image, tags)),
            }
        }
        self.write_images(&wanted, to)
    }

    /// One image with names of its own, whatever it is called here. An incomplete archive ends with an error.
    pub fn save_as(
        &self,
        pinned: PinnedImage,
        names: Vec<Reference>,
    ) -> Result<Reader, ImageError> {
        let (images, image) = (self.clone(), pinned.image.clone());
        let write = move |to| {
            let _pinned = pinned;
            images.write_images(&[(image, names)], to)
        };
        pipe::fill(write).map_err(|source| ImageError::Stream {
            what: "open a pipe",
            source,
        })
    }

    /// Saves images of several platforms as one, with their attestations, in the OCI layout. An incomplete archive ends
    /// with an error.
    pub fn save_index_as(
        &self,
        pinned: Vec<PinnedImage>,
        names: Vec<Reference>,
    ) -> Result<Reader, ImageError> {
        let images = self.clone();
        let write = move |to| {
            let all: Vec<Image> = pinned.iter().map(|it| it.image.clone()).collect();
            images.write_index(&all, &names, to)
        };
        pipe::fill(write).map_err(|source| ImageError::Stream {
            what: "open a pipe",
            source,
        })
    }

    fn write_index(
        &self,
        all: &[Image],
        names: &[Reference],
        to: impl Write,
    ) -> Result<(), ImageError> {
        let documents = self.index_documents(all)?;
        let index = documents.index;
        let mut archive = ImageArchive::new(to);
        archive.directory("blobs/")?;
        archive.directory("blobs/sha256/")?;
        for record in all.iter().map(|image| &image.record) {
            for layer in &record.layers {
                archive.layer(self, layer, NO_TIME)?;
            }
            for blob in [record.config(), &record.manifest] {
                archive.blob(self, blob, NO_TIME)?;
            }
        }
        for document in documents.blobs.iter().chain(&documents.manifests) {
            archive.bytes(&blob_name(&digest_of(document)), document)?;
        }
        let digest = digest_of(&index);
        let entry = json!({"mediaType": INDEX_TYPES[0], "digest": digest, "size": index.len()});
        archive.bytes(&blob_name(&digest), &index)?;
        let entries: Vec<Value> = match names.is_empty() {
            true => vec![entry],
            false => names
                .iter()
                .map(|name| named_entry(entry.clone(), name))
                .collect(),
        };
        let top = json!({
            "schemaVersion": 2,
            "mediaType": INDEX_TYPES[0],
            "manifests": entries,
        });
        archive.document("index.json", &top)?;
        archive.document("oci-layout", &json!({"imageLayoutVersion": "1.0.0"}))?;
        archive.finish()
    }

    fn write_images(
        &self,
        wanted: &[(Image, Vec<Reference>)],
        to: impl Write,
    ) -> Result<(), ImageError> {
        let mut archive = ImageArchive::new(to);
        let mut index = Vec::new();
        let mut manifest = Vec::new();
        archive.directory("blobs/")?;
        archive.directory("blobs/sha256/")?;
        for (image, tags) in wanted {
            let created = image.config.created.as_deref().and_then(parse_time);
            let created = created.and_then(|at| u64::try_from(at.unix_timestamp()).ok());
            let record = &image.record;
            for layer in &record.layers {
                archive.layer(self, layer, created.unwrap_or(NO_TIME))?;
            }
            for blob in [record.config(), &record.manifest] {
                archive.blob(self, blob, created.unwrap_or(NO_TIME))?;
            }
            index.extend(index_entries(self, image, tags)?);
            manifest.push(json!({
                "Config": blob_name(image.record.config()),
                "RepoTags": tags.iter().map(Reference::familiar).collect::<Vec<_>>(),
                "Layers": image.record.layers.iter().map(|layer| blob_name(&layer.blob)).collect::<Vec<_>>(),
            }));
        }
        let index = json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.index.v1+json",
            "manifests": index,
        });
        archive.document("index.json", &index)?;
        archive.document("manifest.json", &Value::Array(manifest))?;
        archive.document("oci-layout", &json!({"imageLayoutVersion": "1.0.0"}))?;
        archive.finish()?;
        for (image, _) in wanted {
            let labels = image.config.labels().unwrap_or_default();
            self.emit("save", image.id(), image.id(), labels);
        }
        Ok(())
    }
}

impl Images {
    /// Images by the names given, each with the tags that go along. A name without a tag means all tags
    /// of its repository.
    fn images_named(&self, names: &[String]) -> Result<Vec<(Image, Vec<Reference>)>, ImageError> {
        let mut wanted = Vec::new();
        for name in names {
            let reference = Reference::parse(name).ok();
            if let Some(repository) = reference
                .as_ref()
                .filter(|reference| reference.tag().is_none() && reference.digest().is_none())
            {
                let name = repository.canonical_name();
                let mut found = false;
                for image in self.list() {
                    let ours = image.tags.iter().filter(|tag| tag.canonical_name() == name);
                    let tags: Vec<Reference> = ours.cloned().collect();
                    if !tags.is_empty() {
                        found = true;
                        wanted.push((image, tags));
                    }
                }
                if found {
                    continue;
                }
            }
            let image = self.resolve(name)?;
            let tags = reference.filter(|reference| image.tags.contains(reference));
            wanted.push((image, tags.into_iter().collect()));
        }
        Ok(wanted)
    }

    /// Fails unless the names exist, each image is for one of the platforms, and each platform has an image. A name leads
    /// to the image of one platform here.
    pub fn check_saved(&self, names: &[String], platforms: &[Platform]) -> Result<(), ImageError> {
        let mut all = Vec::new();
        for name in names {
            let found = self.images_named(std::slice::from_ref(name))?;
            all.extend(found.into_iter().map(|(image, _)| (name, image)));
        }
        let check = |(name, image): &(&String, Image), platform: &Platform| {
            image.check_platform(name, Some(platform))
        };
        for image in &all {
            platforms
                .iter()
                .map(|it| check(image, it))
                .reduce(Result::or)
                .transpose()?;
        }
        for platform in platforms {
            all.iter()
                .map(|it| check(it, platform))
                .reduce(Result::or)
                .transpose()?;
        }
        Ok(())
    }
}

/// One entry a tag; one without a name where there is none.
fn index_entries(
    images: &Images,
    image: &Image,
    tags: &[Reference],
) -> Result<Vec<Value>, ImageError> {
    let size = images.0.blobs.size(&image.record.manifest)?;
    let entry = json!({
        "mediaType": image.record.manifest_type,
        "digest": image.record.manifest,
        "size": size,
    });
    if tags.is_empty() {
        return Ok(vec![entry]);
    }
    Ok(tags
        .iter()
        .map(|tag| named_entry(entry.clone(), tag))
        .collect())
}

fn named_entry(mut entry: Value, tag: &Reference) -> Value {
    entry["annotations"] = json!({
        "io.containerd.image.name": tag.to_string(),
        "org.opencontainers.image.ref.name": tag.tag().unwrap_or("latest"),
    });
    entry
}
