//! Makes the calls to storage drivers that cluster volumes need. It runs on the leader only.
//!
//! Pending calls come from the store ([`skep_manager::volumes::calls`]), and results are recorded there. So this keeps only
//! retry times. [`Controllers`] gives access to the drivers: `NodeControllers` calls them on whichever node they run.

mod api;
mod controller;
mod dial;
mod requests;
mod retries;
mod service;
mod snapshots;
mod topology;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_async_trait::async_trait;
use skep_manager::volumes::calls::{self, Answer, VolumeCall};
use skep_objects::swarmkit::Volume;
use skep_store::{Event, Object, Store, StoreObject, Tx, TxError, UpdateError, View};
use skep_supervisor::StatusHandle;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

pub use self::api::CsiFeature;
use self::retries::Retries;

/// The maximum number of volumes with calls in flight.
const MAX_CALLS: usize = 32;
/// How long to wait before the store is written to again.
const WRITE_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The error of a failed driver call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct CallError {
    pub text: String,
    /// The driver changed nothing, and the same request will fail again.
    pub is_final: bool,
}

/// The drivers' controller services.
#[async_trait]
pub trait Controllers: Send + Sync + 'static {
    /// Whether some node runs the volume's driver. If not, nothing has to be stored before a call.
    fn has_driver(&self, view: &View, volume: &Volume) -> bool;

    /// Makes an idempotent call to a volume's driver. `volume` is as it was before [`calls::begin`].
    async fn make(
        &self,
        view: &View,
        volume: &Volume,
        call: &VolumeCall,
    ) -> Result<Answer, CallError>;
}

/// Makes all calls that are due, until `stop` is cancelled. A driver gets one call at a time for a volume.
pub async fn run(
    store: Store,
    controllers: Arc<dyn Controllers>,
    status: StatusHandle,
    stop: CancellationToken,
) {
    let (view, mut watch) = store.watch();
    let mut marked: BTreeSet<String> = view.volumes().map(|volume| volume.id.clone()).collect();
    drop(view);
    let mut busy = BTreeSet::new();
    let mut retries = Retries::default();
    // Calls in flight are cancelled when leadership is lost. The next leader repeats them.
    let mut under_way = JoinSet::new();
    loop {
        let view = store.view();
        // One time for all: whatever is not due is waited for below.
        let now = Instant::now();
        marked.extend(retries.due(now));
        for id in std::mem::take(&mut marked) {
            let Some(volume) = view.volume(&id) else {
                retries.forget(&id);
                continue;
            };
            if busy.contains(&id) || under_way.len() >= MAX_CALLS {
                marked.insert(id);
                continue;
            }
            let due = calls::due(volume);
            retries.retain(&id, &due);
            if let Some(call) = due.into_iter().find(|call| retries.is_due(&id, call, now)) {
                busy.insert(id.clone());
                under_way.spawn(boxed(attempt(store.clone(), controllers.clone(), id, call)));
            }
        }
        drop(view);
        tokio::select! {
            () = stop.cancelled() => return,
            event = watch.recv() => match event {
                Some(event) => observe(&event, &mut marked, &mut retries),
                None => return,
            },
            Some(done) = under_way.join_next() => if let Ok((id, call, is_done)) = done {
                if is_done {
                    status.succeeded();
                }
                retries.note(&id, call, is_done);
                busy.remove(&id);
                marked.insert(id);
            },
            () = sleep_until(retries.next(now)) => {}
        }
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

fn observe(event: &Event, marked: &mut BTreeSet<String>, retries: &mut Retries) {
    let range = |volume: &skep_objects::swarmkit::Volume| volume.spec.as_ref()?.capacity_range;
    match event {
        // What failed may succeed with the drivers that a node has now.
        Event::Updated {
            old: Object::Node(old),
            new: Object::Node(new),
        } if old.description != new.description || old.status != new.status => {
            marked.extend(retries.take_all())
        }
        // A detachment may have waited for this.
        Event::Removed(Object::Node(_)) => marked.extend(retries.take_all()),
        // A corrected size is tried at once.
        Event::Updated {
            old: Object::Volume(old),
            new: Object::Volume(new),
        } if range(old) != range(new) => {
            retries.forget(&new.id);
            marked.insert(new.id.clone());
        }
        event => {
            if let Some(Object::Volume(volume)) = event.object() {
                marked.insert(volume.id.clone());
            }
        }
    }
}

/// Makes one call and stores the result. Returns whether it has succeeded.
async fn attempt(
    store: Store,
    controllers: Arc<dyn Controllers>,
    id: String,
    call: VolumeCall,
) -> (String, VolumeCall, bool) {
    let view = store.view();
    let Some(volume) = view.volume(&id).cloned() else {
        return (id, call, true);
    };
    if !controllers.has_driver(&view, &volume) {
        let driver = requests::driver(&volume).name;
        let problem = match view.nodes().any(|it| topology::has_controller(it, &driver)) {
            true => format!("no node in the volume's topology runs the driver {driver}"),
            false => format!("no node runs the driver {driver}"),
        } + &topology::not_asked(&view, &driver);
        debug!(
            volume.name = volume.name(),
            reason = problem,
            "volume waits for its storage driver"
        );
        let record = |tx: &mut Tx| calls::record_failure(tx, &id, &call, &problem, false);
        write(&store, record).await;
        return (id, call, false);
    }
    let node_name = match &call {
        VolumeCall::Attach(node) => requests::name_of_node(&view, &volume, node),
        _ => None,
    };
    let begin = |tx: &mut Tx| calls::begin(tx, &id, &call, node_name.as_deref());
    let begun = write(&store, begin).await;
    if begun != Some(true) {
        return (id, call, begun.is_some());
    }
    let made = controllers.make(&view, &volume, &call).await;
    drop(view);
    let is_done = match made {
        Ok(answer) => {
            debug!(volume.name = volume.name(), action = ?call, "storage driver has changed a volume");
            let record = |tx: &mut Tx| calls::record(tx, &id, answer.clone());
            write(&store, record).await.is_some()
        }
        Err(error) => {
            warn!(volume.name = volume.name(), action = ?call, %error, "storage driver call failed");
            let record =
                |tx: &mut Tx| calls::record_failure(tx, &id, &call, &error.text, error.is_final);
            write(&store, record).await;
            false
        }
    };
    (id, call, is_done)
}

/// Writes, once more if the leadership is being handed over. None if that fails too: the call is then made again.
async fn write<T>(store: &Store, change: impl Fn(&mut Tx) -> Result<T, TxError>) -> Option<T> {
    for _ in 0..2 {
        match store.update(&change).await {
            Ok(written) => return Some(written),
            Err(UpdateError::Refused(error)) => {
                warn!(%error, "volume update was rejected");
                return None;
            }
            Err(UpdateError::Commit(error)) => debug!(%error, "storing a volume update failed"),
        }
        tokio::time::sleep(WRITE_RETRY_DELAY).await;
    }
    None
}

#[cfg(test)]
mod tests;
