//! Contexts that are complete before a build begins: archives that a client sent, and downloads from a URL.

mod archive;
mod remote;

use std::path::{Path, PathBuf};

use skep_image::tree::TempTree;

use crate::BuildError;
pub(crate) use archive::unpack_archive;
pub(crate) use remote::{KEEP_GIT_DIR, fetch_context};

/// A context in a folder that goes with this.
#[derive(Debug)]
pub(crate) struct ContextFolder {
    pub root: PathBuf,
    _folder: TempTree,
}

impl From<TempTree> for ContextFolder {
    fn from(folder: TempTree) -> Self {
        Self {
            root: folder.path().to_owned(),
            _folder: folder,
        }
    }
}

/// A new folder in `uploads`.
fn new_folder(uploads: &Path) -> Result<TempTree, BuildError> {
    std::fs::create_dir_all(uploads).map_err(BuildError::io("create", uploads))?;
    let created = TempTree::create(uploads, "context-");
    created.map_err(BuildError::io("create a folder in", uploads))
}
