//! Describes this node's volumes and directories for the managers. All of it blocks.

use std::collections::VecDeque;
use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use skep_engine::adopted::AdoptedVolume;
use skep_engine::volume::{ANONYMOUS, DRIVER, RESTORED, Volumes};
use skep_objects::api::volume::Volume;
use skep_objects::local_data::storage::Storage;
use skep_objects::volume_moves::Content;
use skep_objects::{BACKUP_SECRET_LABEL, INCOMING_LABEL};
use skep_runtime::device_mount::is_mounted;

/// The entries of a host's directory whose times count.
const MAX_ENTRIES: usize = 100;
/// The same for a volume, with those of its subdirectories, the highest first.
const MAX_VOLUME_ENTRIES: usize = 1000;

/// What the managers are told about a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub content: Content,
    /// The managers keep this secret from being removed.
    pub backup_secret: Option<String>,
}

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

/// When a volume's files last changed, in seconds since 1970. What cannot be read does not count.
fn last_change(directory: &Path) -> i64 {
    let ctime = |file: &Metadata| (file.ctime(), file.ctime_nsec());
    let marker = directory.with_file_name(AdoptedVolume::MARKER).metadata();
    let migrated_at = marker.ok().as_ref().map(ctime);
    // `skep adopt` renames or copies the files, which changes their `ctime` and keeps their `mtime`.
    let changed = |file: &Metadata| {
        if Some(ctime(file)) <= migrated_at {
            file.mtime().min(file.ctime())
        } else {
            file.ctime()
        }
    };
    let mut last = directory.metadata().map_or(0, |own| changed(&own));
    let mut unread = VecDeque::from([directory.to_owned()]);
    let mut left = MAX_VOLUME_ENTRIES;
    while left > 0
        && let Some(next) = unread.pop_front()
    {
        for entry in next.read_dir().into_iter().flatten().flatten().take(left) {
            left -= 1;
            let Ok(file) = entry.metadata() else {
                continue;
            };
            last = last.max(changed(&file));
            if file.is_dir() {
                unread.push_back(entry.path());
            }
        }
    }
    last
}

/// None unless a service can mount the volume by this name now, and it is not a replicated one.
pub fn describe(volumes: &Volumes, name: &str) -> Option<Description> {
    let volume = volumes.stored(name)?;
    let labels = volume.labels.as_ref();
    let secret = labels.and_then(|labels| labels.get(BACKUP_SECRET_LABEL));
    Some(Description {
        content: of_volume(volumes, &volume)?,
        backup_secret: secret.map(|secret| secret.trim().to_owned()),
    })
}

fn of_volume(volumes: &Volumes, volume: &Volume) -> Option<Content> {
    let name = &volume.name;
    let is_replicated = volume.driver == DRIVER && volume.scope == "global";
    let is_incomplete = has_label(volume, INCOMING_LABEL);
    if has_label(volume, ANONYMOUS) || is_incomplete || is_replicated {
        return None;
    }
    let storage = storage_of(volume);
    if storage != Storage::Volume {
        // Its files are not looked at, because a file server may hang.
        return Some(Content {
            is_remote: true,
            is_host_path: storage == Storage::HostPath,
            ..Content::default()
        });
    }
    let mut content = match of_path(volume.mountpoint.as_ref()) {
        Some(content) => Content {
            modified: last_change(volume.mountpoint.as_ref()),
            ..content
        },
        None if volume.driver == DRIVER => Content::default(),
        None => return None,
    };
    content.is_used = !volumes.users_of(name).is_empty();
    // An image may not be mounted, and a running container may write at any time.
    content.is_empty &= volume.driver != DRIVER && !content.is_used;
    // An empty backup is data too, and a task waits for it.
    content.is_empty &= volumes.origin(name).as_deref() != Some(RESTORED);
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

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn a_migration_is_no_change_of_a_volume_and_a_write_in_a_subdirectory_is() {
        let volume = tempfile::tempdir().unwrap();
        let data = volume.path().join("_data");
        fs::create_dir_all(data.join("base")).unwrap();
        fs::write(data.join("base/table"), "row").unwrap();
        for (path, seconds) in [("", 100), ("base", 200), ("base/table", 300)] {
            let time = UNIX_EPOCH + Duration::from_secs(seconds);
            File::open(data.join(path))
                .unwrap()
                .set_modified(time)
                .unwrap();
        }
        assert!(last_change(&data) > 300, "a restored backup is a change");
        fs::write(volume.path().join(AdoptedVolume::MARKER), "").unwrap();
        assert_eq!(last_change(&data), 300);
        fs::write(data.join("base/table"), "another row").unwrap();
        assert!(last_change(&data) > 300);
    }
}
