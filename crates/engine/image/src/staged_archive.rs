//! The files of an image archive, staged under generated names in a temporary directory: they may come in any
//! order, and link to each other.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Component, Path, PathBuf};

use tar::EntryType;

use super::ImageError;
use super::blobs::MAX_DOCUMENT_BYTES;
use crate::archive::Reader;
use crate::compression::decompressed;

/// More links than this in a row are a loop.
const MAX_LINKS: usize = 8;

pub(super) struct StagedArchive {
    dir: tempfile::TempDir,
    files: BTreeMap<String, PathBuf>,
    links: BTreeMap<String, String>,
}

impl StagedArchive {
    pub fn read(stream: impl Read, dir: tempfile::TempDir) -> Result<Self, ImageError> {
        let bad = |source| ImageError::Stream {
            what: "read archive",
            source,
        };
        let mut staged = Self {
            dir,
            files: BTreeMap::new(),
            links: BTreeMap::new(),
        };
        let mut archive = Reader::new(decompressed(stream).map_err(bad)?);
        while let Some(entry) = archive.next().map_err(bad)? {
            let Some(name) = plain_name(&entry.path) else {
                continue;
            };
            match entry.kind {
                EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                    let path = staged.dir.path().join(staged.files.len().to_string());
                    let file = File::create(&path).map_err(ImageError::io("create", &path))?;
                    archive.copy_to(&entry, &file).map_err(|error| {
                        // File system errors are I/O errors; any other error means an invalid archive.
                        match error.raw_os_error() {
                            Some(_) => ImageError::io("write", &path)(error),
                            None => bad(error),
                        }
                    })?;
                    staged.files.insert(name, path);
                }
                EntryType::Symlink | EntryType::Link => {
                    let base = match entry.kind {
                        EntryType::Symlink => Path::new(&name).parent(),
                        _ => None,
                    };
                    let target = entry.target.as_deref();
                    let base = base.unwrap_or(Path::new(""));
                    if let Some(target) = target.and_then(|target| join(base, target)) {
                        staged.links.insert(name, target);
                    }
                }
                _ => {}
            }
        }
        archive.finish().map_err(bad)?;
        Ok(staged)
    }

    fn path(&self, name: &str) -> Option<&PathBuf> {
        let mut name = plain_name(Path::new(name))?;
        for _ in 0..MAX_LINKS {
            match self.files.get(&name) {
                Some(path) => return Some(path),
                None => name = self.links.get(&name)?.clone(),
            }
        }
        None
    }

    pub fn open(&self, name: &str) -> Result<File, ImageError> {
        let missing =
            || ImageError::invalid("archive", format!("it names {name:?}, which is not in it"));
        let path = self.path(name).ok_or_else(missing)?;
        File::open(path).map_err(ImageError::io("open", path))
    }

    pub fn document(&self, name: &str) -> Result<Option<Vec<u8>>, ImageError> {
        if self.path(name).is_none() {
            return Ok(None);
        }
        self.need(name).map(Some)
    }

    pub fn need(&self, name: &str) -> Result<Vec<u8>, ImageError> {
        let mut content = Vec::new();
        self.open(name)?
            .take(MAX_DOCUMENT_BYTES)
            .read_to_end(&mut content)
            .map_err(|source| ImageError::Stream {
                what: "read archive",
                source,
            })?;
        Ok(content)
    }
}

fn plain_name(path: &Path) -> Option<String> {
    join(Path::new(""), path)
}

/// `base/path` with `.` and `..` resolved; `None` if it leaves the archive.
fn join(base: &Path, path: &Path) -> Option<String> {
    let mut parts = Vec::new();
    for part in base.components().chain(path.components()) {
        match part {
            Component::Normal(name) => parts.push(name.to_str()?),
            Component::ParentDir => {
                parts.pop()?;
            }
            Component::CurDir | Component::RootDir | Component::Prefix(_) => {}
        }
    }
    (!parts.is_empty()).then(|| parts.join("/"))
}
