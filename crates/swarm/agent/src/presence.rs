//! Which tasks of this node serve clients, for the nodes that run dockerd: they hear it from this node alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::{Task, TaskState};
use tokio::sync::watch;

use crate::drain::takes_traffic;

/// How long after the announcement that a task leaves a dockerd may still send to it. It is notified at once,
/// and again five times a second, since packets may be lost.
const FAREWELL: Duration = Duration::from_secs(1);

/// What a task is to its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The task has its addresses, but does not serve on them yet.
    Prepared,
    Serving,
    Leaving,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) tasks: BTreeMap<String, Presence>,
    /// Whether any dockerd is notified.
    has_listeners: bool,
}

/// The presence of all tasks. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presences(Arc<watch::Sender<State>>);

impl Presences {
    pub(crate) fn subscribe(&self) -> watch::Receiver<State> {
        self.0.subscribe()
    }

    pub(crate) fn set_listeners(&self, has_listeners: bool) {
        let change = |state: &mut State| state.has_listeners = has_listeners;
        self.0.send_modify(change);
    }

    /// Records the observed state of a task.
    pub(crate) fn observe(&self, id: &str, observed: TaskState) {
        self.0.send_if_modified(|state| {
            let old = state.tasks.get(id).copied();
            let new = match observed {
                TaskState::Running if old == Some(Presence::Leaving) => old,
                TaskState::Running => Some(Presence::Serving),
                later if later > TaskState::Running => None,
                _ => Some(Presence::Prepared),
            };
            match new {
                Some(new) => state.tasks.insert(id.to_owned(), new),
                None => state.tasks.remove(id),
            };
            old != new
        });
    }

    pub(crate) fn forget(&self, id: &str) {
        self.0
            .send_if_modified(|state| state.tasks.remove(id).is_some());
    }

    /// Takes running tasks out of use, and waits until every dockerd must know. It waits again for a task that is leaving,
    /// because a removal cuts the first wait short.
    pub(crate) async fn withdraw(&self, tasks: &[&Task]) {
        let leaves = self.0.send_if_modified(|state| {
            let mut leaves = false;
            for task in tasks.iter().filter(|task| takes_traffic(task)) {
                if let Some(presence) = state.tasks.get_mut(&task.id)
                    && *presence != Presence::Prepared
                    && state.has_listeners
                {
                    *presence = Presence::Leaving;
                    leaves = true;
                }
            }
            leaves
        });
        if leaves {
            tokio::time::sleep(FAREWELL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_objects::swarmkit::NetworkAttachment;
    use tokio::time::Instant;

    fn task() -> Task {
        let network = NetworkAttachment {
            addresses: vec!["10.0.1.2/24".into()],
            ..Default::default()
        };
        Task {
            id: "t".into(),
            networks: vec![network],
            ..Default::default()
        }
    }

    fn presence(presences: &Presences) -> Option<Presence> {
        presences.subscribe().borrow().tasks.get("t").copied()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_task_that_a_dockerd_may_send_to_waits_before_it_stops() {
        let presences = Presences::default();
        let start = Instant::now();
        presences.observe("t", TaskState::Preparing);
        assert_eq!(presence(&presences), Some(Presence::Prepared));
        presences.set_listeners(true);
        presences.withdraw(&[&task()]).await;
        presences.set_listeners(false);
        presences.observe("t", TaskState::Running);
        presences.withdraw(&[&task()]).await;
        assert_eq!(presence(&presences), Some(Presence::Serving));
        assert_eq!(start.elapsed(), Duration::ZERO);
        presences.set_listeners(true);
        presences.withdraw(&[&task()]).await;
        assert_eq!(start.elapsed(), FAREWELL);
        presences.observe("t", TaskState::Running);
        assert_eq!(presence(&presences), Some(Presence::Leaving));
        presences.withdraw(&[&task()]).await;
        assert_eq!(start.elapsed(), 2 * FAREWELL);
        presences.observe("t", TaskState::Shutdown);
        assert_eq!(presence(&presences), None);
    }
}
