//! The mounts of a stack with `--files copy`, which a label of its containers lists.
//!
//! A writable one is a part of a volume, below [`FILES`]. A read-only one is a bind mount whose source the node replaces with
//! a copy. Their content is in a [secret](crate::project_files), or, if it is too large for that, in an image.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::COPIED_FILES_LABEL;
use crate::swarmkit::ContainerSpec;

/// The name of the project's path within a volume or an image.
pub const FILES: &str = "files";
/// The name of the [`Listing`] beside it.
pub const LISTING: &str = "listing.json";
/// The limits of one mount.
pub const MAX_BYTES: u64 = 1 << 30;
pub const MAX_FILES: usize = 100_000;

/// The value of [`COPIED_FILES_LABEL`], as JSON: by the targets of mounts.
pub type CopiedMounts = BTreeMap<String, CopiedMount>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedMount {
    /// Relative to the project's directory.
    pub path: PathBuf,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<FilesImage>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilesImage {
    /// With its digest.
    pub name: String,
    /// The SHA-256 of its listing. Unlike the digest, it does not depend on the files' times.
    pub content: String,
}

/// The files, directories and links of a mount, by their paths below it. A directory sorts before its entries.
pub type Listing = BTreeMap<PathBuf, ListedFile>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedFile {
    /// Type and permissions, as in `st_mode`.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    /// The SHA-256 of a file's content, or of a link's target. Empty for a directory.
    pub digest: String,
    /// Git ignores it, so it may be a developer's own data.
    pub is_ignored: bool,
}

const TYPE_BITS: u32 = 0o170_000;

impl ListedFile {
    #[must_use]
    pub fn is_dir(&self) -> bool {
        self.mode & TYPE_BITS == 0o040_000
    }

    #[must_use]
    pub fn is_file(&self) -> bool {
        self.mode & TYPE_BITS == 0o100_000
    }

    #[must_use]
    pub fn is_symlink(&self) -> bool {
        self.mode & TYPE_BITS == 0o120_000
    }

    /// Owners and permissions do not count, because entrypoints change them.
    #[must_use]
    pub fn has_content_of(&self, other: &Self) -> bool {
        self.mode & TYPE_BITS == other.mode & TYPE_BITS && self.digest == other.digest
    }
}

/// Empty without a valid label.
#[must_use]
pub fn of(spec: &ContainerSpec) -> CopiedMounts {
    let label = spec.labels.get(COPIED_FILES_LABEL);
    let mounts = label.and_then(|json| serde_json::from_str(json).ok());
    mounts.unwrap_or_default()
}

/// All images that a container needs: its own, and those with its files.
pub fn images(spec: &ContainerSpec) -> impl Iterator<Item = String> + use<> {
    let of_files = of(spec)
        .into_values()
        .filter_map(|mount| Some(mount.image?.name));
    [spec.image.clone()].into_iter().chain(of_files)
}
