//! The state that a member needs before any manager responds: dockerd nodes declare a member dead after a few seconds of
//! silence.
//!
//! It is in the daemon's runtime folder, so that keys are never on a disk.

use std::path::{Path, PathBuf};

use prost::Message;
use skep_files::Durability;
use skep_objects::swarmkit::EncryptionKey;
use tracing::warn;

use crate::table_source::TableSource;

#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(message, repeated, tag = "1")]
    keys: Vec<EncryptionKey>,
    /// Whether the managers run dockerd.
    #[prost(bool, tag = "2")]
    makes_tables: bool,
    #[prost(string, repeated, tag = "3")]
    dockerds: Vec<String>,
}

/// The file of the runtime folder, if there is one.
#[derive(Debug)]
pub(super) struct SavedPart {
    path: Option<PathBuf>,
    last: Record,
}

impl SavedPart {
    /// Reads the state that the previous daemon saved.
    pub fn load(runtime_dir: Option<&Path>) -> SavedPart {
        let path = runtime_dir.map(|folder| folder.join("gossip"));
        let bytes = path.as_ref().and_then(|path| std::fs::read(path).ok());
        let last = Record::decode(bytes.unwrap_or_default().as_slice());
        let last = last.unwrap_or_default();
        SavedPart { path, last }
    }

    pub fn keys(&self) -> &[EncryptionKey] {
        &self.last.keys
    }

    pub fn source(&self) -> TableSource {
        let dockerds = self.last.dockerds.iter();
        match (self.last.makes_tables, self.last.keys.is_empty()) {
            (_, true) => TableSource::Unknown,
            (true, _) => TableSource::Gossip,
            (false, _) => TableSource::Managers {
                dockerds: dockerds.filter_map(|text| text.parse().ok()).collect(),
            },
        }
    }

    /// Stores what the managers said last. Without keys nothing is left.
    pub fn store(&mut self, keys: &[EncryptionKey], source: &TableSource) {
        let dockerds = match source {
            TableSource::Managers { dockerds } => Some(dockerds),
            TableSource::Unknown | TableSource::Gossip => None,
        };
        let addresses = dockerds.into_iter().flatten();
        self.write(Record {
            keys: keys.to_vec(),
            makes_tables: dockerds.is_none(),
            dockerds: addresses.map(ToString::to_string).collect(),
        });
    }

    fn write(&mut self, record: Record) {
        let Some(path) = self.path.as_ref().filter(|_| self.last != record) else {
            return;
        };
        let bytes = record.encode_to_vec();
        let written = if record.keys.is_empty() {
            // It may not be there.
            let _ = std::fs::remove_file(path);
            Ok(())
        } else {
            skep_files::replace(path, &bytes, 0o600, Durability::Cached)
        };
        if let Err(error) = written {
            warn!(%error, "saving the gossip state failed: dockerd nodes may notice a restart of the daemon");
        }
        self.last = record;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_daemon_knows_what_the_last_one_did() {
        let dir = tempfile::tempdir().unwrap();
        let load = || SavedPart::load(Some(dir.path()));
        assert_eq!(load().source(), TableSource::Unknown);
        let keys = [EncryptionKey {
            lamport_time: 7,
            ..EncryptionKey::default()
        }];
        let managers = TableSource::Managers {
            dockerds: [[192, 0, 2, 1].into()].into(),
        };
        for source in [managers, TableSource::Gossip] {
            load().store(&keys, &source);
            assert_eq!(load().source(), source);
            assert_eq!(load().keys(), keys);
        }
        load().store(&[], &TableSource::Gossip);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
