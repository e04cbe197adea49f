//! Makes all folders, empty files and links of a restore, and notes which blob goes where.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FallocateFlags, FileType, Mode};
use skep_files::FileError;

use super::long_path::ShortPath;
use crate::error::Result;
use crate::format::id::Id;
use crate::format::name;
use crate::format::reserved::is_reserved;
use crate::format::tree::{Node, NodeKind};
use crate::repository::{BlobKind, BlobLocation, BlobReader};
use crate::write::Progress;

/// What is restored: paths are below no folder that a container sees.
pub(super) struct Plan {
    /// Everything that was made, folders before what is in them, without the blobs of files.
    pub made: Vec<(PathBuf, Node)>,
    /// For each pack, the blobs that are needed.
    pub packs: BTreeMap<u32, Vec<Blob>>,
    /// Additional hard links of files.
    links: Vec<(PathBuf, PathBuf)>,
}

/// A blob, and every file offset that uses it.
pub(super) struct Blob {
    pub id: Id,
    pub location: BlobLocation,
    /// Numbers of `made`, and where in the file.
    pub goes_to: Vec<(usize, u64)>,
}

struct Planning<'a> {
    reader: &'a BlobReader<'a>,
    progress: &'a Progress,
    plan: Plan,
    /// Where each blob is in the plan.
    blobs: HashMap<Id, (u32, usize)>,
    /// By device and inode, the first name of each file with several.
    linked: HashMap<(u64, u64), PathBuf>,
}

impl Plan {
    pub(super) fn make(
        reader: &BlobReader<'_>,
        node: Node,
        into: &Path,
        is_root: bool,
        progress: &Progress,
    ) -> Result<Self> {
        let mut planning = Planning {
            reader,
            progress,
            plan: Self {
                made: Vec::new(),
                packs: BTreeMap::new(),
                links: Vec::new(),
            },
            blobs: HashMap::new(),
            linked: HashMap::new(),
        };
        planning.add(node, into.to_owned(), is_root)?;
        Ok(planning.plan)
    }

    /// Creates the additional hard links of files.
    pub(super) fn link(&self) -> Result<()> {
        for (first, other) in &self.links {
            let link = || fs::hard_link(&*ShortPath::of(first)?, &*ShortPath::of(other)?);
            link().map_err(FileError::on("link", other))?;
        }
        Ok(())
    }
}

impl Planning<'_> {
    fn add(&mut self, mut node: Node, path: PathBuf, is_root: bool) -> Result<()> {
        self.progress.check()?;
        if node.links > 1 && node.kind != NodeKind::Dir {
            let inode = (node.device_id, node.inode);
            if let Some(first) = self.linked.get(&inode) {
                self.plan.links.push((first.clone(), path));
                return Ok(());
            }
            self.linked.insert(inode, path.clone());
        }
        let below = node.subtree.take();
        let content = node.content.take();
        let created = ShortPath::of(&path).and_then(|short| create(&node, &short));
        created.map_err(FileError::on("create", &path))?;
        if node.kind == NodeKind::File {
            self.blobs(&content.unwrap_or_default())?;
        }
        let folder = path.clone();
        self.plan.made.push((path, node));
        let Some(below) = below else { return Ok(()) };
        for node in self.reader.tree(below)?.nodes {
            let none = || {
                self.reader
                    .repository
                    .damaged(&node.name, "invalid file name")
            };
            let name = name::unquote(&node.name).ok_or_else(none)?;
            if !(is_root && is_reserved(&name)) {
                self.add(node, folder.join(name), false)?;
            }
        }
        Ok(())
    }

    /// Notes the blobs of the file that is made next.
    fn blobs(&mut self, content: &[Id]) -> Result<()> {
        let (file, mut offset) = (self.plan.made.len(), 0);
        for id in content {
            let found = self.reader.index.find(BlobKind::Data, *id);
            let missing = || {
                let repository = self.reader.repository;
                repository.damaged(&id.to_string(), "it is in no index")
            };
            let location = found.ok_or_else(missing)?;
            let blobs = self.plan.packs.entry(location.pack).or_default();
            let (_, at) = self.blobs.entry(*id).or_insert_with(|| {
                blobs.push(Blob {
                    id: *id,
                    location,
                    goes_to: Vec::new(),
                });
                (location.pack, blobs.len() - 1)
            });
            blobs[*at].goes_to.push((file, offset));
            offset += length(location);
        }
        Ok(())
    }
}

/// The length of a blob once it is decoded.
fn length(location: BlobLocation) -> u64 {
    match location.uncompressed_length {
        0 => u64::from(location.length).saturating_sub(skep_restic_codec::crypto::OVERHEAD as u64),
        length => u64::from(length),
    }
}

/// Makes a file, still empty, of any kind. Only root may go into folders until all is restored.
fn create(node: &Node, path: &Path) -> std::io::Result<()> {
    let special = |kind| -> std::io::Result<()> {
        // As the kernel splits it.
        rustix::fs::mknodat(CWD, path, kind, Mode::from_raw_mode(0o600), node.device)?;
        Ok(())
    };
    match node.kind {
        NodeKind::Dir => fs::DirBuilder::new().mode(0o700).create(path),
        NodeKind::File => {
            let mut options = File::options();
            let options = options.write(true).create_new(true).mode(0o600);
            options.open(path).and_then(|file| set_size(&file, node))
        }
        NodeKind::Symlink => std::os::unix::fs::symlink(node.target(), path),
        NodeKind::BlockDevice => special(FileType::BlockDevice),
        NodeKind::CharDevice => special(FileType::CharacterDevice),
        NodeKind::Fifo => special(FileType::Fifo),
        NodeKind::Socket => special(FileType::Socket),
        NodeKind::Other => {
            let text = "files of this kind are not supported";
            Err(std::io::Error::new(std::io::ErrorKind::Unsupported, text))
        }
    }
}

/// What is not written stays a hole, unless the original had reserved its space.
fn set_size(file: &File, node: &Node) -> std::io::Result<()> {
    if node.skep_allocated && skep_files::reserve::check(file, node.size).is_ok() {
        // A file system that cannot, or has no room for it, still gets the content.
        let _ = rustix::fs::fallocate(file, FallocateFlags::empty(), 0, node.size);
    }
    file.set_len(node.size)
}
