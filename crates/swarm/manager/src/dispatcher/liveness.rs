//! Marks nodes as down when they stop sending heartbeats.

use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::node_status::State;
use skep_store::{CommitError, Tx, TxError, View};
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

use super::{Dispatcher, hosts};
use crate::retry;

/// The longest pause between two checks.
const MAX_CHECK_PAUSE: Duration = Duration::from_millis(250);

/// Names the node whose daemon is being restarted on purpose.
pub trait Restarts: std::fmt::Debug + Send + Sync {
    fn node<'a>(&self, view: &'a View) -> Option<&'a str>;
}

/// Runs for as long as the dispatcher does.
pub async fn run(dispatcher: Arc<Dispatcher>) {
    let mut backoff = retry::backoff();
    // Nodes that are down while the store does not say so yet.
    let mut unwritten: Vec<Arc<str>> = Vec::new();
    let mut retry_at = None;
    let mut probe = None;
    loop {
        let rearm = dispatcher.rearm.notified();
        // The check also runs between deadlines, so that it notices when this manager itself was
        // held up.
        let latest = Instant::now() + MAX_CHECK_PAUSE;
        dispatcher.sessions().requeue_postponed(latest);
        let next = dispatcher
            .sessions()
            .next_deadline()
            .map(|next| next.min(latest));
        let until = |at: Option<Instant>| async move {
            match at {
                Some(at) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = rearm => continue,
            () = until(retry_at) => {}
            () = until(next) => {
                let planned = next.unwrap_or_else(Instant::now);
                excuse_restarting_node(&dispatcher, &mut probe);
                let down = dispatcher.sessions().expire(planned, Instant::now());
                for node in &down {
                    warn!(node.id = %node, "node is not responding, marking it as down");
                }
                unwritten.extend(down);
            }
        }
        // The registration of a node that has come back marks it as ready.
        unwritten.retain(|node| dispatcher.sessions().is_down(node));
        if unwritten.is_empty() {
            retry_at = None;
            continue;
        }
        match write(&dispatcher, &unwritten).await {
            Ok(()) => {
                unwritten.clear();
                backoff.reset();
                retry_at = None;
            }
            Err(CommitError::Stopped) => return,
            Err(error) => {
                info!(%error, nodes = unwritten.len(), "storing the state of unresponsive nodes failed, retrying");
                retry_at = Some(Instant::now() + backoff.next_delay());
            }
        }
    }
}

/// The node that a feature restarts is not down while its host answers.
fn excuse_restarting_node(
    dispatcher: &Arc<Dispatcher>,
    probe: &mut Option<(String, AbortOnDropHandle<()>)>,
) {
    let view = dispatcher.store.view();
    let node = dispatcher.restarts.node(&view);
    probe.take_if(|(probed, _)| Some(probed.as_str()) != node);
    let Some(node) = node else { return };
    let (_, loss) = probe.get_or_insert_with(|| {
        let task = skep_async::spawn(hosts::await_loss(dispatcher.clone(), node.to_owned()));
        (node.to_owned(), AbortOnDropHandle::new(task))
    });
    if !loss.is_finished() {
        dispatcher.sessions().excuse(node, Instant::now());
    }
}

/// Marks as many of the nodes as fit into one transaction.
async fn write(dispatcher: &Dispatcher, down: &[Arc<str>]) -> Result<(), CommitError> {
    retry::write_each(&dispatcher.store, down, |tx, node| {
        // The node may have come back while this write waited for its turn.
        if dispatcher.sessions().is_down(node) {
            mark_down(tx, node)
        } else {
            Ok(())
        }
    })
    .await
}

pub fn mark_down(tx: &mut Tx, node: &str) -> Result<(), TxError> {
    if tx.node(node).is_none() {
        return Ok(());
    }
    tx.edit_node(node, |node| {
        let status = node.status.get_or_insert_default();
        status.state = State::Down.into();
        status.message = "heartbeat failure".to_owned();
    })?;
    Ok(())
}
