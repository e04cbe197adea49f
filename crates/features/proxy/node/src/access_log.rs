//! The reverse proxy's access log. The proxy process may not open files, so the open file is passed to it.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

/// A full file is rotated, and replaces the previous rotated file.
const FULL_BYTES: u64 = 100 << 20;

#[derive(Debug, Default)]
pub(super) struct AccessLog {
    path: Option<PathBuf>,
    /// The process has the file.
    is_sent: bool,
}

impl AccessLog {
    pub fn new(path: Option<PathBuf>) -> Self {
        let is_sent = false;
        Self { path, is_sent }
    }

    /// Another process serves, and has no file yet.
    pub fn begin(&mut self) {
        self.is_sent = false;
    }

    /// The file that the process needs: its first one, or a new one after a full one.
    pub fn next_file(&mut self) -> io::Result<Option<File>> {
        let Some(path) = &self.path else {
            return Ok(None);
        };
        let is_full = std::fs::metadata(path).is_ok_and(|file| file.len() >= FULL_BYTES);
        if self.is_sent && !is_full {
            return Ok(None);
        }
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)?;
        }
        if is_full {
            std::fs::rename(path, path.with_extension("log.1"))?;
        }
        // It contains client addresses.
        let mut open = OpenOptions::new();
        let file = open.append(true).create(true).mode(0o640).open(path)?;
        self.is_sent = true;
        Ok(Some(file))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_full_file_makes_room_for_a_new_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("front/access.log");
        let mut log = AccessLog::new(Some(path.clone()));
        writeln!(log.next_file().unwrap().unwrap(), "one").unwrap();
        assert!(log.next_file().unwrap().is_none());
        let full = OpenOptions::new().write(true).open(&path).unwrap();
        full.set_len(FULL_BYTES).unwrap();
        writeln!(log.next_file().unwrap().unwrap(), "two").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "two\n");
        let before = std::fs::metadata(path.with_extension("log.1")).unwrap();
        assert_eq!(before.len(), FULL_BYTES);
    }
}
