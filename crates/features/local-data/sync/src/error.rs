//! Why a round failed.

use std::ffi::{CStr, OsStr};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use skep_files::FileError;

/// After any of these, the copy starts again with a new sender and an empty directory.
#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    #[error(transparent)]
    File(FileError),
    #[error("send files: {0}")]
    Send(#[source] io::Error),
    #[error("receive files: {0}")]
    Receive(#[source] io::Error),
    #[error("malformed file stream: {0}")]
    Malformed(&'static str),
    #[error("an earlier round of this copy failed")]
    Aborted,
}

pub(crate) type Result<T> = std::result::Result<T, SyncError>;

impl SyncError {
    /// Adds the path, which code that works on file descriptors does not know.
    pub(crate) fn at(mut self, path: &Path) -> SyncError {
        if let SyncError::File(error) = &mut self {
            error.path = path.to_owned();
        }
        self
    }
}

/// For `map_err`. The public function adds the path.
pub(crate) fn on<E: Into<io::Error>>(action: &'static str) -> impl FnOnce(E) -> SyncError {
    move |source| SyncError::File(FileError::on(action, PathBuf::new())(source))
}

pub(crate) fn require(holds: bool, otherwise: &'static str) -> Result<()> {
    holds.then_some(()).ok_or(SyncError::Malformed(otherwise))
}

pub(crate) fn component(name: &CStr) -> &OsStr {
    OsStr::from_bytes(name.to_bytes())
}
