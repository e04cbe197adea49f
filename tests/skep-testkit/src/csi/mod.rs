//! A storage system with a driver for each host (CSI). Its volumes are folders. It notes every call, and each one that the
//! specification forbids: a volume on two nodes that is for one, a node that mounts what it has not got, and so on.

mod calls;
mod node;
mod server;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Runtime;

/// The name by which the drivers introduce themselves.
pub const DRIVER: &str = "folders.test.skep";

/// The storage system. Its drivers listen for as long as it exists.
#[derive(Debug)]
pub struct Storage {
    shared: Arc<Shared>,
    runtime: Runtime,
}

#[derive(Debug)]
pub(crate) struct Shared {
    /// Each volume is a folder in it.
    folder: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    volumes: BTreeMap<String, Volume>,
    /// How many volumes were ever made.
    made: usize,
    /// Their ids, which are the names of their folders.
    /// By id, with their node if the storage is local.
    snapshots: BTreeMap<String, Option<String>>,
    /// The drivers mount volumes in one step.
    has_no_staging: bool,
    traits: Traits,
    /// The method whose next call is done and never answered.
    withheld: Option<String>,
    /// Every call, as `node1 NodeStageVolume vol-1`.
    calls: Vec<String>,
    /// Calls that should not have been made.
    faults: Vec<String>,
}

/// How the drivers differ from those of network storage with online expansion.
#[derive(Debug, Default, Clone, Copy)]
pub struct Traits {
    /// A volume is on the node whose controller has created it, in the topology `node=NAME`.
    pub is_local: bool,
    pub expands_offline: bool,
    pub expands_on_node_only: bool,
    pub fails_to_expand_on_node: bool,
}

/// A volume, and what each node has of it.
#[derive(Debug, Default)]
pub(crate) struct Volume {
    name: String,
    capacity_bytes: i64,
    is_for_one_node: bool,
    /// The node of a local volume.
    home: Option<String>,
    has_grown: bool,
    attached: BTreeSet<String>,
    staged: BTreeSet<String>,
    published: BTreeSet<String>,
}

impl Storage {
    /// Keeps its volumes in `folder`.
    pub fn new(folder: &Path) -> Result<Self> {
        std::fs::create_dir_all(folder)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let shared = Shared {
            folder: folder.to_owned(),
            state: Mutex::default(),
        };
        Ok(Self {
            shared: Arc::new(shared),
            runtime,
        })
    }

    /// Has a driver for the host that it calls `node` listen at a socket, in the place of an earlier one.
    pub fn listen(&self, node: &str, socket: &Path) -> Result<()> {
        if let Some(folder) = socket.parent() {
            std::fs::create_dir_all(folder)?;
        }
        if socket.exists() {
            std::fs::remove_file(socket)?;
        }
        let _inside = self.runtime.enter();
        let listener = tokio::net::UnixListener::bind(socket)?;
        let driver = server::NodeDriver {
            node: node.to_owned(),
            shared: self.shared.clone(),
        };
        self.runtime.spawn(server::serve(listener, driver));
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock()
    }

    /// The names of all volumes, each with the nodes that it is attached to.
    pub fn volumes(&self) -> BTreeMap<String, Vec<String>> {
        let state = self.state();
        let volumes = state.volumes.values();
        volumes
            .map(|volume| {
                (
                    volume.name.clone(),
                    volume.attached.iter().cloned().collect(),
                )
            })
            .collect()
    }

    /// The folder with the content of the only volume.
    pub fn only_folder(&self) -> Option<PathBuf> {
        let state = self.state();
        let id = state.volumes.keys().next()?;
        Some(self.shared.folder.join(id))
    }

    /// The calls since the last time that this was asked.
    pub fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.state().calls)
    }

    /// Has the next call of a method done, and never answered.
    pub fn withhold(&self, method: &str) {
        self.state().withheld = Some(method.to_owned());
    }

    /// Whether that call has come.
    pub fn has_withheld(&self) -> bool {
        self.state().withheld.is_none()
    }

    /// Makes its drivers such that mount in one step. None may listen yet.
    pub fn do_without_staging(&self) {
        self.state().has_no_staging = true;
    }

    /// Capabilities are read when a driver is first used.
    pub fn set_traits(&self, traits: Traits) {
        self.state().traits = traits;
    }

    pub fn snapshots(&self) -> BTreeSet<String> {
        self.state().snapshots.keys().cloned().collect()
    }

    /// Calls that the specification forbids.
    pub fn faults(&self) -> Vec<String> {
        self.state().faults.clone()
    }

    /// A host is gone with all that it had mounted.
    pub fn forget_mounts(&self, node: &str) {
        for volume in self.state().volumes.values_mut() {
            volume.staged.remove(node);
            volume.published.remove(node);
        }
    }
}
