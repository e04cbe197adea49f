//! Swaps a volume's content for new content that is staged in its directory. The old content becomes another volume.
//!
//! A journal makes the renames atomic: after a crash, the next start completes them. Without a journal, staged content
//! is discarded.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_runtime::{device_mount, image_disk};

use super::VolumeRecord;
use crate::disk::write_atomically;
use crate::error::{EngineError, Result};

/// The journal's name says which step is due: moving the old content out, or the new content in.
const MOVE_OUT: &str = "move-out.json";
const MOVE_IN: &str = "move-in.json";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Swap {
    /// The volume that gets the old content. None if there is no such content.
    pub aside: Option<VolumeRecord>,
    pub record: VolumeRecord,
}

/// Where new content is staged, as `_data` and `image`.
pub(super) fn staging_dir(dir: &Path) -> PathBuf {
    dir.join("_converting")
}

impl Swap {
    /// Writes the journal. Nothing of the volume may be mounted.
    pub fn begin(&self, dir: &Path) -> Result<()> {
        let path = staging_dir(dir).join(MOVE_OUT);
        let text = serde_json::to_vec(self).map_err(io::Error::other);
        let text = text.map_err(EngineError::io("write", &path))?;
        // It may exist although its sync has failed, and the caller takes an error for no change.
        write_atomically(&path, &text, true).inspect_err(|_| drop(fs::remove_file(&path)))
    }
}

/// Completes the swap in a volume's directory, or discards what is staged for one that has not begun.
pub(super) fn settle(dir: &Path) -> Result<()> {
    let staged = staging_dir(dir);
    if !staged.exists() {
        return Ok(());
    }
    let (move_out, move_in) = (staged.join(MOVE_OUT), staged.join(MOVE_IN));
    if let Some(swap) = read(&move_out)? {
        if let Some(aside) = swap.aside {
            let to = dir.with_file_name(&aside.name);
            fs::create_dir_all(&to).map_err(EngineError::io("create", &to))?;
            aside.save(&to)?;
            move_content(dir, &to)?;
        }
        rename(&move_out, &move_in)?;
    }
    if let Some(swap) = read(&move_in)? {
        move_content(&staged, dir)?;
        swap.record.save(dir)?;
    }
    image_disk::unmount_leftovers(&staged.join("image"));
    unmount(&staged).or_else(
        |error| match device_mount::is_mounted(&staged.join("_data")) {
            true => Err(error),
            false => Ok(()),
        },
    )?;
    skep_image::tree::remove_all(&staged).map_err(EngineError::io("remove", &staged))?;
    skep_files::sync_folder(dir).map_err(EngineError::io("sync", dir))
}

/// Unmounts the image in a directory, if it is mounted. An error may mean that writes were lost.
pub(super) fn unmount(dir: &Path) -> Result<()> {
    let (image, data) = (dir.join("image"), dir.join("_data"));
    if !device_mount::is_mounted(&data) {
        return Ok(());
    }
    let unmounted = image_disk::unmount(&image, &data).map_err(io::Error::other);
    unmounted.map_err(EngineError::io("unmount", &image))
}

fn read(journal: &Path) -> Result<Option<Swap>> {
    match fs::read(journal).and_then(|text| Ok(serde_json::from_slice(&text)?)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(EngineError::io("read", journal)),
    }
}

fn move_content(from: &Path, to: &Path) -> Result<()> {
    for name in ["image", "_data"] {
        if from.join(name).symlink_metadata().is_ok() {
            rename(&from.join(name), &to.join(name))?;
        }
    }
    Ok(())
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).map_err(EngineError::io("rename", from))?;
    let mut dirs = [to, from].into_iter().filter_map(Path::parent);
    dirs.try_for_each(|dir| skep_files::sync_folder(dir).map_err(EngineError::io("sync", dir)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(name: &str) -> VolumeRecord {
        VolumeRecord {
            name: name.to_owned(),
            ..VolumeRecord::default()
        }
    }

    #[test]
    fn staged_content_is_discarded_with_whatever_a_killed_daemon_had_mounted() {
        let dir = tempfile::tempdir().unwrap();
        let staged = staging_dir(dir.path());
        for place in ["_data", "image.emptying"].map(|it| staged.join(it)) {
            fs::create_dir(&staged).unwrap();
            image_disk::make(&staged.join("image"), 16 << 20).unwrap();
            fs::create_dir_all(&place).unwrap();
            image_disk::mount(&staged.join("image"), &place, |_| {}).unwrap();
            settle(dir.path()).unwrap();
            assert!(!staged.exists());
        }
    }

    #[test]
    fn a_swap_is_whole_or_absent_after_a_crash_at_any_step() {
        let steps = [
            ("data/_data", "old/_data"),
            (
                "data/_converting/move-out.json",
                "data/_converting/move-in.json",
            ),
            ("data/_converting/image", "data/image"),
            ("data/_converting/_data", "data/_data"),
        ];
        // With 0 there is no journal yet.
        for done in 0..=steps.len() + 1 {
            let root = tempfile::tempdir().unwrap();
            let at = |path: &str| root.path().join(path);
            for dir in ["data/_data", "data/_converting/_data", "old"] {
                fs::create_dir_all(at(dir)).unwrap();
            }
            fs::write(at("data/_data/file"), "old").unwrap();
            fs::write(at("data/_converting/image"), "new").unwrap();
            if done > 0 {
                let (aside, record) = (Some(record("old")), record("data"));
                Swap { aside, record }.begin(&at("data")).unwrap();
            }
            for (from, to) in &steps[..done.saturating_sub(1)] {
                fs::rename(at(from), at(to)).unwrap();
            }
            settle(&at("data")).unwrap();
            let files = ["data/_data/file", "old/_data/file", "data/image"];
            let found = files.map(|it| fs::read_to_string(at(it)).unwrap_or_default());
            match done {
                0 => assert_eq!(found, ["old", "", ""]),
                _ => assert_eq!(found, ["", "old", "new"], "after {done} steps"),
            }
            assert!(!at("data/_converting").exists());
        }
    }
}
