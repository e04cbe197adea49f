//! A node's stream of assignments. The first message has all of them, later ones have changes.

use std::sync::Arc;

use futures::{Stream, stream};
use skep_objects::swarmkit::{AssignmentChange, AssignmentsMessage, assignments_message::Type};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;
use tracing::debug;

use super::{
    Dispatcher,
    assignment_set::AssignmentSet,
    router::{NodeChange, TaskChange},
    secret_drivers::SecretFetches,
    sessions::Session,
};

/// Approximate number of changes in a message. Changes of one transaction stay together.
const MAX_CHANGES: usize = 100;

struct AssignmentStream {
    dispatcher: Arc<Dispatcher>,
    node: String,
    session: Session,
    changes: mpsc::Receiver<NodeChange>,
    set: AssignmentSet,
    secrets: SecretFetches,
    /// The content of the first message, until it is sent.
    first: Option<Vec<AssignmentChange>>,
    sequence: u64,
    ended: bool,
}

/// Streams a node's assignments for as long as its session lasts.
pub fn assignment_stream(
    dispatcher: Arc<Dispatcher>,
    node: &str,
    session: Session,
) -> impl Stream<Item = Result<AssignmentsMessage, Status>> + Send + 'static {
    let begun = Instant::now();
    let (view, changes) = dispatcher.router.follow_tasks(node);
    let (set, first) = AssignmentSet::complete(&view, node);
    let duration = begun.elapsed();
    session
        .span
        .in_scope(|| debug!(?duration, "assignments of the node collected"));
    let state = AssignmentStream {
        dispatcher,
        node: node.to_owned(),
        session,
        changes,
        set,
        secrets: SecretFetches::default(),
        first: Some(first),
        sequence: 0,
        ended: false,
    };
    stream::unfold(state, |mut state| async move {
        if state.ended {
            return None;
        }
        let message = state.next().await;
        state.ended = message.is_err();
        Some((message, state))
    })
}

impl AssignmentStream {
    async fn next(&mut self) -> Result<AssignmentsMessage, Status> {
        if let Some(mut changes) = self.first.take() {
            self.fill_secrets(&mut changes).await;
            return Ok(self.message(Type::Complete, changes));
        }
        let mut changes = Vec::new();
        while changes.is_empty() {
            let change = tokio::select! {
                biased;
                () = self.dispatcher.stop.cancelled() => {
                    return Err(Status::aborted("dispatcher is stopped"));
                }
                () = self.session.ended.cancelled() => {
                    return Err(Status::invalid_argument("session invalid"));
                }
                late = self.secrets.next(&self.set) => {
                    changes.extend(late);
                    continue;
                }
                change = self.changes.recv() => change,
            };
            let change = change.ok_or_else(|| {
                Status::aborted("this stream was replaced by another, or fell behind")
            })?;
            self.apply(change, &mut changes);
            // Changes that have arrived meanwhile join this message, so a busy stream sends fewer
            // and larger messages.
            while changes.len() < MAX_CHANGES
                && let Ok(change) = self.changes.try_recv()
            {
                self.apply(change, &mut changes);
            }
            self.fill_secrets(&mut changes).await;
        }
        Ok(self.message(Type::Incremental, changes))
    }

    /// Gets the secrets that drivers have to make.
    async fn fill_secrets(&mut self, changes: &mut Vec<AssignmentChange>) {
        let plugins = &self.dispatcher.plugins;
        self.secrets.fill(plugins, &self.set, changes).await;
    }

    fn apply(&mut self, change: NodeChange, changes: &mut Vec<AssignmentChange>) {
        for task in change.tasks {
            match task {
                TaskChange::Set(task) => self.set.set_task(&change.view, &task, changes),
                TaskChange::Removed(task) => self.set.remove_task(&task.id, changes),
            }
        }
        for volume in change.volumes {
            let (view, node) = (&change.view, &self.node);
            self.set.set_volume(view, node, &volume, changes);
        }
    }

    fn message(&mut self, kind: Type, changes: Vec<AssignmentChange>) -> AssignmentsMessage {
        let applies_to = match kind {
            Type::Complete => String::new(),
            Type::Incremental => self.sequence.to_string(),
        };
        self.sequence += 1;
        let results_in = self.sequence.to_string();
        AssignmentsMessage {
            r#type: kind.into(),
            applies_to,
            results_in,
            changes,
        }
    }
}
