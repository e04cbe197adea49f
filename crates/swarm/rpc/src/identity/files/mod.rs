//! A node's files: root bundle, chain, and key with its headers.
//!
//! ```text
//! certificates/swarm-root-ca.crt   root bundle, PEM
//! certificates/swarm-node.crt      chain, PEM
//! certificates/swarm-node.key      key and headers (`key_file.rs`); mode 0600
//! certificates/swarm-node.key.new  only while key and chain are being replaced
//! ```
//!
//! Invariant: after a crash at any moment, the chain matches one of the two key files. With
//! autolock, the key and the raft keys in its headers are encrypted.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use skep_files::Durability;
use skep_objects::ErrorKind;

use super::certificate::{CertificateError, NodeCertificate};
use super::kek::{Kek, KekError};
use super::key_file::{KeyFile, KeyHeaders};
use super::keys::{KeyError, NodeKey};
use super::node::Credentials;
use super::root::{RootBundle, RootError};
use crate::identity::tls::TlsError;

/// Headers with encrypted values. They are encrypted again when the KEK changes.
const SEALED_HEADERS: [&str; 2] = ["raft-dek", "raft-dek-pending"];

/// Why a node's files cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// The operation failed.
    #[error("{action} {path}: {source}")]
    Io {
        /// The operation.
        action: &'static str,
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// The format of the key file is invalid.
    #[error("malformed key file {0}")]
    Malformed(PathBuf),
    /// The key file is locked, and the unlock key is missing or wrong.
    #[error("unlock {path}: {source}")]
    Kek {
        /// The key file.
        path: PathBuf,
        /// Whether the unlock key is missing or wrong.
        #[source]
        source: KekError,
    },
    /// The private key is invalid.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The chain is invalid.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The root bundle is invalid.
    #[error(transparent)]
    Root(#[from] RootError),
    /// The key does not match the chain, or TLS refuses them.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl FilesError {
    /// Whether an unlock key is required.
    pub fn is_locked(&self) -> bool {
        matches!(
            self,
            Self::Kek {
                source: KekError::Locked,
                ..
            }
        )
    }

    /// Whether the unlock key is wrong.
    pub fn is_wrong_key(&self) -> bool {
        matches!(
            self,
            Self::Kek {
                source: KekError::Wrong | KekError::Malformed,
                ..
            }
        )
    }

    /// Whether the file does not exist yet.
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    /// The kind of error, for gRPC status codes.
    pub fn kind(&self) -> ErrorKind {
        if self.is_wrong_key() {
            ErrorKind::Unauthenticated
        } else {
            ErrorKind::Internal
        }
    }
}

/// The `certificates` directory of a node.
#[derive(Clone, Debug)]
pub struct NodeFiles {
    dir: PathBuf,
}

impl NodeFiles {
    /// The files in a swarm state directory.
    pub fn new(state_dir: &Path) -> Self {
        Self {
            dir: state_dir.join("certificates"),
        }
    }

    fn root_path(&self) -> PathBuf {
        self.dir.join("swarm-root-ca.crt")
    }

    fn chain_path(&self) -> PathBuf {
        self.dir.join("swarm-node.crt")
    }

    fn key_path(&self) -> PathBuf {
        self.dir.join("swarm-node.key")
    }

    fn new_key_path(&self) -> PathBuf {
        self.dir.join("swarm-node.key.new")
    }

    /// Reads the root bundle.
    pub fn load_roots(&self) -> Result<RootBundle, FilesError> {
        Ok(RootBundle::from_pem(&read(&self.root_path())?)?)
    }

    /// Replaces the root bundle.
    pub fn save_roots(&self, roots: &RootBundle) -> Result<(), FilesError> {
        self.make_dir()?;
        write_atomically(&self.root_path(), roots.pem(), 0o644)
    }

    /// Reads all files. `kek` unlocks the key, with autolock.
    pub fn load(&self, kek: Option<&Kek>) -> Result<Credentials, FilesError> {
        let roots = self.load_roots()?;
        let chain = NodeCertificate::from_pem(&read(&self.chain_path())?)?;
        let first = self.read_key(&self.key_path(), kek);
        let first = match first {
            Ok((_, key)) => Credentials::new(key, chain.clone(), roots.clone()).map_err(Into::into),
            Err(e) => Err(e),
        };
        if first.is_ok() || !self.new_key_path().exists() {
            return first;
        }
        // After a crash during a renewal, the new key file may have the right key. If it has not,
        // the problem is with the first file.
        let second = self.read_key(&self.new_key_path(), kek).ok();
        let second = second.and_then(|(_, key)| Credentials::new(key, chain, roots).ok());
        let Some(credentials) = second else {
            return first;
        };
        rename(&self.new_key_path(), &self.key_path())?;
        Ok(credentials)
    }

    /// Replaces the key and the chain together. The headers stay.
    pub fn save(
        &self,
        key: &NodeKey,
        chain: &NodeCertificate,
        kek: Option<&Kek>,
    ) -> Result<(), FilesError> {
        self.make_dir()?;
        let headers = self.headers()?.unwrap_or_default();
        let text = KeyFile::print(&headers, key, kek);
        write_atomically(&self.new_key_path(), text.as_bytes(), 0o600)?;
        write_atomically(&self.chain_path(), chain.pem(), 0o644)?;
        rename(&self.new_key_path(), &self.key_path())
    }

    /// Writes the files of the same node as dockerd has them, into another swarm state directory.
    pub fn save_for_dockerd(&self, state_dir: &Path, kek: Option<&Kek>) -> Result<(), FilesError> {
        let credentials = self.load(kek)?;
        let (headers, key) = self.read_key(&self.key_path(), kek)?;
        let theirs = Self::new(state_dir);
        theirs.save_roots(&self.load_roots()?)?;
        let chain = credentials.certificate().pem();
        write_atomically(&theirs.chain_path(), chain, 0o644)?;
        let text = KeyFile::print_for_dockerd(&headers, &key, kek);
        write_atomically(&theirs.key_path(), text.as_bytes(), 0o600)
    }

    /// Reads the headers, which are not locked. `None` without a key file.
    pub fn headers(&self) -> Result<Option<KeyHeaders>, FilesError> {
        match self.parse_key(&self.key_path()) {
            Ok(file) => Ok(Some(file.headers)),
            Err(e) if e.is_missing() => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// Replaces the headers. The key stays.
    pub fn set_headers(&self, headers: &KeyHeaders, kek: Option<&Kek>) -> Result<(), FilesError> {
        let (_, key) = self.read_key(&self.key_path(), kek)?;
        let text = KeyFile::print(headers, &key, kek);
        write_atomically(&self.key_path(), text.as_bytes(), 0o600)
    }

    /// Whether the key file is locked. False without a key file.
    pub fn is_locked(&self) -> Result<bool, FilesError> {
        match self.parse_key(&self.key_path()) {
            Ok(file) => Ok(file.is_locked()),
            Err(e) if e.is_missing() => Ok(false),
            Err(e) => Err(e),
        }
    }

    /// Encrypts the key and the raft keys in its headers with another KEK. Ignores an older version
    /// of the KEK and returns false.
    pub fn set_kek(
        &self,
        old: Option<&Kek>,
        new: Option<&Kek>,
        version: u64,
    ) -> Result<bool, FilesError> {
        let (mut headers, key) = self.read_key(&self.key_path(), old)?;
        if version <= headers.kek_version {
            return Ok(false);
        }
        for name in SEALED_HEADERS {
            if let Some(plain) = headers.open(name, old) {
                let plain = plain.map_err(|source| FilesError::Kek {
                    path: self.key_path(),
                    source,
                })?;
                headers.seal(name, new, &plain);
            }
        }
        headers.kek_version = version;
        let text = KeyFile::print(&headers, &key, new);
        write_atomically(&self.key_path(), text.as_bytes(), 0o600)?;
        Ok(true)
    }

    fn make_dir(&self) -> Result<(), FilesError> {
        fs::create_dir_all(&self.dir).map_err(io_error("create", &self.dir))
    }

    fn parse_key(&self, path: &Path) -> Result<KeyFile, FilesError> {
        let text =
            String::from_utf8(read(path)?).map_err(|_| FilesError::Malformed(path.to_owned()))?;
        KeyFile::parse(&text).ok_or_else(|| FilesError::Malformed(path.to_owned()))
    }

    fn read_key(
        &self,
        path: &Path,
        kek: Option<&Kek>,
    ) -> Result<(KeyHeaders, NodeKey), FilesError> {
        let file = self.parse_key(path)?;
        let der = file.open(kek).map_err(|source| FilesError::Kek {
            path: path.to_owned(),
            source,
        })?;
        Ok((file.headers, NodeKey::from_pkcs8(der)?))
    }
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FilesError {
    let path = path.to_owned();
    move |source| FilesError::Io {
        action,
        path,
        source,
    }
}

fn read(path: &Path) -> Result<Vec<u8>, FilesError> {
    fs::read(path).map_err(io_error("read", path))
}

fn rename(from: &Path, to: &Path) -> Result<(), FilesError> {
    fs::rename(from, to).map_err(io_error("rename", from))?;
    let dir = to.parent().unwrap_or(Path::new("/"));
    skep_files::sync_folder(dir).map_err(io_error("sync", dir))
}

/// Writes a file. After a crash it has either the old or the new content, never a part.
fn write_atomically(path: &Path, content: &[u8], mode: u32) -> Result<(), FilesError> {
    skep_files::replace(path, content, mode, Durability::Full).map_err(io_error("write", path))
}

#[cfg(test)]
mod tests;
