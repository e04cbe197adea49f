//! A member's settings on disk, beside its certificates:
//!
//! ```text
//! swarm/node.json    addresses, and a join that has not succeeded yet
//! swarm/state.json   managers last known: [{"node_id": …, "addr": …}]
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use skep_files::{Durability, ignore_not_found};
use skep_objects::swarmkit::Peer;

/// Why settings cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    /// The disk operation failed.
    #[error("{action} {path}: {source}")]
    Io {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file is corrupt.
    #[error("read {path}: {source}")]
    Parse {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
}

/// The settings from `swarm init` and `swarm join`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Where it listens while it is a manager.
    pub listen_addr: SocketAddr,
    pub advertise_addr: SocketAddr,
    /// The interface that had this address. If it no longer has it, the host has moved. `None` if
    /// another device translates the address.
    #[serde(default)]
    pub advertise_interface: Option<String>,
    /// The interface that had the listen address, if that is a specific address.
    #[serde(default)]
    pub listen_interface: Option<String>,
    /// Where overlay traffic goes, if elsewhere.
    pub data_path_addr: Option<IpAddr>,
    /// The interface that had that address.
    #[serde(default)]
    pub data_path_interface: Option<String>,
    /// All addresses that these interfaces had at the node's last start. None of them is a new address.
    #[serde(default)]
    pub known_addresses: BTreeSet<IpAddr>,
    /// A join that is in progress.
    pub joining: Option<PendingJoin>,
    /// Set until this node's first manager has run: the address at which it joins the quorum.
    #[serde(default)]
    pub manager_join_addr: Option<String>,
    /// The address at which this node has joined, if it reaches no manager at an advertised one: a cloud translates it.
    #[serde(default)]
    pub translated_manager: Option<SocketAddr>,
    /// The swarm that this node creates is not complete, and no other node knows it.
    #[serde(default)]
    pub is_founding: bool,
}

impl Settings {
    /// The settings of a node that is not a member yet.
    pub fn new(listen_addr: SocketAddr, advertise_addr: SocketAddr) -> Self {
        Self {
            listen_addr,
            advertise_addr,
            advertise_interface: None,
            listen_interface: None,
            data_path_addr: None,
            data_path_interface: None,
            known_addresses: BTreeSet::new(),
            joining: None,
            manager_join_addr: None,
            translated_manager: None,
            is_founding: false,
        }
    }

    /// The advertised address, if a router translates it. Without hairpinning the host itself cannot reach it,
    /// and it does not need to.
    pub(crate) fn translated_addr(&self) -> Option<String> {
        let is_translated = self.advertise_interface.is_none();
        is_translated.then(|| self.advertise_addr.to_string())
    }

    /// Where the others send packets of overlay networks.
    pub fn overlay_addr(&self) -> IpAddr {
        self.data_path_addr.unwrap_or(self.advertise_addr.ip())
    }
}

/// A join that is not complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingJoin {
    /// Managers to try.
    pub remotes: Vec<String>,
    /// The token; gone from disk when the join has succeeded.
    pub token: String,
    /// `active`, `pause` or `drain`, as a number of the protocol.
    pub availability: i32,
}

#[derive(Serialize, Deserialize)]
struct SavedPeer {
    node_id: String,
    addr: String,
}

/// The swarm state directory.
#[derive(Clone, Debug)]
pub struct StateDir {
    dir: PathBuf,
}

impl StateDir {
    /// `<data root>/swarm`.
    pub fn new(dir: PathBuf) -> Self {
        Self { dir }
    }

    /// The settings; none on a node outside any swarm.
    pub fn settings(&self) -> Result<Option<Settings>, StateError> {
        read(&self.dir.join("node.json"))
    }

    pub fn save_settings(&self, settings: &Settings) -> Result<(), StateError> {
        write(&self.dir.join("node.json"), settings)
    }

    /// The managers last known.
    pub fn peers(&self) -> Result<Vec<Peer>, StateError> {
        let saved: Vec<SavedPeer> = read(&self.dir.join("state.json"))?.unwrap_or_default();
        Ok(saved
            .into_iter()
            .map(|p| Peer {
                node_id: p.node_id,
                addr: p.addr,
            })
            .collect())
    }

    /// Replaces the managers last known.
    pub fn save_peers(&self, peers: &[Peer]) -> Result<(), StateError> {
        let peers = peers.iter();
        let saved: Vec<SavedPeer> = peers
            .map(|p| SavedPeer {
                node_id: p.node_id.clone(),
                addr: p.addr.clone(),
            })
            .collect();
        write(&self.dir.join("state.json"), &saved)
    }

    /// Removes everything: the node is no longer a member.
    pub fn clear(&self) -> Result<(), StateError> {
        ignore_not_found(fs::remove_dir_all(&self.dir)).map_err(io_error("remove", &self.dir))
    }
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StateError {
    let path = path.to_owned();
    move |source| StateError::Io {
        action,
        path,
        source,
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, StateError> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(io_error("read", path)(e)),
    };
    let parsed = serde_json::from_slice(&bytes);
    parsed.map(Some).map_err(|source| StateError::Parse {
        path: path.to_owned(),
        source,
    })
}

/// Either the old content or the new one is there after a crash.
fn write<T: Serialize>(path: &Path, value: &T) -> Result<(), StateError> {
    let dir = path.parent().unwrap_or(Path::new("/"));
    fs::create_dir_all(dir).map_err(io_error("create", dir))?;
    let text = serde_json::to_vec_pretty(value).map_err(|source| StateError::Parse {
        path: path.to_owned(),
        source,
    })?;
    skep_files::replace(path, &text, 0o600, Durability::Full).map_err(io_error("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_saved_is_read_and_leaving_removes_it() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(tmp.path().join("swarm"));
        assert_eq!(dir.settings().unwrap(), None);
        let settings = Settings {
            listen_addr: "0.0.0.0:2377".parse().unwrap(),
            advertise_addr: "10.1.1.1:2377".parse().unwrap(),
            advertise_interface: Some("eth0".into()),
            listen_interface: None,
            data_path_addr: Some("10.1.1.1".parse().unwrap()),
            data_path_interface: Some("eth0".into()),
            known_addresses: BTreeSet::new(),
            joining: Some(PendingJoin {
                remotes: vec!["10.1.1.2:2377".into()],
                token: "t".into(),
                availability: 0,
            }),
            manager_join_addr: None,
            translated_manager: None,
            is_founding: false,
        };
        dir.save_settings(&settings).unwrap();
        assert_eq!(dir.settings().unwrap(), Some(settings));
        let peers = vec![Peer {
            node_id: "n".into(),
            addr: "10.1.1.2:2377".into(),
        }];
        dir.save_peers(&peers).unwrap();
        assert_eq!(dir.peers().unwrap(), peers);
        dir.clear().unwrap();
        dir.clear().unwrap();
        assert!(!tmp.path().join("swarm").exists());
    }
}
