//! Handles the exit of a container: releases its network, records its exit code, then restarts or
//! removes it as configured.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use skep_async::boxed;
use skep_objects::problems::FENCED;
use skep_runtime::shim::ExitRecord;
use tokio_util::sync::CancellationToken;

use crate::container::files::shared_memory;
use crate::container::lifecycle::Lifecycle;
use crate::container::{Container, restart_policy, seconds_between};
use crate::interface::RemoveOptions;

/// The exit code after SIGKILL.
const KILLED: i64 = 137;

impl Lifecycle {
    /// Records the end of the run after `exits` earlier ones. A second report of the same end changes
    /// nothing, for example when an unresponsive shim was killed.
    pub(in crate::container) async fn ended(
        self: &Arc<Self>,
        container: &Arc<Container>,
        exits: u64,
        exit: &ExitRecord,
    ) {
        // A network connect or disconnect happens either before the end or on the ended container.
        let _network = container.network.lock().await;
        let before = container.state();
        if before.exits != exits {
            return;
        }
        container.live().run.cancel();
        self.streams.execs.container_ended(&container.id);
        self.networking.leave(&container.id, &before).await;
        self.mounts.publish_mounts(container, "unmount");
        let finished =
            UNIX_EPOCH + Duration::from_nanos(u64::try_from(exit.finished_at).unwrap_or(0));
        let run = before
            .started_at
            .and_then(|at| finished.duration_since(at).ok())
            .unwrap_or_default();
        let code = i64::from(exit.code);
        let policy = container.with(|record, _| record.host_config.restart_policy.clone());
        let is_stopping = self.background.stopping.is_cancelled();
        let waiting = CancellationToken::new();
        container.live().run = waiting.clone();
        container.end_health();
        // Secrets are removed at the end of the run. The rest of the bundle is removed at the next
        // start or with the container, so that nothing is missing if a start follows at once.
        self.bundles.memory_files.forget(&container.id);
        shared_memory::unmount(&container.bundle);
        self.end_log(container);
        let error = self.error_of(container, exit).await;
        self.mounts.unmount_volumes(container).await;
        let mut attributes = BTreeMap::from([
            ("exitCode".to_owned(), exit.code.to_string()),
            (
                "execDuration".to_owned(),
                seconds_between(before.started_at, finished).to_string(),
            ),
        ]);
        // Before the exit becomes visible, because a restart waits for that.
        let (kept, comes_back) = {
            let live = container.live();
            (live.kept, live.comes_back)
        };
        let again = Cell::new(false);
        let recorded = container.change_state_then(
            |state| {
                // Use the current state: a stop may have been requested since.
                let by_user = state.manually_stopped || state.removing;
                again.set(
                    !is_stopping
                        && restart_policy::restarts(&policy, code, state.restart_count, by_user),
                );
                // Docker counts a container that waits for its restart as running.
                state.running = again.get();
                state.restarting = again.get();
                state.paused = false;
                state.pid = 0;
                state.exit_code = code;
                state.oom_killed = exit.oom_killed;
                state.error = error;
                state.finished_at = Some(finished);
                state.exits += 1;
                state.endpoints.clear();
                state.ports.clear();
                state.netns.clear();
                state.attachments.clear();
            },
            || {
                self.streams.execs.forget_prepared(&container.id);
                if again.get() || (comes_back && !is_stopping) {
                    attributes.insert("restarting".to_owned(), "true".to_owned());
                }
                container.publish_event("die", attributes);
            },
        );
        if let Err(error) = recorded {
            tracing::error!(container.id = %container.id, %error, "recording the exit of a container failed");
        }
        if again.get() {
            self.restart_later(container.clone(), run, waiting);
        } else if !kept
            && container.with(|record, state| record.host_config.auto_remove && !state.removing)
        {
            self.remove_behind(container.clone());
        }
    }

    /// Empty if the program ended by itself, or for an unknown reason.
    async fn error_of(&self, container: &Container, exit: &ExitRecord) -> String {
        let is_killed = i64::from(exit.code) == KILLED && !exit.oom_killed;
        match &exit.error {
            Some(error) => error.clone(),
            None if is_killed && self.mounts.has_fenced_volume(container).await => {
                FENCED.to_owned()
            }
            None => String::new(),
        }
    }

    /// Restarts the container after a delay, unless it is stopped or removed meanwhile.
    fn restart_later(
        self: &Arc<Self>,
        container: Arc<Container>,
        run: Duration,
        waiting: CancellationToken,
    ) {
        let lifecycle = self.clone();
        self.background.tasks.spawn(boxed(async move {
            let mut run = run;
            loop {
                let delay = container.live().backoff.next(run);
                let due = async {
                    tokio::time::sleep(delay).await;
                    lifecycle.background.restored.cancelled().await;
                };
                tokio::select! {
                    () = due => {}
                    () = waiting.cancelled() => return,
                    () = lifecycle.background.stopping.cancelled() => return,
                }
                let _operation = container.operation.lock().await;
                let state = container.state();
                if waiting.is_cancelled() || !state.restarting {
                    return;
                }
                if state.manually_stopped {
                    // The caller that requested it may not know of the restart.
                    let _ = crate::container::lifecycle::kill::cancel_restart(&container);
                    return;
                }
                let counted = container.change_state(|state| {
                    state.restart_count += 1;
                    state.restart_count
                });
                if lifecycle.start_now(&container).await.is_ok() {
                    return;
                }
                // A start that failed is an end like any other.
                let state = container.state();
                let policy = container.with(|record, _| record.host_config.restart_policy.clone());
                let so_far = counted.unwrap_or(state.restart_count);
                if !restart_policy::restarts(
                    &policy,
                    state.exit_code,
                    so_far,
                    state.manually_stopped || state.removing,
                ) {
                    return;
                }
                run = Duration::ZERO;
                let _ = container.change_state(|state| {
                    state.running = true;
                    state.restarting = true;
                });
            }
        }));
    }

    /// Removes a `--rm` container, in the background.
    pub(in crate::container) fn remove_behind(self: &Arc<Self>, container: Arc<Container>) {
        let lifecycle = self.clone();
        self.background.tasks.spawn(boxed(async move {
            let options = RemoveOptions { force: true, volumes: true, link: false };
            if let Err(error) = lifecycle.remove_container(&container, options).await {
                tracing::warn!(container.id = %container.id, %error, "removing an exited --rm container failed");
            }
        }));
    }
}
