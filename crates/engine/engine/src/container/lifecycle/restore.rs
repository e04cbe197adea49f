//! Restores the containers when the daemon starts: reads them from disk, reconnects to running ones, records the exit
//! of those that exited meanwhile, and starts the ones whose restart policy says so.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use skep_async::boxed;
use skep_objects::ErrorKind;
use skep_runtime::shim::{ExitRecord, ShimState, ShimStatus};
use tokio_util::sync::CancellationToken;

use crate::background::blocking;
use crate::container::files::{mount_id, shared_memory};
use crate::container::lifecycle::Lifecycle;
use crate::container::lifecycle::health_check::ProbeStart;
use crate::container::{Container, process, restart_policy};
use crate::error::{EngineError, Result};
use crate::interface::RemoveOptions;
use crate::logs;
use crate::record::{Record, RunState};

/// How many containers are restored concurrently.
const MAX_CONCURRENT: usize = 16;

impl Lifecycle {
    /// Reads all containers and reconnects to running ones. When this returns, every container's state
    /// is correct.
    pub(crate) async fn restore(self: &Arc<Self>) -> Result<()> {
        let root = self.config.data_root.join("containers");
        let bundles = self.config.exec_root.join("containers");
        for dir in [&root, &bundles] {
            std::fs::create_dir_all(dir).map_err(EngineError::io("create", dir))?;
        }
        self.images.make_marks()?;
        for entry in std::fs::read_dir(&root).map_err(EngineError::io("read", &root))? {
            let dir = entry.map_err(EngineError::io("read", &root))?.path();
            self.read_container(&dir, &bundles);
        }
        self.sweep_bundles(&bundles);
        // All containers are handled concurrently, so that one slow shim does not delay the others.
        futures::stream::iter(self.containers.all())
            .for_each_concurrent(MAX_CONCURRENT, |container| async move {
                self.adopt_container(&container).await;
                self.networking.keep_static_addresses(&container);
            })
            .await;
        let runs = |id: &str| self.containers.get(id).is_some_and(|it| it.state().running);
        self.bundles.memory_files.sweep(runs);
        logs::plugin::sweep(&self.config.exec_root, runs);
        let volumes = self.mounts.volumes.clone();
        // Plugins may come later than this daemon, or never.
        self.background
            .spawn(volumes.clone().unmount_left_by_plugins());
        let networks = self.networking.networks.clone();
        self.background.spawn(networks.release_left_by_plugins());
        blocking(move || volumes.unmount_unused()).await?;
        Ok(())
    }

    /// Reads a container's directory. A directory that a crash left incomplete is removed, an
    /// unreadable one is kept and logged.
    fn read_container(&self, dir: &Path, bundles: &Path) {
        let record = match Record::load(dir) {
            Ok(record) => record,
            Err(error) if error.is_missing_file() || Record::is_unwritten(dir) => {
                if let Err(error) = skep_image::tree::remove_all(dir) {
                    tracing::warn!(container.dir = %dir.display(), %error, "removing an incomplete container directory failed");
                }
                return;
            }
            Err(error) => {
                let Some(id) = dir.file_name().and_then(|name| name.to_str()) else {
                    return;
                };
                tracing::error!(container.id = %id, %error, "reading the record of a container failed; the container can only be removed");
                Record::damaged(id, &error)
            }
        };
        if let Err(error) = self.containers.reserve(&record.name, &record.id) {
            tracing::warn!(container.id = %record.id, %error, "name of a container is taken by another container");
        }
        for volume in record.volumes() {
            self.mounts.volumes.hold(volume, &record.id);
        }
        let bundle = bundles.join(&record.id);
        let mut state = RunState::load(dir, &bundle);
        if let Some(damage) = &record.damage {
            self.mounts.volumes.hold_all(&record.id);
            (state.dead, state.error) = (!state.running, damage.clone());
        }
        let events = self.containers.events.clone();
        let container = Container::new(dir.to_owned(), bundle, record, state, events);
        self.containers.insert(container);
    }

    /// Cleans up the shims of containers that no longer exist.
    fn sweep_bundles(&self, bundles: &Path) {
        let Ok(entries) = std::fs::read_dir(bundles) else {
            return;
        };
        for entry in entries.flatten() {
            let known = entry
                .file_name()
                .to_str()
                .is_some_and(|id| self.containers.get(id).is_some());
            if !known {
                let path = entry.path();
                if let Err(error) = skep_runtime::shim::recover(&path) {
                    tracing::debug!(bundle = %path.display(), %error, "removing orphaned runtime files failed");
                }
                let _ = shared_memory::remove_bundle(&path);
            }
        }
    }

    async fn adopt_container(self: &Arc<Self>, container: &Arc<Container>) {
        let state = container.state();
        let damaged = container.with(|record, _| record.damage.is_some());
        if state.removing || (state.dead && !damaged) {
            self.finish_removal(container).await;
            return;
        }
        let waited = state.restarting;
        if waited {
            let _ = container.change_state(|state| {
                state.running = false;
                state.restarting = false;
            });
        }
        let bundle = container.bundle.clone();
        let found = if bundle.exists() {
            let found = blocking(move || skep_runtime::shim::find(&bundle)).await;
            if let Ok(Err(error)) = &found {
                tracing::warn!(container.id = %container.id, %error, "reading the exit status of a container failed");
            }
            found.ok().and_then(std::result::Result::ok)
        } else {
            None
        };
        if matches!(found, Some(ShimStatus::Ended(_))) && !container.state().running {
            record_missed_start(container);
        }
        match found {
            Some(ShimStatus::Running(stream)) => {
                self.adopt_running_container(container, Some(stream)).await
            }
            Some(ShimStatus::Silent) => self.adopt_running_container(container, None).await,
            Some(ShimStatus::Ended(exit)) if container.state().running => {
                self.ended(container, container.state().exits, &exit).await
            }
            Some(ShimStatus::Lost) => {
                let killed = self.recover_lost_shim(container).await;
                if container.state().running {
                    let exit = killed.unwrap_or_else(unknown_exit);
                    self.ended(container, container.state().exits, &exit).await;
                }
            }
            _ if container.state().running => {
                self.ended(container, container.state().exits, &unknown_exit())
                    .await;
            }
            _ if container.state().started_at.is_some() => container.end_health(),
            _ => {}
        }
    }

    /// Cleans up after a lost shim. Returns the exit record if the container was alive until now.
    async fn recover_lost_shim(&self, container: &Arc<Container>) -> Option<ExitRecord> {
        let shim = ShimState::load(&container.bundle).ok().flatten();
        let was_alive = shim.is_some_and(|shim| shim.is_alive());
        let exit = container.recover().await;
        was_alive.then_some(exit)
    }

    /// Reconnects to a running container. `stream` is the connection to its shim; without it the shim
    /// does not accept connections yet.
    async fn adopt_running_container(
        self: &Arc<Self>,
        container: &Arc<Container>,
        stream: Option<std::os::unix::net::UnixStream>,
    ) {
        let shim = ShimState::load(&container.bundle).ok().flatten();
        // A container that was created but not started belongs to a start that the last daemon did not
        // finish. If the shim's state cannot be read, the container's own record decides.
        if !shim
            .as_ref()
            .map_or(container.state().running, |it| it.started_at.is_some())
        {
            crate::container::shim::spawn::abandon(&container.bundle).await;
            let _ = shared_memory::remove_bundle(&container.bundle);
            self.leave_unrecorded_network(container).await;
            return;
        }
        let connection = match stream {
            Some(stream) => match container.subscribe(stream).await {
                Some(connection) => Some(connection),
                None => {
                    self.end_with_shim(container, container.state().exits).await;
                    return;
                }
            },
            None => None,
        };
        if let Some(shim) = shim {
            let recorded = container.change_state(|state| {
                if !state.running {
                    // The daemon died between the start and its record.
                    if let Some(begun) = RunState::load_copy(&container.bundle) {
                        *state = begun;
                    }
                    let nanos = shim.started_at.and_then(|at| u64::try_from(at).ok());
                    let since = std::time::Duration::from_nanos(nanos.unwrap_or(0));
                    state.started_at = Some(std::time::UNIX_EPOCH + since);
                    state.running = true;
                }
                state.pid = shim.pid;
            });
            if let Err(error) = recorded {
                tracing::warn!(container.id = %container.id, %error, "writing the state of a container failed");
            }
        }
        if let Err(error) = self.networking.adopt(container).await {
            tracing::warn!(container.id = %container.id, %error, "restoring the network of a running container failed");
        }
        for volume in container.record().volumes() {
            self.mounts.volumes.adopt(volume, &container.id);
        }
        // An older release may have started it.
        mount_id::provide(&self.config.data_root, &container.id);
        self.hold_log_plugin(container);
        container.live().run = CancellationToken::new();
        self.begin_health(container, ProbeStart::DaemonStart);
        container.publish();
        self.watch_shim(container.clone(), connection);
    }

    /// Gives back the network of a run whose record may not say that it had one: its namespace has the
    /// container's id.
    async fn leave_unrecorded_network(&self, container: &Container) {
        let state = RunState {
            netns: container.id.clone(),
            ..container.state()
        };
        self.networking.leave(&container.id, &state).await;
    }

    /// Completes a removal that the last daemon began.
    async fn finish_removal(self: &Arc<Self>, container: &Arc<Container>) {
        let _ = container.recover().await;
        self.leave_unrecorded_network(container).await;
        let _ = container.change_state(|state| {
            state.running = false;
            state.restarting = false;
            state.removing = false;
        });
        let options = RemoveOptions {
            force: true,
            volumes: container.with(|r, _| r.host_config.auto_remove),
            link: false,
        };
        if let Err(error) = self.remove_container(container, options).await {
            tracing::warn!(container.id = %container.id, %error, "completing an interrupted removal failed");
        }
    }

    /// Starts the containers that are to start with the daemon. Containers that ended while no daemon
    /// ran were already restarted when their end was recorded.
    pub(crate) fn start_by_policy(self: &Arc<Self>) {
        for container in self.containers.all().into_iter().filter(|c| is_due(c)) {
            let lifecycle = self.clone();
            self.background.tasks.spawn(boxed(async move {
                lifecycle.start_with_daemon(&container).await
            }));
        }
    }

    /// A container that needs the swarm's managers waits for them while its restart policy applies.
    async fn start_with_daemon(self: &Arc<Self>, container: &Arc<Container>) {
        let mut backoff = restart_policy::Backoff::default();
        while is_due(container) {
            let Err(error) = self.start(&container.id).await else {
                return;
            };
            tracing::warn!(container.id = %container.id, %error, "starting a container at daemon startup failed");
            if error.kind() != ErrorKind::Unavailable {
                return;
            }
            tokio::select! {
                () = tokio::time::sleep(backoff.next(Duration::ZERO)) => {}
                () = self.background.stopping.cancelled() => return,
            }
        }
    }
}

/// The exit record of a container whose exit code is unknown, because the host went down or nothing
/// observed the end.
fn unknown_exit() -> ExitRecord {
    process::lost(&skep_objects::problems::ENDED_WITH_HOST)
}

/// Whether the restart policy starts a container that was not running when the daemon started.
fn is_due(container: &Container) -> bool {
    container.with(|record, state| {
        let retries = record.host_config.restart_policy.maximum_retry_count;
        !state.running
            && record.task.is_none()
            && (retries == 0 || state.restart_count < retries)
            && restart_policy::starts_with_daemon(
                &record.host_config.restart_policy,
                state.starts > 0,
                state.manually_stopped,
                state.exit_code,
            )
    })
}

/// A program may have run to its end although the last daemon died before it recorded the start. Without that record, a
/// job would be started a second time.
fn record_missed_start(container: &Arc<Container>) {
    let has_run =
        matches!(ShimState::load(&container.bundle), Ok(Some(shim)) if shim.started_at.is_some());
    if let Some(begun) = RunState::load_copy(&container.bundle)
        && has_run
        && begun.starts > container.state().starts
        && let Err(error) = container.change_state(|state| *state = begun)
    {
        tracing::warn!(container.id = %container.id, %error, "writing the state of a container failed");
    }
}
