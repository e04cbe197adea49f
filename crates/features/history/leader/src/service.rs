//! The leader's loop, which stores the history in batches.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures::future::join_all;
use skep_api::{Program, task_output};
use skep_async::boxed;
use skep_async_trait::async_trait;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::swarmkit::Service;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Store, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::task::JoinSet;

use crate::events::{NewFailure, Unwritten};
use crate::records::{Failures, NodeEvents};

/// How long events gather, so that a record is written once for all tasks that fail together.
const BATCH_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct History(pub Arc<dyn Program>);

#[async_trait]
impl LeaderService for History {
    fn name(&self) -> &'static str {
        "history"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let work = self.follow(term, status);
        term.stop.run_until_cancelled(work).await.unwrap_or(Ok(()))
    }
}

impl WriteHooks for History {
    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        let name = Failures::name(&service.id);
        match Failures::get(tx, &name) {
            Ok(_) => Failures::remove_named(tx, &name),
            // It stays for the doctor, and must not block the removal.
            Err(_) => Ok(()),
        }
    }
}

impl ReadHooks for History {}

impl Diagnostics for History {
    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        [Failures::unreadable(view), NodeEvents::unreadable(view)].concat()
    }
}

impl History {
    async fn follow(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let store = &term.store;
        let now = || {
            store
                .now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_secs()
                .cast_signed()
        };
        let (_, mut watch) = store.watch();
        let (mut unwritten, mut writers) = (Unwritten::default(), JoinSet::new());
        // A new swarm has had no election.
        if watch
            .view()
            .node(&term.node_id)
            .is_some_and(|it| it.description.is_some())
        {
            unwritten.add_node(watch.view(), &term.node_id, "elected", now());
        }
        let mut due = None;
        loop {
            if !unwritten.is_empty() {
                due.get_or_insert_with(|| Box::pin(tokio::time::sleep(BATCH_DELAY)));
            }
            tokio::select! {
                commit = watch.recv_commit() => {
                    let Some(commit) = commit else { return Ok(()) };
                    for event in commit.events.iter() {
                        unwritten.observe(event, &commit.view, now());
                    }
                }
                Some(()) = futures::future::OptionFuture::from(due.as_mut()) => {
                    due = None;
                    writers.spawn(boxed(write(store.clone(), self.0.clone(), std::mem::take(&mut unwritten))));
                }
                // A failed write means a lost leadership or an unreadable record, which are reported elsewhere.
                Some(written) = writers.join_next() => if written?.is_ok() {
                    status.succeeded();
                },
            }
        }
    }
}

async fn write(
    store: Store,
    program: Arc<dyn Program>,
    unwritten: Unwritten,
) -> Result<(), ServiceError> {
    if !unwritten.nodes.is_empty() {
        store
            .update(|tx| NodeEvents::add(tx, unwritten.nodes))
            .await?;
    }
    let services = unwritten.failures.into_iter();
    let writes = services.map(|(service, new)| write_failures(&store, &*program, service, new));
    join_all(writes).await.into_iter().collect()
}

/// The failures come first, because their node may take long to send the output.
async fn write_failures(
    store: &Store,
    program: &dyn Program,
    service: String,
    new: Vec<NewFailure>,
) -> Result<(), ServiceError> {
    // A secret may be removed while the output is read.
    let (view, mut to_read) = (store.view(), Vec::new());
    let add = |failures: &mut Failures| {
        to_read.extend(
            new.into_iter()
                .filter_map(|(it, task)| failures.add(it).then_some(task)?),
        );
    };
    store.update(|tx| Failures::edit(tx, &service, add)).await?;
    for task in to_read {
        let output = task_output::last_lines(program, &task.id).await;
        let set = |failures: &mut Failures| {
            if let Some(failure) = failures.0.iter_mut().find(|it| it.task == task.id) {
                failure.output = task_output::mask_secrets(&view, &task, &output);
            }
        };
        store.update(|tx| Failures::edit(tx, &service, set)).await?;
    }
    Ok(())
}
