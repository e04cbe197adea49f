//! Reads images from dockerd's classic store with the `overlay2` driver.
//!
//! ```text
//! image/overlay2/repositories.json              names, and the ids that they lead to
//! image/overlay2/imagedb/content/sha256/<id>    configurations; of steps of builds too
//! image/overlay2/layerdb/sha256/<chain id>/     what is known of a layer above others
//! overlay2/<cache id>/diff                      its files
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use skep_files::FileError;
use skep_image::{ForeignArchive, ImageConfig};
use skep_objects::reference::Reference;

use super::found::{Found, FoundImage, FoundLayer, json};
use crate::error::{AdoptError, Result};

/// dockerd's image store below a data root.
#[derive(Debug)]
pub(crate) struct ClassicStore<'a> {
    root: &'a Path,
    images: PathBuf,
}

impl<'a> ClassicStore<'a> {
    pub fn new(root: &'a Path) -> Self {
        let images = root.join("image/overlay2");
        Self { root, images }
    }

    /// Names of each image, by its id.
    pub fn names(&self) -> Result<BTreeMap<String, Vec<Reference>>> {
        let path = self.images.join("repositories.json");
        let mut names: BTreeMap<String, Vec<Reference>> = BTreeMap::new();
        if !path.exists() {
            return Ok(names);
        }
        let document = json(&path)?;
        let repositories = document["Repositories"].as_object().into_iter().flatten();
        let all = repositories.flat_map(|(_, names)| names.as_object().into_iter().flatten());
        for (name, id) in all {
            if let (Ok(name), Some(id)) = (Reference::parse(name), id.as_str()) {
                names.entry(id.to_owned()).or_default().push(name);
            }
        }
        Ok(names)
    }

    /// Images that are tagged or used by a container, each with an error if it cannot be migrated.
    pub fn images(&self, used: &BTreeSet<String>) -> Result<Vec<Found>> {
        let mut wanted = self.names()?;
        for id in used {
            wanted.entry(id.clone()).or_default();
        }
        let found = wanted.into_iter().map(|(id, names)| {
            let image = self.image(&id, names.clone());
            image.map_err(|error| {
                let name = names.first().map(Reference::familiar);
                (name.unwrap_or(id), error)
            })
        });
        Ok(found.collect())
    }

    fn image(&self, id: &str, names: Vec<Reference>) -> Result<FoundImage> {
        let hex = id.trim_start_matches("sha256:");
        let file = self.images.join("imagedb/content/sha256").join(hex);
        let text = fs::read(&file).map_err(FileError::on("read", &file))?;
        let config = ImageConfig::decode(&text)?;
        let mut layers: Vec<FoundLayer> = Vec::new();
        let mut below: Option<String> = None;
        for diff_id in &config.rootfs.diff_ids {
            let chain = chain_id(below.as_deref(), diff_id);
            layers.push(self.layer(&chain, diff_id)?);
            below = Some(chain);
        }
        let metadata = self.images.join("imagedb/metadata/sha256").join(hex);
        Ok(FoundImage {
            id: id.to_owned(),
            config: id.to_owned(),
            blobs: vec![(id.to_owned(), file)],
            layers,
            names,
            last_tagged: fs::read_to_string(metadata.join("lastUpdated")).ok(),
            ..FoundImage::default()
        })
    }

    fn layer(&self, chain: &str, diff_id: &str) -> Result<FoundLayer> {
        let hex = chain.trim_start_matches("sha256:");
        let known = self.images.join("layerdb/sha256").join(hex);
        let read = |name: &str| {
            let path = known.join(name);
            let text = fs::read_to_string(&path).map_err(FileError::on("read", &path))?;
            Ok::<_, AdoptError>(text.trim().to_owned())
        };
        if read("diff")? != diff_id {
            return Err(AdoptError::content(
                known,
                "the record belongs to another layer",
            ));
        }
        let dir = self
            .root
            .join("overlay2")
            .join(read("cache-id")?)
            .join("diff");
        fs::metadata(&dir).map_err(FileError::on("stat", &dir))?;
        Ok(FoundLayer {
            diff_id: diff_id.to_owned(),
            archive: ForeignArchive::Notes(known.join("tar-split.json.gz")),
            dir: Some(dir),
            bytes: read("size")?.parse().unwrap_or(0),
        })
    }
}

/// The chain id of a layer. That of the lowest layer is its own digest.
pub(crate) fn chain_id(below: Option<&str>, diff_id: &str) -> String {
    match below {
        None => diff_id.to_owned(),
        Some(below) => {
            let both = Sha256::digest(format!("{below} {diff_id}"));
            format!("sha256:{}", hex::encode(both))
        }
    }
}
