//! Plugs the feature into the manager.

use std::sync::Arc;
use std::time::Duration;

use skep_async_trait::async_trait;
use skep_manager::local_data::{
    Claim, DataMove, Inventory, NodeVolume, PathSearch, SharedPath, path_watches,
};
use skep_manager::support::LeaderPart;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Sessions, Term, WriteHooks};
use skep_objects::problems::Problem;
use skep_objects::swarmkit::Task;
use skep_objects::volume_moves::Assignments;
use skep_rpc::skep_v1::{data_moves_server::DataMovesServer, local_data_server::LocalDataServer};
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Event, Object, Store, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::sync::watch;
use tonic::service::RoutesBuilder;

use crate::server::{Leading, Server};
use crate::{assignments, cleanup, problems};

const CLEANUP_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The watches follow from all services, so changes within this time are handled together.
const WATCHES_PAUSE: Duration = Duration::from_millis(100);

/// Learns from the nodes where local data is, and tells them what to move.
#[derive(Debug)]
pub struct LocalDataLeader(LeaderPart<Leading>);

impl Default for LocalDataLeader {
    fn default() -> Self {
        Self(LeaderPart::new("list of local volumes"))
    }
}

#[async_trait]
impl LeaderService for LocalDataLeader {
    fn name(&self) -> &'static str {
        "local data"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, sessions: &Sessions) {
        let server = Server {
            leading: self.0.clone(),
            sessions: sessions.clone(),
        };
        routes.add_service(DataMovesServer::new(server.clone()));
        routes.add_service(LocalDataServer::new(server));
    }

    fn begin_term(&self, store: &Store) {
        self.0.set(Some(Arc::new(Leading {
            store: store.clone(),
            assignments: watch::Sender::new(Assignments {
                watches: path_watches(&store.view()),
                ..assignments::all(&store.view())
            }),
        })));
    }

    fn end_term(&self) {
        self.0.set(None);
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let leading = self.0.get()?;
        tokio::select! {
            () = term.stop.cancelled() => Ok(()),
            () = publish(&leading) => Ok(()),
            () = publish_watches(&leading) => Ok(()),
            ended = clean_up(&term.store, status) => ended,
        }
    }
}

impl WriteHooks for LocalDataLeader {}

impl ReadHooks for LocalDataLeader {
    fn task_warning(&self, task: &Task) -> Option<String> {
        let view = self.0.get().ok()?.store.view();
        problems::of_task(&view, task).or_else(|| crate::order::of_task(&view, task))
    }
}

impl Diagnostics for LocalDataLeader {
    fn problems(&self, view: &View) -> Vec<Problem> {
        problems::all(view)
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        let kinds = [
            Claim::unreadable,
            DataMove::unreadable,
            Inventory::unreadable,
            NodeVolume::unreadable,
            PathSearch::unreadable,
            SharedPath::unreadable,
        ];
        kinds.iter().flat_map(|of| of(view)).collect()
    }
}

/// Keeps the moves and searches up to date, until the store is closed.
async fn publish(leading: &Leading) {
    let (_, mut events) = leading.store.watch();
    loop {
        let new = assignments::all(&leading.store.view());
        leading.assignments.send_if_modified(|known| {
            let is_changed = known.moves != new.moves || known.searches != new.searches;
            known.moves = new.moves;
            known.searches = new.searches;
            is_changed
        });
        loop {
            match events.recv().await {
                Some(it)
                    if DataMove::name_in(&it)
                        .or(PathSearch::name_in(&it))
                        .is_some() =>
                {
                    break;
                }
                Some(_) => {}
                None => return,
            }
        }
    }
}

/// The same for the watched paths.
async fn publish_watches(leading: &Leading) {
    let matters = |event: &Event| match event.object() {
        Some(Object::Service(_)) => true,
        Some(Object::Task(task)) => {
            let container = task.spec.as_ref().and_then(|spec| spec.container_spec());
            container.is_some_and(|container| container.mounts.iter().any(|mount| !mount.readonly))
        }
        _ => [Claim::name_in, NodeVolume::name_in, SharedPath::name_in]
            .iter()
            .any(|name_in| name_in(event).is_some()),
    };
    loop {
        let (view, mut events) = leading.store.watch();
        let new = path_watches(&view);
        drop(view);
        leading
            .assignments
            .send_if_modified(|known| std::mem::replace(&mut known.watches, new) != known.watches);
        loop {
            match events.recv().await {
                Some(event) if matters(&event) => break,
                Some(_) => {}
                None => return,
            }
        }
        drop(events);
        tokio::time::sleep(WATCHES_PAUSE).await;
    }
}

async fn clean_up(store: &Store, status: &StatusHandle) -> Result<(), ServiceError> {
    loop {
        store.update(cleanup::run).await?;
        status.succeeded();
        tokio::time::sleep(CLEANUP_INTERVAL).await;
    }
}
