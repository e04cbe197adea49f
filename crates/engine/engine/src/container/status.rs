//! Publishes a container's state to its watchers, and emits its events.

use std::collections::BTreeMap;

use tokio::sync::watch;

use super::Container;
use crate::interface::{ContainerStatus, Phase};
use crate::record::RunState;

impl Container {
    pub(crate) fn watch(&self) -> watch::Receiver<ContainerStatus> {
        self.status.subscribe()
    }

    /// Notifies watchers of the current state.
    pub(crate) fn publish(&self) {
        // The state is read under the watchers' lock, so that of two concurrent changes the later state
        // is published last.
        self.status.send_if_modified(|now| {
            let next = self.next_status(now);
            let changed = *now != next && now.phase != Phase::Removed;
            if changed {
                *now = next;
            }
            changed
        });
    }

    fn next_status(&self, now: &ContainerStatus) -> ContainerStatus {
        let (health, comes_back) = {
            let live = self.live();
            (
                live.health.as_ref().map(|health| health.status),
                live.comes_back,
            )
        };
        self.with(|_, state| ContainerStatus {
            phase: phase(state),
            pid: state.pid,
            exit_code: state.exit_code,
            last_exit_code: if state.exits == now.exits {
                now.last_exit_code
            } else {
                state.exit_code
            },
            oom_killed: state.oom_killed,
            error: state.error.clone(),
            health: health
                .filter(|_| state.running && !state.restarting)
                .unwrap_or_default(),
            starts: state.starts,
            exits: state.exits,
            comes_back,
            was_stopped: state.manually_stopped && !state.running,
        })
    }

    /// Notifies watchers that the container was removed.
    pub(crate) fn publish_removed(&self) {
        self.status.send_modify(|now| now.phase = Phase::Removed);
    }

    /// Publishes an event with the container's labels, image and name.
    pub(crate) fn publish_event(&self, action: &str, more: BTreeMap<String, String>) {
        let mut attributes = self.with(|record, _| {
            let mut attributes = record.config.labels.clone().unwrap_or_default();
            attributes.insert("image".to_owned(), record.config.image.clone());
            attributes.insert("name".to_owned(), record.name.clone());
            attributes
        });
        attributes.extend(more);
        self.events
            .publish("container", action, &self.id, attributes);
    }
}

fn phase(state: &RunState) -> Phase {
    match state.status() {
        // Callers that wait for its exit keep waiting while it is being killed.
        "removing" if state.running => Phase::Running,
        "removing" => Phase::Removing,
        "dead" => Phase::Dead,
        "restarting" => Phase::Restarting,
        "paused" => Phase::Paused,
        "running" => Phase::Running,
        "created" => Phase::Created,
        _ => Phase::Exited,
    }
}
