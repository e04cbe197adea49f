//! Snapshots: each is a backup of one volume at one point in time.

use std::collections::HashSet;
use std::io::ErrorKind;

use serde::{Deserialize, Serialize};

use super::Repository;
use super::readable::Readable;
use crate::error::{BackupError, Result};
use crate::format::id::Id;
use crate::format::timestamp::Timestamp;
use crate::parallel;
use crate::store::FileKind;

/// The fields are restic's.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Snapshot {
    pub time: Timestamp,
    /// The backup that this one was compared with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<Id>,
    pub(crate) tree: Id,
    /// A slash and the volume's name.
    pub paths: Vec<String>,
    #[serde(default)]
    pub hostname: String,
    #[serde(default)]
    pub username: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub program_version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<Summary>,
    /// The name of its file.
    #[serde(skip, default = "no_id")]
    pub id: Id,
}

fn no_id() -> Id {
    Id::from_bytes([0; 32])
}

/// What a backup had to do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    /// Bytes that were not there before, as they are and as they are stored.
    pub data_added: u64,
    pub data_added_packed: u64,
    pub total_files_processed: u64,
    pub total_bytes_processed: u64,
}

impl Snapshot {
    /// The volume that it is of. `None` if it was not made of one.
    #[must_use]
    pub fn volume(&self) -> Option<&str> {
        match self.paths.as_slice() {
            [path] => path.strip_prefix('/').filter(|name| !name.contains('/')),
            _ => None,
        }
    }

    /// All snapshots, the oldest first. One that is damaged is an error.
    pub(crate) fn all(repository: &Repository) -> Result<Vec<Self>> {
        Self::readable(repository)?.strict()
    }

    /// The snapshots that can be read, the oldest first, and the damaged ones.
    ///
    /// Old ones are removed without a lock, when a newer one is there. So if one is gone before it is read, the list lacks
    /// that newer one, and is read again. One that is listed again and cannot be read is an error: a prune would take its
    /// blobs for unused.
    pub(crate) fn readable(repository: &Repository) -> Result<Readable<Self>> {
        let mut gone = HashSet::new();
        loop {
            let names = repository.list(FileKind::Snapshot)?.into_iter();
            let names: Vec<String> = names.map(|(name, _)| name).collect();
            let read = parallel::map(names.clone(), |name| match Self::read(repository, &name) {
                Err(BackupError::Store { source, .. })
                    if source.kind() == ErrorKind::NotFound && !gone.contains(&name) =>
                {
                    Ok(Err(name))
                }
                read => Ok(Ok((name, read))),
            })?;
            let mut all = Vec::new();
            for one in read {
                match one {
                    Ok(snapshot) => all.push(snapshot),
                    Err(name) => drop(gone.insert(name)),
                }
            }
            if all.len() == names.len() {
                let mut all = Readable::of(all)?;
                all.files.sort_by_key(|snapshot| snapshot.time);
                return Ok(all);
            }
        }
    }

    /// For those who delete: a listing that lacks the snapshot just made is an error.
    pub(crate) fn find_made<'a>(
        repository: &Repository,
        all: &'a [Self],
        made: &str,
    ) -> Result<&'a Self> {
        let found = all.iter().find(|it| it.id.to_string() == made);
        found.ok_or_else(|| repository.not_listed(FileKind::Snapshot, made))
    }

    /// Asks for the file itself, since a listing may lack it.
    pub(crate) fn exists(repository: &Repository, name: &str) -> Result<bool> {
        match Self::read(repository, name) {
            Err(error) if error.is_not_found() => Ok(false),
            read => read.map(|_| true),
        }
    }

    pub(crate) fn short_id(&self) -> String {
        format!("{:.8}", self.id.to_string())
    }

    fn read(repository: &Repository, name: &str) -> Result<Self> {
        let snapshot: Self = repository.read_json(FileKind::Snapshot, name)?;
        let is_none =
            || repository.damaged(&FileKind::Snapshot.path(name), "its name is not an id");
        let id = Id::parse(name).ok_or_else(is_none)?;
        Ok(Self { id, ..snapshot })
    }
}
