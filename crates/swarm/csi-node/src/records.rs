//! On-disk records of the volumes that this node's drivers may have mounted, used to release them after a crash or reboot.
//!
//! ```text
//! records/<volume id>    a VolumeAssignment; its secrets are ids, not contents
//! ```

use std::io;
use std::path::PathBuf;

use prost::Message;
use skep_files::{Durability, ignore_not_found};
use skep_objects::swarmkit::VolumeAssignment;
use tracing::error;

/// The folder of the records.
#[derive(Debug)]
pub(super) struct Records(PathBuf);

/// Whether an id can be the name of a file. Managers make no others.
pub(super) fn is_id(id: &str) -> bool {
    (1..=64).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

impl Records {
    pub(super) fn new(folder: PathBuf) -> Self {
        Self(folder)
    }

    /// Reads all records. One that cannot be read is left out, and its file stays.
    pub(super) fn load(&self) -> Vec<VolumeAssignment> {
        let entries = match std::fs::read_dir(&self.0) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Vec::new(),
            Err(error) => {
                error!(%error, path = %self.0.display(), "records of mounted cluster volumes cannot be read");
                return Vec::new();
            }
        };
        let ids = entries.flatten().map(|entry| entry.file_name());
        let ids = ids.filter_map(|name| name.into_string().ok());
        let read = |id: String| {
            let bytes = std::fs::read(self.0.join(&id)).ok();
            let record = bytes.and_then(|it| VolumeAssignment::decode(&*it).ok());
            if record.as_ref().is_none_or(|record| record.id != id) {
                error!(path = %id, "record of a mounted cluster volume is damaged");
                return None;
            }
            record
        };
        ids.filter(|id| is_id(id)).filter_map(read).collect()
    }

    pub(super) fn write(&self, record: &VolumeAssignment) -> io::Result<()> {
        std::fs::create_dir_all(&self.0)?;
        let path = self.0.join(&record.id);
        skep_files::replace(&path, &record.encode_to_vec(), 0o600, Durability::Full)
    }

    pub(super) fn remove(&self, id: &str) -> io::Result<()> {
        ignore_not_found(std::fs::remove_file(self.0.join(id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_outlive_the_daemon() {
        let dir = tempfile::tempdir().unwrap();
        let records = Records::new(dir.path().join("records"));
        assert!(records.load().is_empty());
        let record = VolumeAssignment {
            id: "v1".to_owned(),
            volume_id: "disk".to_owned(),
            ..Default::default()
        };
        records.write(&record).unwrap();
        std::fs::write(dir.path().join("records/v2"), b"\xff").unwrap();
        assert_eq!(records.load(), [record]);
        records.remove("v1").unwrap();
        records.remove("v1").unwrap();
        assert!(records.load().is_empty());
    }

    #[test]
    fn an_id_leads_nowhere_else() {
        assert!(is_id("pqi9my0aqxv9t194n15lud14h"));
        assert!(!is_id("../tasks") && !is_id("") && !is_id("a.b"));
    }
}
