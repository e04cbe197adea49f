//! Unpacks a tar stream, either as an image layer into its own directory, in the form that
//! overlayfs expects, or as a copy into an existing file system.
//!
//! The kernel resolves every path below one directory (`openat2` with `RESOLVE_IN_ROOT`), so neither
//! `..` nor symbolic links of the archive lead outside.

mod files;
mod target;

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, Mode, OFlags};
use target::Target;

use super::{OwnerMap, Reader};

/// Why an archive was not unpacked.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    #[error("{0}")]
    Stream(#[source] io::Error),
    /// It contains an entry that is refused.
    #[error("{path}: {why}", path = .0.display(), why = .1)]
    Entry(PathBuf, String),
    /// An entry would replace a directory with something else, or the reverse.
    #[error("{path}: {why}", path = .0.display(), why = .1)]
    Overwrite(PathBuf, String),
    /// The file system refuses it.
    #[error("{path}: {source}", path = .0.display(), source = .1)]
    Io(PathBuf, #[source] io::Error),
}

enum UnpackMode {
    /// Whiteouts become overlayfs's marks.
    Layer,
    Copy(CopyRules),
}

/// How files are copied into a container.
#[derive(Debug, Clone, Default)]
pub struct CopyRules {
    /// The owner of all files, whatever the archive says.
    pub owner: Option<(u32, u32)>,
    /// A directory never replaces something else, and nothing else replaces a directory.
    pub keeps_kinds: bool,
    /// The owner mapping, if the container's ids are not the host's.
    pub owners: Option<OwnerMap>,
    /// `..` at the root is the root, as `/../x` is `/x` in a file system. Without it such a name is refused.
    pub has_own_root: bool,
    /// The archive is a layer over what is there: what it hides is removed. Builders put the mark of a directory whose
    /// content is all hidden before that directory's files.
    pub removes_hidden: bool,
}

/// Applies a layer to the empty directory `root`; gives the bytes of file content.
pub fn apply_layer(root: &Path, stream: impl Read) -> Result<u64, UnpackError> {
    unpack_layer(root, stream).map(|layer| layer.size_bytes)
}

pub(crate) struct UnpackedLayer {
    pub size_bytes: u64,
    /// The directories for which the archive has no entry.
    pub implicit_dirs: BTreeSet<PathBuf>,
}

pub(crate) fn unpack_layer(root: &Path, stream: impl Read) -> Result<UnpackedLayer, UnpackError> {
    let root = rfs::open(root, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .map_err(|error| UnpackError::Io(root.to_owned(), error.into()))?;
    let mut target = Target::new(root, PathBuf::new(), UnpackMode::Layer);
    Ok(UnpackedLayer {
        size_bytes: target.apply(Reader::new(stream))?,
        implicit_dirs: target.into_implicit_dirs(),
    })
}

/// Unpacks into the directory `into` of the file system that is the thread's own root.
pub fn apply_copy(into: &Path, rules: CopyRules, stream: impl Read) -> Result<(), UnpackError> {
    let root = rfs::open("/", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .map_err(|error| UnpackError::Io("/".into(), error.into()))?;
    let base = into.strip_prefix("/").unwrap_or(into).to_owned();
    let mut target = Target::new(root, base, UnpackMode::Copy(rules));
    target.apply(Reader::new(stream)).map(drop)
}

/// Unpacks into the directory `root`, out of which no name leads. What the archive says of owners holds.
pub fn apply_tree(root: &Path, stream: impl Read) -> Result<(), UnpackError> {
    apply_below(root, CopyRules::default(), stream)
}

/// Applies a layer to the directory `root`, which has the layers below it.
pub fn apply_over(root: &Path, stream: impl Read) -> Result<(), UnpackError> {
    let rules = CopyRules {
        removes_hidden: true,
        ..CopyRules::default()
    };
    apply_below(root, rules, stream)
}

/// Unpacks what a client sent as the files of a build. A name that would lead out of `root` stays in it, and all
/// files belong to root.
pub fn apply_context(root: &Path, stream: impl Read) -> Result<(), UnpackError> {
    let rules = CopyRules {
        owner: Some((0, 0)),
        has_own_root: true,
        ..CopyRules::default()
    };
    apply_below(root, rules, stream)
}

fn apply_below(root: &Path, rules: CopyRules, stream: impl Read) -> Result<(), UnpackError> {
    let root = rfs::open(root, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .map_err(|error| UnpackError::Io(root.to_owned(), error.into()))?;
    let mut target = Target::new(root, PathBuf::new(), UnpackMode::Copy(rules));
    target.apply(Reader::new(stream)).map(drop)
}

#[cfg(test)]
mod tests;
