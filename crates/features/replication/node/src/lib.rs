//! Replicated volumes on this node: written here and sent to others, or received. docs/internals/replicated-volumes.md
//! has the reasons.
//!
//! - `managers`: receives their assignments, and reports the state of the volumes.
//! - `volume`: what the threads of one volume share, and what of it is on disk.
//! - `lease`: the thread that renews the lease, or requests a failover. `clearing` is its second route to the managers.
//! - `reconciler`: the thread that brings the image to what the replica set says; `primary` is its work where this node
//!   writes, and `unmounting` ends that.
//! - `original`, `tracker`: the image that is written to, and what was written.
//! - `sender`, `link`, `receiver`, `wire`: replicas and grants between two nodes.
//! - `flushing`, `streaming`: what a synchronous volume adds to the lease and the sender.
//! - `group`, `group_commit`: the volumes of one task, which are replicated and fail over together.
//! - `converter`, `growth`: the reconciler's work for a conversion, and for a larger size.
//! - `scrubber`: compares a replica with the image from time to time.
//! - `disk_probe`: detects a failed disk on the primary.
//!
//! They are threads because nearly all they do waits for a disk.
//!
//! **Invariants.** An image is mounted only with a watchdog that knows the end of the lease. An image that may have
//! changes which the next writer lacks is never written over or deleted, unless the volume is removed.

mod clearing;
mod context;
mod converter;
mod disk_probe;
mod flushing;
mod group;
mod group_commit;
mod growth;
mod lease;
mod link;
mod managers;
mod notify;
mod original;
mod primary;
mod receiver;
mod reconciler;
mod scrubber;
mod sender;
mod streaming;
mod tracker;
mod unmounting;
mod volume;
mod wire;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use skep_agent::{ManagerSession, NodeService, ServiceContext};
use skep_async_trait::async_trait;
use skep_lease::messages::Assignments;
use skep_rpc::{BlockingLink, NodeProtocol, NodeStream};
use skep_supervisor::StatusHandle;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tracing::{error, warn};

use self::context::Context;
use self::sender::Senders;
use self::volume::{AllVolumes, Record, Volume};

/// How long a stopping daemon waits for its last changes to be replicated, and for the managers to learn of its shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for a node that leaves the swarm.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// The replicated volumes of a node.
struct ReplicationNode {
    context: Arc<Context>,
    all: AllVolumes,
    senders: Senders,
    /// Wakes the reconcilers when a container has released a volume.
    users: JoinHandle<()>,
}

/// Starts the node service with the volumes that an earlier daemon left, also without managers.
pub fn start(context: &ServiceContext<'_>, status: StatusHandle) -> Arc<dyn NodeService> {
    ReplicationNode::spawn(Context::new(
        context.engine,
        context.identity,
        context.remotes,
        context.port.addr(),
        status,
    ))
}

#[async_trait]
impl NodeService for ReplicationNode {
    async fn run_session(self: Arc<Self>, session: &ManagerSession) -> tonic::Status {
        self.attend(session).await
    }

    fn accepts(&self, stream: &NodeStream) -> bool {
        NodeProtocol::of(stream) == NodeProtocol::Replication
    }

    async fn serve(self: Arc<Self>, stream: NodeStream, node: String) {
        self.receive(stream, node).await;
    }

    /// Mounts stay, and the next agent finds them.
    async fn stop(&self) {
        self.wind_down(STOP_TIMEOUT, |_| true).await;
        self.end_threads().await;
    }

    /// Sends the last changes, and turns the replicas here into local volumes.
    async fn leave(self: Arc<Self>) {
        // The session has ended, so a standby cannot resign. Its primary has it cleared when the grants stop.
        let is_primary = |it: &Volume| it.state.lock().lease_state.is_primary();
        self.wind_down(LEAVE_TIMEOUT, is_primary).await;
        let (volumes, service) = (self.volumes(), Arc::clone(&self));
        let _ = skep_async::spawn_blocking(move || service.apply(Assignments::default())).await;
        let retired = volumes.iter().map(|volume| volume.stop.cancelled());
        let _ = timeout(LEAVE_TIMEOUT, futures::future::join_all(retired)).await;
        self.end_threads().await;
    }
}

impl ReplicationNode {
    fn spawn(context: Context) -> Arc<Self> {
        let context = Arc::new(context);
        let all = AllVolumes::default();
        let (mut leaving, woken) = (context.volumes.users_leaving(), Arc::clone(&all));
        let users = skep_async::spawn(async move {
            while leaving.changed().await.is_ok() {
                woken
                    .lock()
                    .values()
                    .for_each(|volume| volume.note_user_left());
            }
        });
        let service = Arc::new(Self {
            context,
            all,
            senders: Senders::default(),
            users,
        });
        service.start(Record::load_all(&service.context.records));
        service
    }

    /// Lists all volumes before any thread starts, so that each finds the others of its consistency group.
    fn start(&self, records: Vec<Record>) {
        let list = |record: Record| {
            let name = record.assignment.name.clone();
            let volume = Volume::new(&self.context, &self.all, record);
            let insert = |it: &Arc<Volume>| drop(self.all.lock().insert(it.id.clone(), it.clone()));
            (name, volume.inspect(insert))
        };
        let listed: Vec<_> = records.into_iter().map(list).collect();
        for (name, volume) in listed {
            if let Err(error) = volume.and_then(|volume| self.start_threads(volume)) {
                error!(volume.name = %name, %error, "volume replication failed on this node");
            }
        }
    }

    fn start_threads(&self, volume: Arc<Volume>) -> Result<(), String> {
        let (reconciler, all, senders) = (volume.clone(), self.all.clone(), self.senders.clone());
        let context = &self.context;
        context.spawn("volume reconciler", move || {
            reconciler::run(&reconciler, &all, &senders)
        })?;
        context.spawn("volume lease", move || lease::run(&volume))
    }

    fn volumes(&self) -> Vec<Arc<Volume>> {
        self.all.lock().values().cloned().collect()
    }

    /// Applies the managers' assignments. Blocks.
    fn apply(&self, assignments: Assignments) {
        let turn = self.context.listing.lock();
        let listed: BTreeSet<&String> = assignments
            .volumes
            .iter()
            .map(|assignment| &assignment.id)
            .collect();
        for volume in self.volumes() {
            if !listed.contains(&volume.id) && !assignments.unreadable.contains(&volume.id) {
                volume.unlist();
            }
        }
        let mut new = Vec::new();
        for assignment in assignments.volumes {
            let known = self.all.lock().get(&assignment.id).cloned();
            match known {
                Some(volume) => volume.take(assignment),
                None => new.push(Record::new(assignment)),
            }
        }
        self.start(new);
        self.context.has_assignments.store(true, Ordering::Relaxed);
        drop(turn);
        self.context.volumes.set_names_of_swarm(assignments.names);
    }

    /// Serves another node until it disconnects.
    async fn receive(&self, stream: NodeStream, node: String) {
        let wire = BlockingLink::new(
            stream,
            self.context.runtime.clone(),
            self.context.stop.clone(),
        );
        let (done, ended) = oneshot::channel::<()>();
        let all = self.all.clone();
        let serving = self.context.spawn("volume receiver", move || {
            receiver::serve(wire, &node, &all);
            drop(done);
        });
        if serving.is_ok() {
            let _ = ended.await;
        }
    }

    /// Leaves each volume so that this daemon's shutdown neither stops a writer nor loses a change.
    async fn wind_down(&self, limit: Duration, is_awaited: fn(&Volume) -> bool) {
        let mut volumes = self.volumes();
        volumes.iter().for_each(|volume| volume.begin_end());
        volumes.retain(|volume| is_awaited(volume));
        let ready = volumes.iter().map(|volume| volume.ready_to_end.cancelled());
        if timeout(limit, futures::future::join_all(ready))
            .await
            .is_err()
        {
            warn!("shutdown timed out before the replicas confirmed the handover");
        }
    }

    async fn end_threads(&self) {
        self.users.abort();
        self.context.stop.cancel();
        self.volumes()
            .iter()
            .for_each(|volume| volume.notify.notify_all());
        self.context.threads.close();
        // One that reads a whole image ends when it has, and sends nothing.
        let _ = timeout(STOP_TIMEOUT, self.context.threads.wait()).await;
        self.all.lock().clear();
    }
}
