//! A repository: everything that restic or skep stored in one place, encrypted with one key.
//!
//! ```text
//! config              version, id, and what files are cut by
//! keys/ID             the key, encrypted with a password
//! snapshots/ID        one backup: when, of what, and its topmost folder
//! index/ID            which blobs are in which packs
//! data/ID[..2]/ID     packs: many blobs of files, or many folders
//! locks/ID            who works on it
//! ```

mod blobs;
mod choice;
mod create;
mod history;
mod identity;
mod index;
mod key_file;
mod lock;
mod pack;
mod readable;
mod snapshot;
#[cfg(test)]
mod tests;

use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use skep_restic_codec::chunker::Polynomial;
use skep_restic_codec::crypto::CryptoKey;
use skep_restic_codec::zstd;

use self::create::{CREATE_TIMEOUT, Creation};
use crate::destination::{Credentials, Destination};
use crate::error::{BackupError, Result};
use crate::format::id::Id;
use crate::store::{self, FileKind, Store};

pub(crate) use blobs::BlobReader;
pub use choice::Choice;
pub(crate) use history::{History, Origin};
pub use history::{Replicas, VolumeSnapshot};
pub(crate) use index::{
    BlobLocation, Index, IndexFile, IndexedPack, StoredPacks, files as index_files,
};
pub(crate) use lock::{Lock, LockKind};
pub(crate) use pack::{BlobKind, EncryptedBlob, OpenPack, PackEntry};
pub use snapshot::{Snapshot, Summary};

/// Before compressed JSON comes this byte.
const COMPRESSED: u8 = 2;
/// No index or snapshot is longer.
const MAX_JSON: usize = 512 << 20;

pub(crate) struct Repository {
    store: Box<dyn Store>,
    destination: Destination,
    key: CryptoKey,
    config: Config,
}

/// Of the file `config`.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Config {
    version: u32,
    id: Id,
    chunker_polynomial: String,
}

impl std::fmt::Debug for Repository {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Repository")
            .field("destination", &self.destination)
            .finish_non_exhaustive()
    }
}

impl Repository {
    /// # Errors
    /// There is none, the password is wrong, or the destination cannot be read.
    pub(crate) fn open(destination: &Destination, credentials: &Credentials) -> Result<Self> {
        let store = store::open(destination, credentials)?;
        Self::open_in(store, destination, credentials.password()?)
    }

    /// Opens a repository, or makes one where there is none.
    pub(crate) fn open_or_create(
        destination: &Destination,
        credentials: &Credentials,
    ) -> Result<(Self, bool)> {
        let password = credentials.password()?;
        let store = store::open(destination, credentials)?;
        match Self::open_in(store, destination, password) {
            Err(BackupError::NoRepository(_)) => {}
            opened => return opened.map(|repository| (repository, false)),
        }
        Self::create_in(
            store::open(destination, credentials)?,
            destination,
            password,
        )
    }

    /// Also returns whether this call created it, rather than a concurrent process.
    pub(crate) fn create_in(
        store: Box<dyn Store>,
        destination: &Destination,
        password: &str,
    ) -> Result<(Self, bool)> {
        let creation = Creation {
            store: &*store,
            destination,
        };
        let created = creation.run(password, CREATE_TIMEOUT)?;
        let opened = Self::open_in(store, destination, password)?;
        let is_own = created == Some(opened.id());
        Ok((opened, is_own))
    }

    fn open_in(store: Box<dyn Store>, destination: &Destination, password: &str) -> Result<Self> {
        let encrypted = match store.read(FileKind::Config, "", None) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Err(BackupError::NoRepository(destination.to_string()));
            }
            read => read.map_err(|source| failure(destination, "read", "config", source))?,
        };
        let damaged = |why: String| BackupError::Damaged {
            name: "config".to_owned(),
            destination: destination.to_string(),
            why,
        };
        let keys = store.list(FileKind::Key);
        for (name, _) in keys.map_err(|source| failure(destination, "list", "keys", source))? {
            let file = match store.read(FileKind::Key, &name, None) {
                // Withdrawn by a host that lost the race to create the repository.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                file => file.map_err(|source| failure(destination, "read", "a key", source))?,
            };
            // A key of another password, or of a host that lost the race to create the repository.
            let Some(key) = key_file::decrypt(&file, password) else {
                continue;
            };
            let Ok(text) = key.decrypt(&encrypted) else {
                continue;
            };
            let config: Config =
                serde_json::from_slice(&text).map_err(|error| damaged(error.to_string()))?;
            if !(1..=2).contains(&config.version) {
                return Err(damaged(format!("unknown version {}", config.version)));
            }
            return Ok(Self {
                store,
                destination: destination.clone(),
                key,
                config,
            });
        }
        Err(BackupError::WrongPassword(destination.to_string()))
    }

    /// Tells a repository from others that were at the same destination.
    pub(crate) fn id(&self) -> Id {
        self.config.id
    }

    pub(crate) fn polynomial(&self) -> Result<Polynomial> {
        let found = Polynomial::parse(&self.config.chunker_polynomial);
        found.ok_or_else(|| self.damaged("config", "invalid chunker polynomial"))
    }

    pub(crate) fn key(&self) -> &CryptoKey {
        &self.key
    }

    /// The content of a blob, as it is stored: `None` if it is stored as it is.
    pub(crate) fn compress(&self, content: &[u8]) -> Option<Vec<u8>> {
        (self.config.version >= 2).then(|| zstd::compress(content))?
    }

    pub(crate) fn list(&self, kind: FileKind) -> Result<Vec<(String, u64)>> {
        let listed = self.store.list(kind);
        listed.map_err(|source| failure(&self.destination, "list", kind.folder(), source))
    }

    pub(crate) fn read(
        &self,
        kind: FileKind,
        name: &str,
        part: Option<Range<u64>>,
    ) -> Result<Vec<u8>> {
        let read = self.store.read(kind, name, part);
        read.map_err(|source| failure(&self.destination, "read", &kind.path(name), source))
    }

    pub(crate) fn write(&self, kind: FileKind, content: &[u8]) -> Result<Id> {
        let id = Id::of(content);
        let name = id.to_string();
        let written = self.store.write(kind, &name, content);
        written.map_err(|source| failure(&self.destination, "write", &kind.path(&name), source))?;
        Ok(id)
    }

    /// Removes a file, if it is there.
    pub(crate) fn remove(&self, kind: FileKind, name: &str) -> Result<()> {
        match self.store.remove(kind, name) {
            Err(source) if source.kind() != std::io::ErrorKind::NotFound => Err(failure(
                &self.destination,
                "remove",
                &kind.path(name),
                source,
            )),
            _ => Ok(()),
        }
    }

    /// Reads JSON that is encrypted.
    pub(crate) fn read_json<T: DeserializeOwned>(&self, kind: FileKind, name: &str) -> Result<T> {
        let encrypted = self.read(kind, name, None)?;
        let damaged = |why: &dyn ToString| self.damaged(&kind.path(name), &why.to_string());
        let mut text = self
            .key
            .decrypt(&encrypted)
            .map_err(|_| damaged(&"it failed authentication"))?;
        if text.first() == Some(&COMPRESSED) {
            text = zstd::decompress(&text[1..], MAX_JSON).map_err(|why| damaged(&why))?;
        }
        serde_json::from_slice(&text).map_err(|why| damaged(&why))
    }

    pub(crate) fn write_json<T: Serialize>(&self, kind: FileKind, value: &T) -> Result<Id> {
        let mut text = serde_json::to_vec(value).unwrap_or_default();
        if let Some(compressed) = self.compress(&text) {
            text = [&[COMPRESSED], compressed.as_slice()].concat();
        }
        self.write(kind, &self.key.encrypt(&text))
    }

    pub(crate) fn damaged(&self, name: &str, why: &str) -> BackupError {
        BackupError::Damaged {
            name: name.to_owned(),
            destination: self.destination.to_string(),
            why: why.to_owned(),
        }
    }

    pub(crate) fn not_listed(&self, kind: FileKind, name: &str) -> BackupError {
        BackupError::NotListed {
            name: kind.path(name),
            destination: self.destination.to_string(),
        }
    }

    pub(crate) fn destination(&self) -> &Destination {
        &self.destination
    }
}

fn failure(
    destination: &Destination,
    action: &'static str,
    name: &str,
    source: std::io::Error,
) -> BackupError {
    BackupError::Store {
        action,
        name: name.to_owned(),
        destination: destination.to_string(),
        source,
    }
}
