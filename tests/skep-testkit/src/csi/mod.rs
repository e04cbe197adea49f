//! A fake storage system with a CSI driver for each host. Its volumes are folders. It records all calls, and violations
//! of the specification, such as attaching a single-node volume twice or staging an unattached one.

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

/// The name in `GetPluginInfo`.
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
    /// The number of volumes created so far.
    created: usize,
    /// By id, which is also the folder's name, with their node if the storage is local.
    snapshots: BTreeMap<String, Option<String>>,
    /// The drivers mount volumes in one step.
    has_no_staging: bool,
    traits: Traits,
    /// The method whose next call is executed but never answered.
    withheld: Option<String>,
    /// Every call, as `node1 NodeStageVolume vol-1`.
    calls: Vec<String>,
    /// Violations of the specification.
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
    /// Like a driver for NFS, it has no calls to attach and detach.
    pub never_attaches: bool,
}

/// A volume, and its state on each node.
#[derive(Debug, Default)]
pub(crate) struct Volume {
    name: String,
    capacity_bytes: i64,
    is_single_node: bool,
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

    /// Starts the driver of `node` on a socket, replacing any existing socket.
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

    /// Returns and clears the recorded calls.
    pub fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.state().calls)
    }

    /// The next call of `method` is executed but never answered.
    pub fn withhold(&self, method: &str) {
        self.state().withheld = Some(method.to_owned());
    }

    /// Whether the withheld call has arrived.
    pub fn has_withheld(&self) -> bool {
        self.state().withheld.is_none()
    }

    /// Disables the staging capability. Call it before [`Self::listen`].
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

    /// Simulates a host that has lost all its mounts.
    pub fn forget_mounts(&self, node: &str) {
        for volume in self.state().volumes.values_mut() {
            volume.staged.remove(node);
            volume.published.remove(node);
        }
    }
}
