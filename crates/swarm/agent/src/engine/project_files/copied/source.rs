//! The project's version of a mount.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use skep_objects::copied_files::{FILES, LISTING, ListedFile, Listing};
use skep_objects::project_files::Entry;

use super::tree::{Tree, is_plain};

pub(super) enum Source {
    /// The content of a secret.
    Packed(Vec<u8>),
    /// The directory of an image's only layer.
    Layer(PathBuf),
}

pub(super) struct Version {
    pub listing: Listing,
    contents: Contents,
}

enum Contents {
    Memory(BTreeMap<PathBuf, Vec<u8>>),
    Layer(Tree),
}

impl Source {
    pub(super) fn open(self) -> io::Result<Version> {
        match self {
            Self::Packed(packed) => {
                let (mut listing, mut contents) = (Listing::new(), BTreeMap::new());
                let mut open = vec![(PathBuf::new(), Entry::unpack(&packed)?)];
                while let Some((path, entry)) = open.pop() {
                    listing.insert(path.clone(), listed(&entry));
                    let children = entry.children.into_iter();
                    open.extend(children.map(|(name, child)| (path.join(name), child)));
                    contents.insert(path, entry.data);
                }
                let contents = Contents::Memory(contents);
                Ok(Version { listing, contents })
            }
            Self::Layer(layer) => {
                let tree = Tree::open(&layer)?;
                let file = io::BufReader::new(tree.open_file(LISTING.as_ref())?);
                let listing: Listing = serde_json::from_reader(file)?;
                if !listing.keys().all(|path| is_plain(path)) {
                    return Err(io::Error::other("invalid listing of project files"));
                }
                let contents = Contents::Layer(tree);
                Ok(Version { listing, contents })
            }
        }
    }
}

impl Version {
    /// The content of a file, or the target of a link.
    pub(super) fn read(&self, path: &Path) -> io::Result<Box<dyn Read + '_>> {
        match &self.contents {
            Contents::Memory(all) => {
                let content = all.get(path).ok_or(io::ErrorKind::NotFound)?;
                Ok(Box::new(content.as_slice()))
            }
            Contents::Layer(tree) => {
                let in_layer = PathBuf::from_iter(Path::new(FILES).iter().chain(path));
                if self.listing.get(path).is_some_and(ListedFile::is_symlink) {
                    let target = fs::read_link(tree.place(&in_layer)?.path())?;
                    return Ok(Box::new(io::Cursor::new(
                        target.into_os_string().into_vec(),
                    )));
                }
                let file: File = tree.open_file(&in_layer)?;
                Ok(Box::new(file))
            }
        }
    }
}

fn listed(entry: &Entry) -> ListedFile {
    let digest = (!entry.is_dir()).then(|| hex::encode(Sha256::digest(&entry.data)));
    ListedFile {
        mode: entry.mode,
        uid: entry.uid,
        gid: entry.gid,
        digest: digest.unwrap_or_default(),
        is_ignored: entry.is_ignored,
    }
}
