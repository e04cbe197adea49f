//! The storage drivers that run on this node. Each is a socket in a known folder, of a program on the host or of a task
//! whose service has the label `skep.csi.socket`, or it is a managed plugin.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use skep_async::{Backoff, boxed};
use skep_csi::messages::{
    ControllerGetCapabilitiesRequest, NodeGetCapabilitiesRequest, NodeGetCapabilitiesResponse,
    NodeGetInfoRequest, NodeGetInfoResponse,
};
use skep_csi::names::{CONTROLLER_KIND, is_same};
use skep_csi::{CsiError, Driver, capability};
use skep_objects::swarmkit::{NodeCsiInfo, NodeDescription, PluginDescription};
use skep_plugin::{Address, Capability, Plugin, PluginError, PluginUse, Plugins};
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, info, warn};

use super::folder_watch::FolderWatch;

/// The minimum interval between connections that only wait for a driver to exit.
const MIN_CONNECTION_INTERVAL: Duration = Duration::from_secs(5);

/// A driver that answers.
#[derive(Debug)]
pub struct NodeDriver {
    name: String,
    /// The name of its plugin. Volumes may use this name too.
    plugin: Option<String>,
    socket: PathBuf,
    pub(super) driver: Driver,
    /// Whether it can create and attach volumes.
    has_controller: bool,
    /// The node info that it reports. None if it mounts nothing.
    node: Option<NodeGetInfoResponse>,
    pub(super) can: NodeGetCapabilitiesResponse,
    pub(super) places: Places,
}

/// A driver's staging and publishing folders. Plugins have their own.
#[derive(Clone, Debug)]
pub(super) struct Places {
    pub(super) staged: PathBuf,
    pub(super) published: PathBuf,
    /// Their paths in the host's mount namespace.
    pub(super) staged_on_host: PathBuf,
    pub(super) published_on_host: PathBuf,
}

impl Places {
    fn on_host(root: &Path) -> Self {
        let (staged, published) = (root.join("staged"), root.join("published"));
        Self {
            staged_on_host: staged.clone(),
            published_on_host: published.clone(),
            staged,
            published,
        }
    }

    /// The folders of Docker's plugin convention. Mounts in the second one propagate to the host.
    fn of_plugin(plugin: &Plugin) -> Result<Self, PluginError> {
        let (staged, published) = (Path::new("/data/staged"), Path::new("/data/published"));
        Ok(Self {
            staged: staged.to_owned(),
            published: published.to_owned(),
            staged_on_host: plugin.host_path(staged)?,
            published_on_host: plugin.host_path(published)?,
        })
    }
}

/// A socket at which a driver may listen.
#[derive(Clone, Debug)]
struct Candidate {
    /// Changes when the socket is replaced.
    number: u64,
    plugin: Option<String>,
    places: Places,
}

type Known = BTreeMap<PathBuf, Arc<NodeDriver>>;

/// The drivers of this node. A cheap clone.
#[derive(Clone, Debug)]
pub struct Drivers {
    root: Arc<Path>,
    known: watch::Receiver<Known>,
    plugins: Plugins,
    _end: Arc<DropGuard>,
}

impl Drivers {
    /// Looks for drivers in `sockets` and among the plugins for as long as this exists. They mount below `root`.
    pub(super) fn spawn(sockets: PathBuf, root: PathBuf, plugins: Plugins) -> Self {
        let (sender, known) = watch::channel(Known::new());
        let stop = CancellationToken::new();
        let end = Arc::new(stop.clone().drop_guard());
        let places = Places::on_host(&root);
        let follow = follow(sockets, places, plugins.clone(), sender);
        skep_async::spawn(stop.run_until_cancelled_owned(follow));
        Self {
            root: root.into(),
            known,
            plugins,
            _end: end,
        }
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// The driver of this name that mounts volumes here.
    pub(super) fn for_node(&self, name: &str) -> Option<Arc<NodeDriver>> {
        let known = self.known.borrow();
        let mut drivers = known.values();
        let found = drivers.find(|driver| driver.node.is_some() && driver.is_called(name));
        found.cloned()
    }

    /// Whether this same driver instance still runs, and has not been replaced.
    pub(super) fn has(&self, driver: &Arc<NodeDriver>) -> bool {
        let known = self.known.borrow();
        known.values().any(|known| Arc::ptr_eq(known, driver))
    }

    /// Counts a volume among the users of its driver, if that is a plugin.
    pub(super) fn hold(&self, driver: &NodeDriver) -> Option<PluginUse> {
        let plugin = driver.plugin.as_ref();
        plugin.map(|name| self.plugins.hold(name))
    }

    /// The socket of the driver of this name that creates and attaches volumes.
    #[must_use]
    pub fn controller(&self, name: &str) -> Option<PathBuf> {
        let known = self.known.borrow();
        let mut drivers = known.values();
        let found = drivers.find(|driver| driver.has_controller && driver.is_called(name));
        found.map(|driver| driver.socket.clone())
    }

    /// The name of the driver whose socket is in this folder.
    pub(super) fn name_in(&self, folder: &Path) -> Option<String> {
        let known = self.known.borrow();
        let found = known
            .values()
            .find(|driver| driver.socket.starts_with(folder));
        found.map(|driver| driver.name.clone())
    }

    /// Signals when drivers appear or disappear.
    pub fn watch(&self) -> watch::Receiver<BTreeMap<PathBuf, Arc<NodeDriver>>> {
        self.known.clone()
    }

    pub(super) fn describe(&self, description: &mut NodeDescription) {
        let known = self.known.borrow();
        for driver in known.values() {
            for name in driver.names() {
                driver.describe(name, description);
            }
        }
    }
}

impl NodeDriver {
    fn names(&self) -> impl Iterator<Item = &String> {
        [&self.name].into_iter().chain(&self.plugin)
    }

    fn is_called(&self, name: &str) -> bool {
        self.names().any(|own| is_same(own, name))
    }

    fn describe(&self, name: &str, description: &mut NodeDescription) {
        if self.has_controller {
            let engine = description.engine.get_or_insert_default();
            let plugin = PluginDescription {
                r#type: CONTROLLER_KIND.to_owned(),
                name: name.to_owned(),
            };
            if !engine.plugins.contains(&plugin) {
                engine.plugins.push(plugin);
            }
        }
        let is_known = |info: &NodeCsiInfo| info.plugin_name == name;
        if let Some(node) = &self.node
            && !description.csi_info.iter().any(is_known)
        {
            let place = node.accessible_topology.clone();
            description.csi_info.push(NodeCsiInfo {
                plugin_name: name.to_owned(),
                node_id: node.node_id.clone(),
                max_volumes_per_node: node.max_volumes_per_node,
                accessible_topology: place.map(capability::from_topology),
            });
        }
    }
}

/// All sockets at which drivers may listen.
fn candidates(
    folder: &FolderWatch,
    places: &Places,
    plugins: &Plugins,
) -> BTreeMap<PathBuf, Candidate> {
    let own = folder.sockets().into_iter().map(|(socket, number)| {
        let candidate = Candidate {
            number,
            plugin: None,
            places: places.clone(),
        };
        (socket, candidate)
    });
    let plugins = plugins.known().into_iter().filter_map(|plugin| {
        let mut capabilities = plugin.capabilities().iter();
        let is_driver =
            capabilities.any(|it| matches!(it, Capability::CsiController | Capability::CsiNode));
        let (true, Address::Unix(socket)) = (is_driver, plugin.address().clone()) else {
            return None;
        };
        if socket.is_symlink() {
            // The plugin could redirect calls to another program on the host.
            return None;
        }
        let places = Places::of_plugin(&plugin);
        let unusable = |error| warn!(%error, "storage driver cannot be used");
        let candidate = Candidate {
            number: std::fs::metadata(&socket).map_or(0, |found| found.ino()),
            plugin: Some(plugin.name().to_owned()),
            places: places.map_err(unusable).ok()?,
        };
        Some((socket, candidate))
    });
    own.chain(plugins).collect()
}

/// Keeps `known` in sync with the folder and the plugins. Returns if the folder cannot be watched.
async fn follow(folder: PathBuf, places: Places, plugins: Plugins, known: watch::Sender<Known>) {
    let watch = match FolderWatch::open(folder.clone()) {
        Ok(watch) => watch,
        Err(error) => {
            warn!(%error, path = %folder.display(), "folder of storage drivers cannot be watched");
            return;
        }
    };
    let mut plugin_changes = plugins.watch();
    let mut sockets: BTreeMap<PathBuf, u64> = BTreeMap::new();
    let mut asked = JoinSet::new();
    loop {
        let found = candidates(&watch, &places, &plugins);
        for (socket, candidate) in &found {
            if sockets.get(socket) != Some(&candidate.number) {
                let (socket, candidate) = (socket.clone(), candidate.clone());
                asked.spawn(boxed(async move {
                    let number = candidate.number;
                    match introduce(socket.clone(), candidate).await {
                        Some(driver) => DriverEvent::Answers(Arc::new(driver), number),
                        None => DriverEvent::Gone(socket, number),
                    }
                }));
            }
        }
        let found = found.into_iter();
        sockets = found
            .map(|(socket, candidate)| (socket, candidate.number))
            .collect();
        known.send_if_modified(|known| {
            let before = known.len();
            known.retain(|socket, _| sockets.contains_key(socket));
            known.len() != before
        });
        tokio::select! {
            changed = watch.changed() => if let Err(error) = changed {
                warn!(%error, "watching the folder of storage drivers failed");
                return;
            },
            Ok(()) = plugin_changes.changed() => {}
            Some(news) = asked.join_next() => match news {
                Ok(DriverEvent::Answers(driver, number)) if sockets.get(&driver.socket) == Some(&number) => {
                    let socket = driver.socket.clone();
                    known.send_modify(|known| drop(known.insert(socket.clone(), driver)));
                    asked.spawn(boxed(async move {
                        wait_for_end(&socket).await;
                        DriverEvent::Gone(socket, number)
                    }));
                }
                Ok(DriverEvent::Gone(socket, number)) if sockets.get(&socket) == Some(&number) => {
                    // Should it still be there, it is queried again.
                    sockets.remove(&socket);
                    known.send_if_modified(|known| known.remove(&socket).is_some());
                }
                Ok(DriverEvent::Answers(..) | DriverEvent::Gone(..)) | Err(_) => {}
            }
        }
    }
}

/// An event of a socket, with its number.
enum DriverEvent {
    Answers(Arc<NodeDriver>, u64),
    /// No process listens on the socket.
    Gone(PathBuf, u64),
}

/// Waits until no process listens on a socket. An idle connection closes when the listener exits, or after a timeout.
async fn wait_for_end(socket: &Path) {
    while let Ok(mut silent) = UnixStream::connect(socket).await {
        let next = Instant::now() + MIN_CONNECTION_INTERVAL;
        // Discard whatever the server sends first.
        let _ = tokio::io::copy(&mut silent, &mut tokio::io::sink()).await;
        if UnixStream::connect(socket).await.is_err() {
            return;
        }
        tokio::time::sleep_until(next).await;
    }
}

/// Queries a driver's identity, until it answers or its socket is gone.
async fn introduce(socket: PathBuf, candidate: Candidate) -> Option<NodeDriver> {
    let mut backoff = Backoff::doubling(Duration::from_millis(100), Duration::from_secs(30));
    loop {
        match ask(&socket, &candidate).await {
            Ok(driver) => {
                info!(program = %driver.name, path = %socket.display(), "storage driver found");
                return Some(driver);
            }
            Err(error) => {
                debug!(%error, path = %socket.display(), "storage driver does not answer yet");
            }
        }
        tokio::time::sleep(backoff.next_delay()).await;
        if !socket.exists() {
            return None;
        }
    }
}

async fn ask(socket: &Path, candidate: &Candidate) -> Result<NodeDriver, CsiError> {
    let driver = Driver::at(socket);
    let parts = driver.identify().await?;
    // Drivers name all of their services, also where only one of them runs.
    let controller = optional(driver.call(ControllerGetCapabilitiesRequest {}).await)?;
    let node = optional(driver.call(NodeGetInfoRequest {}).await)?;
    let can = match node {
        Some(_) => optional(driver.call(NodeGetCapabilitiesRequest {}).await)?,
        None => None,
    };
    Ok(NodeDriver {
        name: parts.name,
        plugin: candidate.plugin.clone(),
        socket: socket.to_owned(),
        driver,
        has_controller: controller.is_some(),
        node,
        can: can.unwrap_or_default(),
        places: candidate.places.clone(),
    })
}

/// The answer of a service that a driver may lack.
fn optional<T>(answer: Result<T, CsiError>) -> Result<Option<T>, CsiError> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(error) if error.code == tonic::Code::Unimplemented => Ok(None),
        Err(error) => Err(error),
    }
}
