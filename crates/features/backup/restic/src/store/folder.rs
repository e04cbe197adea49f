//! Stores a repository in a folder of the host, which may be a network share.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::{Path, PathBuf};

use skep_files::{Durability, NewFile};
use skep_restic_codec::crypto::random;

use super::{FileKind, Store};

#[derive(Debug)]
pub(crate) struct Folder(PathBuf);

impl Folder {
    pub(crate) fn new(path: &Path) -> Self {
        Self(path.to_owned())
    }
}

/// Only root may read it: a volume's file names are encrypted, but sizes are not.
fn make(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
}

impl Store for Folder {
    fn prepare(&self) -> io::Result<()> {
        for kind in FileKind::FOLDERS {
            make(&self.0.join(kind.folder()))?;
        }
        // As restic does, which expects them.
        (0..=255_u8).try_for_each(|byte| make(&self.0.join(format!("data/{byte:02x}"))))
    }

    fn list(&self, kind: FileKind) -> io::Result<Vec<(String, u64)>> {
        let root = self.0.join(kind.folder());
        let mut folders = vec![root.clone()];
        if kind == FileKind::Pack {
            let below = entries(&root)?.into_iter();
            let below = below.filter(|(_, meta)| meta.is_dir());
            folders = below.map(|(name, _)| root.join(name)).collect();
        }
        let mut files = Vec::new();
        for folder in folders {
            for (name, meta) in entries(&folder)? {
                let name = name.to_string_lossy().into_owned();
                // Others have their temporary files here.
                if meta.is_file() && !name.contains('.') {
                    files.push((name, meta.len()));
                }
            }
        }
        Ok(files)
    }

    fn read(&self, kind: FileKind, name: &str, part: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.0.join(kind.path(name)))?;
        let mut content = Vec::new();
        match part {
            None => {
                file.read_to_end(&mut content)?;
            }
            Some(part) => {
                let length = part.end.saturating_sub(part.start);
                content.resize(usize::try_from(length).map_err(io::Error::other)?, 0);
                file.read_exact_at(&mut content, part.start)?;
            }
        }
        Ok(content)
    }

    fn write(&self, kind: FileKind, name: &str, content: &[u8]) -> io::Result<()> {
        // The folder may be on the disk of the volumes. Locks and indexes are small, and a prune needs them to free space.
        if matches!(kind, FileKind::Pack) {
            skep_files::reserve::check(fs::File::open(&self.0)?, content.len() as u64)?;
        }
        let path = self.0.join(kind.path(name));
        let mut file = NewFile::create_shared(&path, 0o600)?;
        file.write_all(content)?;
        file.commit(Durability::Full)
    }

    /// By a hard link, which never replaces a file, also on NFS.
    fn create_config(&self, content: &[u8]) -> io::Result<()> {
        let temporary = format!("config.{}.tmp", hex::encode(random::<8>()));
        let temporary = self.0.join(temporary);
        skep_files::replace(&temporary, content, 0o600, Durability::Content)?;
        let linked = fs::hard_link(&temporary, self.0.join(FileKind::Config.path("")));
        // A leftover file is never read.
        let _ = fs::remove_file(&temporary);
        linked.and_then(|()| skep_files::sync_folder(&self.0))
    }

    fn remove(&self, kind: FileKind, name: &str) -> io::Result<()> {
        fs::remove_file(self.0.join(kind.path(name)))
    }
}

/// The entries of a folder; none if it is not there.
fn entries(folder: &Path) -> io::Result<Vec<(OsString, fs::Metadata)>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut all = Vec::new();
    for entry in entries {
        let entry = entry?;
        match fs::metadata(entry.path()) {
            // It was removed meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound && !entry.path().is_symlink() => {
            }
            meta => all.push((entry.file_name(), meta?)),
        }
    }
    Ok(all)
}
