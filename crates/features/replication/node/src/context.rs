//! What all replicated volumes of a node share.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use skep_async::boxed;
use skep_engine::Engine;
use skep_engine::volume::Volumes;
use skep_lease::messages::NodeMessage;
use skep_rpc::{CALL_TIMEOUT, NodeIdentity, Remotes, skep_v1::copies_client::CopiesClient};
use skep_supervisor::StatusHandle;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tonic::transport::Channel;
use tracing::debug;

use super::group_commit::GroupCommits;

pub(super) struct Context {
    pub identity: NodeIdentity,
    pub node: String,
    /// Where other nodes reach this one.
    pub addr: SocketAddr,
    pub engine: Engine,
    pub volumes: Volumes,
    /// The folder with a file for each volume.
    pub records: PathBuf,
    /// The folder with a socket for each watchdog.
    pub sockets: PathBuf,
    pub runtime: Handle,
    /// The client for the managers, while there is a session.
    pub managers: Mutex<Option<Channel>>,
    /// The addresses of the managers.
    pub remotes: Remotes,
    /// Whether the assignments are the managers', and not only what an earlier daemon has saved.
    pub has_assignments: AtomicBool,
    /// Signals that a volume's report has changed.
    pub news: Notify,
    /// Held while assignments are applied, and while a volume that they do not list is forgotten.
    pub listing: Mutex<()>,
    pub group_commits: GroupCommits,
    pub stop: CancellationToken,
    pub threads: TaskTracker,
    pub status: StatusHandle,
}

impl Context {
    pub fn new(
        engine: &Engine,
        identity: &NodeIdentity,
        remotes: &Remotes,
        addr: SocketAddr,
        status: StatusHandle,
    ) -> Self {
        Self {
            status,
            identity: identity.clone(),
            node: identity.node_id().to_owned(),
            addr,
            engine: engine.clone(),
            volumes: engine.volumes().clone(),
            records: engine.config().data_root.join("volume-copies"),
            sockets: engine.config().exec_root.join("guards"),
            runtime: Handle::current(),
            managers: Mutex::default(),
            remotes: remotes.clone(),
            has_assignments: AtomicBool::new(false),
            news: Notify::new(),
            listing: Mutex::default(),
            group_commits: GroupCommits::default(),
            stop: CancellationToken::new(),
            threads: TaskTracker::new(),
        }
    }

    /// Starts a thread that is joined when the agent shuts down.
    pub fn spawn(&self, name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), String> {
        let (token, runtime) = (self.threads.token(), self.runtime.clone());
        let thread = std::thread::Builder::new().name(name.to_owned());
        let started = thread.spawn(move || {
            let _inside = runtime.enter();
            work();
            drop(token);
        });
        started
            .map(drop)
            .map_err(|error| format!("cannot start a thread: {error}"))
    }

    /// Sends a request to the managers without waiting. A caller that needs an answer repeats it.
    pub fn tell_soon(&self, message: NodeMessage) {
        let Some(channel) = self.managers.lock().clone() else {
            return;
        };
        self.runtime.spawn(boxed(async move {
            if let Err(error) = tell(channel, &message).await {
                debug!(%error, "lease request to the managers failed");
            }
        }));
    }
}

pub(super) async fn tell(channel: Channel, message: &NodeMessage) -> Result<(), Status> {
    let message =
        serde_json::to_vec(message).map_err(|error| Status::internal(error.to_string()))?;
    let mut client = CopiesClient::new(channel);
    match tokio::time::timeout(CALL_TIMEOUT, client.tell(message)).await {
        Ok(answer) => answer.map(drop),
        Err(_) => Err(Status::deadline_exceeded("the managers do not answer")),
    }
}

/// Milliseconds since 1970.
pub(super) fn wall_clock() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0))
}
