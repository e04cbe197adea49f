//! The audit log: who changed what. Each entry is a JSON line in a file on this manager.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::users::unix_seconds;

/// The file is rotated at this size. One older file is kept.
const MAX_FILE_BYTES: u64 = 8 << 20;
/// How much of its end the page shows.
const SHOWN_BYTES: u64 = 64 << 10;

/// Its name in the daemon's data directory.
pub const AUDIT_FILE: &str = "dashboard-audit.log";

#[derive(Debug)]
pub struct Audit {
    path: PathBuf,
}

/// The dashboard and the daemon's API write to the same file, and either may rotate it.
static WRITING: Mutex<()> = Mutex::new(());

impl Audit {
    /// Opens the log, readable for its owner alone.
    pub fn open(path: &Path) -> std::io::Result<Self> {
        open(path).map(|_| Self::at(path))
    }

    /// The same without opening the file now.
    #[must_use]
    pub fn at(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
        }
    }

    /// Records an action and its outcome. Request bodies are left out because they may contain secrets.
    pub fn record(&self, who: &str, from: &str, what: &str, result: &str) {
        let line = json!({"time": unix_seconds(), "who": who, "from": from, "what": what, "result": result});
        let _turn = WRITING.lock();
        if self
            .path
            .metadata()
            .is_ok_and(|data| data.len() > MAX_FILE_BYTES)
        {
            // If this fails, the file keeps growing.
            let _ = std::fs::rename(&self.path, self.path.with_extension("old"));
        }
        if let Err(error) =
            open(&self.path).and_then(|mut file| file.write_all(format!("{line}\n").as_bytes()))
        {
            tracing::error!(%error, "writing the dashboard audit log failed");
        }
    }

    /// The last entries of a log, the newest first; none where there is no log.
    pub fn last(path: &Path) -> Vec<Value> {
        let read = || -> std::io::Result<String> {
            let mut file = File::open(path)?;
            let length = file.metadata()?.len();
            file.seek(SeekFrom::Start(length.saturating_sub(SHOWN_BYTES)))?;
            let mut bytes = Vec::new();
            file.take(SHOWN_BYTES).read_to_end(&mut bytes)?;
            Ok(String::from_utf8_lossy(&bytes).into_owned())
        };
        let text = read().unwrap_or_default();
        let lines = text.lines().rev();
        // The first line may have lost its beginning.
        lines
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    }
}

fn open(path: &Path) -> std::io::Result<File> {
    std::fs::OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_kept_in_order() {
        let path = std::env::temp_dir().join(format!("skep-audit-{}", std::process::id()));
        let audit = Audit::open(&path).unwrap();
        audit.record("ann", "192.0.2.1", "scaled web from 1 to 2", "done");
        audit.record("bob\nx", "192.0.2.2", "DELETE nodes/n", "refused");
        let last = Audit::last(&path);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(last.len(), 2);
        assert_eq!(last[0]["who"], "bob\nx");
        assert_eq!(last[1]["what"], "scaled web from 1 to 2");
    }
}
