//! This node's WireGuard key.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use boringtun::x25519::{PublicKey, StaticSecret};
use skep_files::{Durability, FileError};

use crate::error::NetError;

/// After this a key is replaced: as often as Docker replaces those of its encrypted networks.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(12 * 60 * 60);

/// A node's key pair.
#[derive(Clone)]
pub(crate) struct NodeKey {
    pub secret: StaticSecret,
    pub public: PublicKey,
    made: SystemTime,
}

impl std::fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeKey")
            .field("made", &self.made)
            .finish_non_exhaustive()
    }
}

impl NodeKey {
    /// Reads the key from a file. After a reboot it comes from `stored_path`, if it was stored. Otherwise it is made.
    pub fn load_or_create(path: &Path, stored_path: &Path) -> Result<NodeKey, NetError> {
        if !path.exists() && stored_path.exists() {
            fs::copy(stored_path, path).map_err(FileError::on("read key", stored_path))?;
        }
        let stored = fs::read(path)
            .ok()
            .and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        let made = fs::metadata(path).and_then(|m| m.modified());
        match (stored, made) {
            (Some(bytes), Ok(made)) => Ok(NodeKey::new(bytes, made)),
            _ => NodeKey::create(path),
        }
    }

    /// Makes a key and writes it to a file, in place of another.
    pub fn create(path: &Path) -> Result<NodeKey, NetError> {
        let bytes: [u8; 32] = rand::random();
        skep_files::replace(path, &bytes, 0o600, Durability::Content)
            .map_err(FileError::on("write key", path))?;
        Ok(NodeKey::new(bytes, SystemTime::now()))
    }

    /// Writes the key to a file that outlasts a reboot, unless it is there.
    pub fn store(&self, path: &Path) -> Result<(), NetError> {
        let bytes = self.secret.to_bytes();
        if fs::read(path).is_ok_and(|stored| stored == bytes) {
            return Ok(());
        }
        let written = skep_files::replace(path, &bytes, 0o600, Durability::Full);
        Ok(written.map_err(FileError::on("write key", path))?)
    }

    pub fn new(bytes: [u8; 32], made: SystemTime) -> NodeKey {
        let secret = StaticSecret::from(bytes);
        let public = PublicKey::from(&secret);
        NodeKey {
            secret,
            public,
            made,
        }
    }

    /// Whether it is to be replaced. A clock that was set back does not make it so.
    pub fn is_old(&self) -> bool {
        self.made.elapsed().is_ok_and(|age| age > MAX_AGE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_the_same_after_a_restart_and_nobody_else_reads_it() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("wireguard.key");
        let stored = dir.path().join("stored");
        let first = NodeKey::load_or_create(&path, &stored).unwrap();
        let second = NodeKey::load_or_create(&path, &stored).unwrap();
        assert_eq!(first.public, second.public);
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o600
        );
        assert!(!second.is_old());
        let long_ago = SystemTime::now() - MAX_AGE * 2;
        fs::File::open(&path)
            .unwrap()
            .set_modified(long_ago)
            .unwrap();
        assert!(NodeKey::load_or_create(&path, &stored).unwrap().is_old());
        let third = NodeKey::create(&path).unwrap();
        assert!(third.public != second.public && !third.is_old());
        third.store(&stored).unwrap();
        fs::remove_file(&path).unwrap();
        let after_reboot = NodeKey::load_or_create(&path, &stored).unwrap();
        assert_eq!(after_reboot.public, third.public);
    }
}
