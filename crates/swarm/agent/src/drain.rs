//! Delays the stop signal of a task that receives traffic until no other node sends to it, or a
//! deadline has passed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::port_config::PublishMode;
use skep_objects::swarmkit::{Task, TaskState};
use tokio::sync::watch;

/// Whether managers report that tasks are drained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DrainAuthority {
    /// No manager is connected. The other nodes continue as they were last told.
    #[default]
    Disconnected,
    /// A manager is connected and reports drained tasks.
    Connected,
    /// The managers run dockerd, which does not support draining.
    Unsupported,
}

/// The drained tasks as the managers report them. Clones share the state.
#[derive(Clone, Debug)]
pub(crate) struct DrainGate {
    state: Arc<watch::Sender<State>>,
    deadline: Duration,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    authority: DrainAuthority,
    /// How often a connection to a manager was lost.
    losses: u64,
    drained: BTreeSet<String>,
    /// Tasks that this node stops by itself.
    pub(crate) withdrawn: BTreeSet<String>,
}

impl State {
    pub(crate) fn is_disconnected(&self) -> bool {
        self.authority == DrainAuthority::Disconnected
    }
}

impl DrainGate {
    pub(crate) fn new(deadline: Duration) -> Self {
        Self {
            state: Arc::new(watch::Sender::new(State::default())),
            deadline,
        }
    }

    pub(crate) fn set_authority(&self, authority: DrainAuthority) {
        self.state.send_modify(|s| {
            s.losses += u64::from(
                (s.authority, authority)
                    == (DrainAuthority::Connected, DrainAuthority::Disconnected),
            );
            s.authority = authority;
        });
    }

    /// Signals changes that the managers need to know.
    pub(crate) fn subscribe(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    pub(crate) fn drained(&self, tasks: &[String]) {
        if !tasks.is_empty() {
            self.state
                .send_modify(|s| s.drained.extend(tasks.iter().cloned()));
        }
    }

    pub(crate) fn forget(&self, task_id: &str) {
        self.state
            .send_if_modified(|s| s.drained.remove(task_id) | s.withdrawn.remove(task_id));
    }

    /// Waits until the task may be stopped.
    pub(crate) async fn pass(&self, task: &Task, observed: TaskState) {
        if observed != TaskState::Running || !takes_traffic(task) {
            return;
        }
        let mut state = self.state.subscribe();
        let open =
            |s: &State| s.authority == DrainAuthority::Unsupported || s.drained.contains(&task.id);
        let losses = state.borrow().losses;
        let _ = tokio::time::timeout(self.deadline, state.wait_for(open)).await;
        if state.borrow().losses != losses {
            // The leader may have failed before it told the other nodes, which must find the next one first.
            let _ = tokio::time::timeout(self.deadline, state.wait_for(open)).await;
        }
    }

    /// Asks the managers to drain running tasks that this node stops by itself, and waits until
    /// they are drained.
    pub(crate) async fn withdraw(&self, tasks: &[&Task]) {
        let tasks = tasks.iter().filter(|task| takes_traffic(task));
        let ids: BTreeSet<String> = tasks.map(|task| task.id.clone()).collect();
        if ids.is_empty() || self.state.borrow().authority != DrainAuthority::Connected {
            return;
        }
        self.state
            .send_modify(|s| s.withdrawn.extend(ids.iter().cloned()));
        let mut state = self.state.subscribe();
        let open =
            |s: &State| s.authority != DrainAuthority::Connected || ids.is_subset(&s.drained);
        let _ = tokio::time::timeout(self.deadline, state.wait_for(open)).await;
    }
}

/// Whether other nodes may send to the task, because it has an overlay address or an ingress port.
pub(crate) fn takes_traffic(task: &Task) -> bool {
    let has_overlay = task.networks.iter().any(|n| !n.addresses.is_empty());
    let has_ingress = task.endpoint.as_ref().is_some_and(|endpoint| {
        endpoint
            .ports
            .iter()
            .any(|p| p.publish_mode() == PublishMode::Ingress)
    });
    has_overlay || has_ingress
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_objects::swarmkit::NetworkAttachment;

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

    #[tokio::test(start_paused = true)]
    async fn a_running_task_is_held_until_it_is_drained() {
        let gate = DrainGate::new(Duration::from_secs(5));
        gate.set_authority(DrainAuthority::Connected);
        let waiter = skep_async::spawn({
            let gate = gate.clone();
            async move { gate.pass(&task(), TaskState::Running).await }
        });
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(!waiter.is_finished());
        gate.drained(&["t".to_owned()]);
        waiter.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_held_longer_than_the_deadline() {
        let gate = DrainGate::new(Duration::from_secs(5));
        gate.set_authority(DrainAuthority::Connected);
        let start = tokio::time::Instant::now();
        gate.pass(&task(), TaskState::Running).await;
        assert_eq!(start.elapsed(), Duration::from_secs(5));
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_held_that_takes_no_traffic_or_where_the_managers_do_not_drain() {
        let gate = DrainGate::new(Duration::from_secs(5));
        let start = tokio::time::Instant::now();
        gate.set_authority(DrainAuthority::Unsupported);
        gate.pass(&task(), TaskState::Running).await;
        gate.set_authority(DrainAuthority::Connected);
        gate.pass(&task(), TaskState::Preparing).await;
        gate.pass(&Task::default(), TaskState::Running).await;
        gate.set_authority(DrainAuthority::Disconnected);
        gate.withdraw(&[&task()]).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_is_held_while_the_managers_change() {
        let gate = DrainGate::new(Duration::from_secs(5));
        let waiter = skep_async::spawn({
            let gate = gate.clone();
            async move { gate.pass(&task(), TaskState::Running).await }
        });
        tokio::time::sleep(Duration::from_secs(1)).await;
        gate.set_authority(DrainAuthority::Connected);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(!waiter.is_finished());
        gate.drained(&["t".to_owned()]);
        waiter.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn the_loss_of_the_leader_doubles_the_deadline() {
        let (gate, task) = (DrainGate::new(Duration::from_secs(5)), task());
        gate.set_authority(DrainAuthority::Connected);
        let start = tokio::time::Instant::now();
        let failure = async {
            tokio::time::sleep(Duration::from_secs(4)).await;
            gate.set_authority(DrainAuthority::Disconnected);
        };
        tokio::join!(gate.pass(&task, TaskState::Running), failure);
        assert_eq!(start.elapsed(), Duration::from_secs(10));
    }

    #[tokio::test(start_paused = true)]
    async fn a_withdrawn_task_is_reported_and_waited_for() {
        let gate = DrainGate::new(Duration::from_secs(5));
        gate.set_authority(DrainAuthority::Connected);
        let mut told = gate.subscribe();
        let waiter = skep_async::spawn({
            let gate = gate.clone();
            async move { gate.withdraw(&[&task()]).await }
        });
        told.wait_for(|s| s.withdrawn.contains("t")).await.unwrap();
        assert!(!waiter.is_finished());
        gate.drained(&["t".to_owned()]);
        waiter.await.unwrap();
        gate.forget("t");
        assert!(told.borrow().withdrawn.is_empty());
    }
}
