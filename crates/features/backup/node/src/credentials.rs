//! The file with the passwords and keys for scheduled backups.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use skep_restic::Credentials;

use super::{BackupFailure, Result};

/// Reads the file on each call, so that changes apply at once. Only root may have read access to it.
pub(super) fn read(path: &Path) -> Result<Credentials> {
    let shown = path.display();
    let failed = |error: &dyn ToString| {
        let why = error.to_string();
        BackupFailure::Credentials(format!("{shown}: {why}"))
    };
    let mut file = File::open(path).map_err(|error| failed(&error))?;
    let meta = file.metadata().map_err(|error| failed(&error))?;
    if meta.mode() & 0o077 != 0 {
        return Err(failed(&format!(
            "it is accessible by group or others: chmod 600 {shown}"
        )));
    }
    let mut text = String::new();
    file.read_to_string(&mut text)
        .map_err(|error| failed(&error))?;
    Credentials::parse(&text).map_err(|error| failed(&error))
}
