//! The file operation that failed, and why.

use std::error::Error;
use std::fmt;
use std::io;
use std::path::PathBuf;

/// Displayed as `open /run/skep/x: Permission denied (os error 13)`.
#[derive(Debug)]
pub struct FileError {
    /// A verb that goes before the path.
    pub action: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

impl FileError {
    /// For `map_err`.
    pub fn on<E: Into<io::Error>>(
        action: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(E) -> FileError {
        move |source| FileError {
            action,
            path: path.into(),
            source: source.into(),
        }
    }
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}: {}",
            self.action,
            self.path.display(),
            self.source
        )
    }
}

impl Error for FileError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.source)
    }
}

/// Treats a missing file as success, for operations such as removal.
pub fn ignore_not_found<T>(result: io::Result<T>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
