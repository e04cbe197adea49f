//! Describes this node's volumes and directories for the managers. All of it blocks.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use skep_engine::volume::{ANONYMOUS, DRIVER, Volumes};
use skep_objects::INCOMING_LABEL;
use skep_objects::api::volume::Volume;
use skep_objects::volume_moves::Content;

/// The entries of a directory whose times count.
const MAX_ENTRIES: usize = 100;

/// None if there is no such path.
pub fn of_path(path: &Path) -> Option<Content> {
    match read(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            None
        }
        // What cannot be read may be data.
        other => Some(other.unwrap_or_default()),
    }
}

fn read(path: &Path) -> io::Result<Content> {
    let own = path.metadata()?;
    let mut content = Content {
        modified: own.ctime(),
        is_empty: own.is_dir(),
        is_remote: false,
    };
    if own.is_dir() {
        for entry in path.read_dir()?.take(MAX_ENTRIES) {
            content.is_empty = false;
            content.modified = content
                .modified
                .max(entry?.metadata().map_or(0, |it| it.ctime()));
        }
    }
    Ok(content)
}

/// None unless a service can mount the volume by this name, and it is not a replicated one.
pub fn of_volume(volumes: &Volumes, name: &str) -> Option<Content> {
    let volume = volumes.stored(name)?;
    let is_replicated = volume.driver == DRIVER && volume.scope == "global";
    if has_label(&volume, ANONYMOUS) || has_label(&volume, INCOMING_LABEL) || is_replicated {
        return None;
    }
    if is_remote(&volume) {
        return Some(Content {
            is_remote: true,
            ..Content::default()
        });
    }
    let mut content = of_path(volume.mountpoint.as_ref()).unwrap_or_default();
    // An image may not be mounted, and a running container may write at any time.
    content.is_empty &= volume.driver != DRIVER && volumes.users_of(name).is_empty();
    Some(content)
}

pub fn has_label(volume: &Volume, label: &str) -> bool {
    volume
        .labels
        .as_ref()
        .is_some_and(|it| it.contains_key(label))
}

/// Whether a plugin, a file server or a device has its files.
pub fn is_remote(volume: &Volume) -> bool {
    let has_device = volume
        .options
        .as_ref()
        .is_some_and(|it| it.contains_key("device"));
    has_device || !["local", DRIVER].contains(&&*volume.driver)
}
