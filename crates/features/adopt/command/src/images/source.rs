//! Lists dockerd's images, and decides whether skep links or exports them.

use std::collections::BTreeSet;
use std::path::Path;

use super::classic::ClassicStore;
use super::containerd::ContainerdStore;
use super::export::{self, ListedImage};
use super::found::{FoundImage, json};
use crate::error::{AdoptError, Result};
use crate::host::Host;

/// The images of a host, and the names of those that cannot be migrated, with the reason.
#[derive(Debug)]
pub(crate) struct FoundImages {
    pub source: Source,
    pub left: Vec<(String, AdoptError)>,
}

#[derive(Debug)]
pub(crate) enum Source {
    /// Folders that skep can link.
    Folders(Vec<FoundImage>),
    /// dockerd has to export them, because of its storage format.
    Exported {
        /// The beginning of a sentence.
        why: String,
        images: Vec<ListedImage>,
    },
}

impl Source {
    /// Ids of all images.
    pub fn ids(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        match self {
            Self::Folders(images) => Box::new(images.iter().map(|image| image.id.as_str())),
            Self::Exported { images, .. } => Box::new(images.iter().map(|image| image.id.as_str())),
        }
    }
}

/// The folder of the store that dockerd uses: its own, or containerd's.
pub(super) fn root(host: &Host) -> &Path {
    host.containerd.as_deref().unwrap_or(&host.docker)
}

/// Reads the current state, in [`root`] or another mount of it.
pub(super) fn read(host: &Host, root: &Path) -> Result<FoundImages> {
    let used = used_images(&host.docker)?;
    if let Some(why) = foreign_form(host) {
        let images = export::list(host, &used)?;
        return Ok(FoundImages {
            source: Source::Exported { why, images },
            left: Vec::new(),
        });
    }
    let found = match &host.containerd {
        Some(_) => ContainerdStore::open(root)?.images(&used)?,
        None => ClassicStore::new(root).images(&used)?,
    };
    let (mut images, mut left) = (Vec::new(), Vec::new());
    for found in found {
        match found {
            Ok(image) => images.push(image),
            Err(why) => left.push(why),
        }
    }
    Ok(FoundImages {
        source: Source::Folders(images),
        left,
    })
}

/// Why dockerd has to save its images, if so.
pub(super) fn foreign_form(host: &Host) -> Option<String> {
    if host.containerd.is_some() {
        return None;
    }
    let driver = host.info["Driver"].as_str().unwrap_or_default();
    let options = host.info["SecurityOptions"].as_array();
    let mut options = options.into_iter().flatten();
    if driver != "overlay2" {
        return Some(format!("Docker uses {driver}: "));
    }
    let is_remapped = options.any(|option| option == "name=userns");
    is_remapped.then(|| "Docker uses userns-remap: ".to_owned())
}

/// Ids of the images that containers were made from.
pub(super) fn used_images(docker: &Path) -> Result<BTreeSet<String>> {
    let folder = docker.join("containers");
    let mut used = BTreeSet::new();
    for container in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        if container.path().is_file() {
            // A file of the user's, in a data root that is shared.
            continue;
        }
        let config = match json(&container.path().join("config.v2.json")) {
            // It was removed meanwhile, or is being made.
            Err(error) if error.is_missing() => continue,
            read => read?,
        };
        used.extend(config["Image"].as_str().map(str::to_owned));
    }
    Ok(used)
}
