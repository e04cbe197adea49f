//! Mounts of plugins on the host.
//!
//! What a plugin mounts below its propagated mount is often user data on another machine. So nothing of a
//! plugin's folder is removed before it is certain that nothing is mounted in it.

use std::path::{Path, PathBuf};

use skep_runtime::device_mount::{self, DeviceMount};

use crate::error::{EngineError, Result};

/// Makes `dir` a mount of its own that plugin and host share.
pub(super) fn share(dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir).map_err(EngineError::io("create", dir))?;
    if device_mount::is_mounted(dir) {
        return Ok(());
    }
    let mount = DeviceMount {
        source: dir.display().to_string(),
        fs_type: "none".to_owned(),
        // Private first: otherwise the directory below would show the plugin's mounts a second time.
        options: "rbind,rprivate,rshared".to_owned(),
    };
    let mounted = mount.mount(dir);
    mounted.map_err(|error| EngineError::Start(error.to_string()))
}

/// Unmounts everything in a folder; open files stay usable. An error means that something may still be mounted.
pub(super) fn unmount_below(folder: &Path) -> Result<()> {
    for mount in below(folder)?.iter().rev() {
        // It may have gone with another. What counts is whether anything is left.
        let _ = device_mount::unmount(mount);
    }
    match below(folder)?.first() {
        None => Ok(()),
        Some(left) => Err(EngineError::conflict(format!(
            "{} is still mounted",
            left.display()
        ))),
    }
}

/// Removes a folder with all its files, once nothing is mounted in it.
pub(super) fn remove_folder(folder: &Path) -> Result<()> {
    unmount_below(folder)?;
    match skep_image::tree::remove_all(folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(EngineError::io("remove", folder)(error))
        }
        _ => Ok(()),
    }
}

/// Mounts in a folder, in the order in which they were made.
fn below(folder: &Path) -> Result<Vec<PathBuf>> {
    let path = "/proc/self/mountinfo";
    let table = std::fs::read_to_string(path).map_err(EngineError::io("read", path))?;
    let folder = match std::fs::canonicalize(folder) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        found => found.map_err(EngineError::io("find", folder))?,
    };
    Ok(points(&table)
        .filter(|point| point.starts_with(&folder))
        .collect())
}

fn points(table: &str) -> impl Iterator<Item = PathBuf> {
    let words = table.lines().filter_map(|line| line.split(' ').nth(4));
    words.map(|word| PathBuf::from(unescaped(word)))
}

/// The kernel writes blanks, line feeds and backslashes as three octal digits.
fn unescaped(word: &str) -> String {
    let mut parts = word.split('\\');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (code, rest) = part.split_at_checked(3).unwrap_or(("", part));
        match u8::from_str_radix(code, 8) {
            Ok(code) => text.push(char::from(code)),
            Err(_) => text.push_str(code),
        }
        text.push_str(rest);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_of_mounts_are_read_with_their_blanks() {
        let table = "22 1 254:0 / / rw - ext4 /dev/vda rw\n\
                     30 22 0:5 / /srv/a\\040b\\134c rw shared:7 - tmpfs tmpfs rw\n";
        let points: Vec<PathBuf> = points(table).collect();
        assert_eq!(points, [Path::new("/"), Path::new("/srv/a b\\c")]);
    }
}
