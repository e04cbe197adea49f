//! Creates a repository, while other hosts may try the same.
//!
//! **Invariant.** `config` is written once: a second one would make everything that was encrypted with the first key
//! unreadable. Not every store can refuse to overwrite a file, so the key files elect the creator. Each candidate writes
//! its key and then lists the keys, and only one that finds its own key alone writes `config`. The winner's key stays, so
//! at most one candidate wins. The others withdraw their keys and try again.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use skep_async::Backoff;
use skep_restic_codec::chunker::Polynomial;
use skep_restic_codec::crypto::{CryptoKey, random};

use super::{Config, failure, key_file};
use crate::destination::Destination;
use crate::error::{BackupError, Result};
use crate::format::id::Id;
use crate::store::{FileKind, Store};

/// How long another host may take from writing its key to writing `config`.
pub(super) const CREATE_TIMEOUT: Duration = Duration::from_secs(60);
const FIRST_RETRY: Duration = Duration::from_millis(100);
const MAX_RETRY: Duration = Duration::from_secs(2);

pub(super) struct Creation<'a> {
    pub store: &'a dyn Store,
    pub destination: &'a Destination,
}

impl Creation<'_> {
    /// Returns when `config` exists, with the repository's id if this call tried to write it.
    pub(super) fn run(&self, password: &str, timeout: Duration) -> Result<Option<Id>> {
        let key = CryptoKey::random();
        let key_file = key_file::encrypt(&key, password);
        let key_name = Id::of(&key_file).to_string();
        let start = Instant::now();
        // Its delays are random, so candidates that collided do not collide again.
        let mut backoff = Backoff::doubling(FIRST_RETRY, MAX_RETRY);
        loop {
            // Before `config` is read: data that was there before a missing `config` has lost it.
            let has_data = self.has_data()?;
            if self.has_config()? {
                return Ok(None);
            }
            if has_data {
                return Err(BackupError::ConfigLost(self.destination.to_string()));
            }
            if self.list(FileKind::Key)?.is_empty() && self.is_elected(&key_name, &key_file)? {
                return self.write_config(&key, &key_name).map(Some);
            }
            if start.elapsed() >= timeout {
                return Err(BackupError::CreationUnfinished(
                    self.destination.to_string(),
                ));
            }
            std::thread::sleep(backoff.next_delay());
        }
    }

    /// Leaves the key in the store only if it has won.
    fn is_elected(&self, name: &str, key_file: &[u8]) -> Result<bool> {
        let written = self.store.prepare();
        let written = written.and_then(|()| self.store.write(FileKind::Key, name, key_file));
        let has_won = written
            .map_err(|source| self.failed(source))
            .and_then(|()| Ok(self.list(FileKind::Key)? == [name] && !self.has_config()?));
        if matches!(has_won, Ok(true)) {
            return Ok(true);
        }
        let withdrawn = self.withdraw(name);
        has_won.and(withdrawn).map(|()| false)
    }

    fn write_config(&self, key: &CryptoKey, key_name: &str) -> Result<Id> {
        let config = Config {
            version: 2,
            id: Id::from_bytes(random()),
            chunker_polynomial: format!("{:x}", Polynomial::random().0),
        };
        let encrypted = key.encrypt(&serde_json::to_vec(&config).unwrap_or_default());
        // The conditional write also guards against programs that take no part in the election. Stores that lack it
        // fail in too many ways to tell them apart.
        if self.store.create_config(&encrypted).is_err()
            && !self.has_config()?
            && let Err(source) = self.store.write(FileKind::Config, "", &encrypted)
            && !self.has_config()?
        {
            // The key would block the next attempt.
            let _ = self.withdraw(key_name);
            return Err(self.failed(source));
        }
        Ok(config.id)
    }

    fn withdraw(&self, key_name: &str) -> Result<()> {
        match self.store.remove(FileKind::Key, key_name) {
            Err(source) if source.kind() != ErrorKind::NotFound => Err(self.failed(source)),
            _ => Ok(()),
        }
    }

    fn has_config(&self) -> Result<bool> {
        match self.store.read(FileKind::Config, "", None) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(source) => Err(failure(self.destination, "read", "config", source)),
        }
    }

    fn has_data(&self) -> Result<bool> {
        Ok(!self.list(FileKind::Snapshot)?.is_empty() || !self.list(FileKind::Index)?.is_empty())
    }

    fn list(&self, kind: FileKind) -> Result<Vec<String>> {
        let files = self.store.list(kind);
        let files =
            files.map_err(|source| failure(self.destination, "list", kind.folder(), source))?;
        Ok(files.into_iter().map(|(name, _)| name).collect())
    }

    fn failed(&self, source: std::io::Error) -> BackupError {
        failure(self.destination, "create", "a repository", source)
    }
}
