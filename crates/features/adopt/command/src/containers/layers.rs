//! Locates containers' writable layers for each of dockerd's storage drivers.

use std::fs;
use std::path::PathBuf;

use skep_files::FileError;

use crate::copies::{Form, Source};
use crate::error::Result;
use crate::host::Host;
use crate::images::ContainerdStore;

/// The supported storage drivers of dockerd's classic store, and where each keeps its layers.
const DRIVERS: [(&str, &str); 4] = [
    ("overlay2", "overlay2"),
    ("fuse-overlayfs", "fuse-overlayfs"),
    ("btrfs", "btrfs/subvolumes"),
    ("vfs", "vfs/dir"),
];

/// Finds writable layers in the store that the host uses.
#[derive(Debug)]
pub(super) enum WritableLayers<'a> {
    Classic(&'a Host),
    Containerd(Box<ContainerdStore>),
}

impl<'a> WritableLayers<'a> {
    pub fn of(host: &'a Host) -> Result<Self> {
        Ok(match &host.containerd {
            Some(root) => Self::Containerd(Box::new(ContainerdStore::open(root)?)),
            None => Self::Classic(host),
        })
    }

    /// A container's writable layer, if it has one.
    pub fn of_container(&self, id: &str) -> Result<Option<Source>> {
        let host = match self {
            Self::Classic(host) => host,
            Self::Containerd(store) => return Ok(store.folder(id)?.map(plain)),
        };
        let (Some(layer), Some(below)) =
            (folder(host, id, "mount-id")?, folder(host, id, "init-id")?)
        else {
            return Ok(None);
        };
        Ok(Some(match driver(host) {
            "overlay2" => plain(layer.join("diff")),
            "fuse-overlayfs" => Source {
                form: Form::Marked,
                ..plain(layer.join("diff"))
            },
            _ => Source {
                form: Form::Whole { below },
                ..plain(layer)
            },
        }))
    }

    /// All folders that removing a container would leave behind. containerd removes its own.
    pub fn folders(&self, id: &str) -> Result<Vec<PathBuf>> {
        let Self::Classic(host) = self else {
            return Ok(Vec::new());
        };
        let found = [folder(host, id, "mount-id")?, folder(host, id, "init-id")?];
        let folders = found.into_iter().flatten().chain([notes(host, id)]);
        Ok(folders.filter(|folder| folder.exists()).collect())
    }
}

/// Whether this storage driver's writable layers can be read.
pub(super) fn is_known(host: &Host) -> bool {
    let driver = driver(host);
    match host.containerd {
        Some(_) => driver == "overlayfs",
        None => DRIVERS.iter().any(|(known, _)| *known == driver),
    }
}

pub(super) fn driver(host: &Host) -> &str {
    host.info["Driver"].as_str().unwrap_or_default()
}

fn plain(folder: PathBuf) -> Source {
    Source {
        folder,
        form: Form::Plain,
        owners: None,
    }
}

/// Where dockerd records which layers a container has.
fn notes(host: &Host, id: &str) -> PathBuf {
    let images = host.docker.join("image").join(driver(host));
    images.join("layerdb/mounts").join(id)
}

/// The layer that such a record names.
fn folder(host: &Host, id: &str, note: &str) -> Result<Option<PathBuf>> {
    let note = notes(host, id).join(note);
    let known = DRIVERS.iter().find(|(name, _)| *name == driver(host));
    let Some((_, layers)) = known.filter(|_| note.exists()) else {
        return Ok(None);
    };
    let name = fs::read_to_string(&note).map_err(FileError::on("read", &note))?;
    Ok(Some(host.docker.join(layers).join(name.trim())))
}
