//! Stops the engine's background work at daemon shutdown, the containers if they stop with the
//! daemon, and everything when skep is removed from the host.

use std::sync::Arc;
use std::time::Duration;

use crate::container::Container;
use crate::container::lifecycle::Lifecycle;
use crate::container::spec::cgroup_parent;

/// Extra time after the last container's stop timeout, to kill it and record its exit.
const KILL_AND_RECORD_TIME: Duration = Duration::from_secs(5);
/// The stop timeout used for a container whose timeout is unlimited.
const UNLIMITED: Duration = Duration::from_secs(u32::MAX as u64);

impl Lifecycle {
    /// Stops background work; containers keep running unless `stop_containers`.
    pub async fn shutdown(self: &Arc<Self>, stop_containers: bool) {
        if stop_containers {
            self.stop_all().await;
        }
        self.background.stopping.cancel();
        self.background.tasks.close();
        // Pending restarts and removals end by themselves. One that hangs must not delay the daemon.
        let _ = tokio::time::timeout(Duration::from_secs(5), self.background.tasks.wait()).await;
        self.remove_cgroup_parents();
    }

    /// The total time allowed for stopping the running containers: the daemon's setting, or longer if a
    /// container has a longer stop timeout.
    #[must_use]
    pub fn time_to_stop(&self) -> Duration {
        let settings = self.settings.current();
        let least = Duration::from_secs(settings.shutdown_timeout_seconds);
        let running = self.running_containers();
        let times = running.iter().map(|container| {
            let own = container.with(|record, _| record.config.stop_timeout);
            shutdown_timeout(own.unwrap_or(self.config.stop_timeout_seconds))
        });
        times.fold(least, Duration::max)
    }

    fn running_containers(&self) -> Vec<Arc<Container>> {
        let mut containers = self.containers.all();
        containers.retain(|container| container.state().running);
        containers
    }

    /// Stops all running containers at once, each by its own signal and in its own time.
    pub(crate) async fn stop_all(self: &Arc<Self>) {
        let time = self.time_to_stop();
        let stop = |container: Arc<Container>| {
            let lifecycle = self.clone();
            async move {
                // Like after a reboot, the restart policy starts the container again with the daemon.
                let by_user = container.state().manually_stopped;
                if let Err(error) = lifecycle.stop_container(&container, None, None).await {
                    tracing::warn!(container.id = %container.id, %error, "stopping a container failed");
                }
                let _ = container.change_state(|state| state.manually_stopped = by_user);
            }
        };
        let running = self.running_containers();
        if running.is_empty() {
            return;
        }
        tracing::info!("stopping all containers");
        let all = futures::future::join_all(running.into_iter().map(stop));
        if tokio::time::timeout(time, all).await.is_err() {
            tracing::warn!("some containers did not stop in time");
        }
    }

    /// The cgroups above those of the containers, when none is left.
    fn remove_cgroup_parents(&self) {
        let parent = &self.config.cgroup_parent;
        if parent.trim_matches('/').ends_with(".slice") {
            return;
        }
        for path in cgroup_parent::made(parent) {
            // The cgroup correctly stays if containers are still running in it.
            if let Err(error) = skep_runtime::cgroup::remove_empty(&path) {
                tracing::debug!(%error, "parent cgroup of the containers cannot be removed");
            }
        }
    }
}

fn shutdown_timeout(stop_timeout: i64) -> Duration {
    match u64::try_from(stop_timeout) {
        Ok(seconds) => Duration::from_secs(seconds) + KILL_AND_RECORD_TIME,
        Err(_) => UNLIMITED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_has_its_own_time_and_a_little_more() {
        assert_eq!(shutdown_timeout(10), Duration::from_secs(15));
        assert_eq!(shutdown_timeout(-1), UNLIMITED);
    }
}
