//! The file or swarm secret with the passwords and keys for scheduled backups.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use skep_restic::Credentials;

use super::{BackupFailure, BackupHost, Result};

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

/// Fetches a secret on each call, and keeps nothing of it. It has the format of the file.
pub(super) async fn of_secret(host: &dyn BackupHost, name: &str) -> Result<Credentials> {
    parse_secret(name, host.swarm_secret(name).await)
}

/// `content` is that of the secret, or why there is none.
pub(super) fn parse_secret(
    name: &str,
    content: std::result::Result<Vec<u8>, String>,
) -> Result<Credentials> {
    let parse = |content: Vec<u8>| {
        Credentials::parse(&String::from_utf8_lossy(&content)).map_err(|it| it.to_string())
    };
    let found = content.and_then(parse);
    let name = name.to_owned();
    found.map_err(|why| BackupFailure::Secret { name, why })
}
