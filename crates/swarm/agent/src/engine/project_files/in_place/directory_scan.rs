//! Reads the text files of a writable directory. Containers may change it at any time, so links are never followed.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File, Metadata};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use skep_objects::project_files::{MAX_BYTES, MAX_ENTRIES};

use super::copier::{open, path_of};
use super::history::MAX_SNAPSHOT_BYTES;

pub(super) struct TextFile {
    pub content: Vec<u8>,
    pub meta: Metadata,
}

/// By their paths relative to `root`. Breadth first, so that large subdirectories with data use up the limits last.
pub(super) fn text_files(root: &Path) -> BTreeMap<PathBuf, TextFile> {
    let (mut files, mut dirs) = (BTreeMap::new(), VecDeque::from([PathBuf::new()]));
    let (mut entries, mut bytes) = (0, 0);
    while let Some(relative) = dirs.pop_front() {
        let Some(dir) = open_below(root, &relative) else {
            continue;
        };
        for child in fs::read_dir(path_of(&dir)).into_iter().flatten().flatten() {
            entries += 1;
            if entries > MAX_ENTRIES || bytes > MAX_BYTES {
                return files;
            }
            let path = relative.join(child.file_name());
            match child.metadata() {
                Ok(it) if it.is_dir() => dirs.push_back(path),
                Ok(it) if it.is_file() && it.len() <= MAX_SNAPSHOT_BYTES as u64 => {
                    bytes += it.len();
                    files.extend(read(&child.path()).map(|it| (path, it)));
                }
                _ => {}
            }
        }
    }
    files
}

pub(super) fn open_below(root: &Path, relative: &Path) -> Option<File> {
    let root = open(root, OFlags::DIRECTORY).ok()?;
    relative.iter().try_fold(root, |dir, name| {
        open(&path_of(&dir).join(name), OFlags::DIRECTORY).ok()
    })
}

fn read(at: &Path) -> Option<TextFile> {
    let (file, mut content) = (open(at, OFlags::RDONLY).ok()?, Vec::new());
    (&file)
        .take(MAX_SNAPSHOT_BYTES as u64)
        .read_to_end(&mut content)
        .ok()?;
    let meta = file.metadata().ok()?;
    (!content.contains(&0)).then_some(TextFile { content, meta })
}
