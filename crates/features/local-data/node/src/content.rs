//! Describes this node's volumes and directories for the managers. All of it blocks.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use skep_engine::volume::{ANONYMOUS, DRIVER, Volumes};
use skep_objects::INCOMING_LABEL;
use skep_objects::api::volume::Volume;
use skep_objects::local_data::storage::Storage;
use skep_objects::volume_moves::Content;
use skep_runtime::device_mount::is_mounted;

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
        ..Content::default()
    };
    if own.is_dir() {
        for entry in path.read_dir()?.take(MAX_ENTRIES) {
            let entry = entry?;
            // A new file system has it.
            content.is_empty &= entry.file_name() == "lost+found";
            content.modified = content
                .modified
                .max(entry.metadata().map_or(0, |it| it.ctime()));
        }
    }
    Ok(content)
}

/// None unless a service can mount the volume by this name now, and it is not a replicated one.
pub fn of_volume(volumes: &Volumes, name: &str) -> Option<Content> {
    let volume = volumes.stored(name)?;
    let is_replicated = volume.driver == DRIVER && volume.scope == "global";
    let is_incomplete = has_label(&volume, INCOMING_LABEL) || volumes.is_incomplete(name);
    if has_label(&volume, ANONYMOUS) || is_incomplete || is_replicated {
        return None;
    }
    let storage = storage_of(&volume);
    if storage != Storage::Volume {
        // Its files are not looked at, because a file server may hang.
        return Some(Content {
            is_remote: true,
            is_host_path: storage == Storage::HostPath,
            ..Content::default()
        });
    }
    let mut content = match of_path(volume.mountpoint.as_ref()) {
        Some(content) => content,
        None if volume.driver == DRIVER => Content::default(),
        None => return None,
    };
    content.is_used = !volumes.users_of(name).is_empty();
    // An image may not be mounted, and a running container may write at any time.
    content.is_empty &= volume.driver != DRIVER && !content.is_used;
    Some(content)
}

/// Whether the engine still lists a volume whose directory is gone.
pub fn has_lost_directory(volumes: &Volumes, name: &str) -> bool {
    let volume = volumes
        .stored(name)
        .filter(|volume| volume.driver == "local");
    volume.is_some_and(|volume| of_path(volume.mountpoint.as_ref()).is_none())
}

pub fn has_label(volume: &Volume, label: &str) -> bool {
    volume
        .labels
        .as_ref()
        .is_some_and(|it| it.contains_key(label))
}

/// Where the files of a volume of this host alone are. Only an ordinary [`Storage::Volume`] can be copied or replaced.
pub fn storage_of(volume: &Volume) -> Storage {
    if volume.driver == DRIVER {
        return Storage::Volume;
    }
    let options = volume.options.clone().unwrap_or_default();
    let directory = Path::new(&volume.mountpoint);
    let is_redirected = || directory.is_symlink() || is_mounted(directory);
    match Storage::of_driver(&volume.driver, &options) {
        Storage::Volume if is_redirected() => Storage::HostPath,
        // Options such as `size` leave the files in the engine's directory.
        Storage::Other if volume.driver == "local" && !options.contains_key("device") => {
            Storage::Volume
        }
        storage => storage,
    }
}
