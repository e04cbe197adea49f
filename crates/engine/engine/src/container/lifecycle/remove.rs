//! Removes containers. A forced removal always succeeds and cleans up whatever is broken.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use skep_files::ignore_not_found;
use tracing::Instrument;

use crate::background::blocking;
use crate::container::Container;
use crate::container::files::shared_memory;
use crate::container::lifecycle::Lifecycle;
use crate::error::{EngineError, Result};
use crate::interface::RemoveOptions;
use crate::logs::handover;

const OTHER_REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

impl Lifecycle {
    /// Removes a container.
    ///
    /// # Errors
    /// It runs and `force` is not set.
    pub(crate) async fn remove(
        self: &Arc<Self>,
        reference: &str,
        options: RemoveOptions,
    ) -> Result<()> {
        if options.link {
            return self.networking.unlink(reference).await;
        }
        let container = self.containers.find(reference)?;
        self.remove_container(&container, options)
            .instrument(container.span())
            .await
    }

    pub(in crate::container) async fn remove_container(
        self: &Arc<Self>,
        container: &Arc<Container>,
        options: RemoveOptions,
    ) -> Result<()> {
        let begun = Instant::now();
        let mut asks = 0;
        let _operation = loop {
            asks += 1;
            match self.begin_removal(container, options.force).await? {
                RemovalStart::Locked(operation) => break operation,
                RemovalStart::InProgress if asks == 1 => {
                    if self.wait_for_removal(container).await? {
                        return Ok(());
                    }
                }
                RemovalStart::InProgress => {
                    return Err(EngineError::conflict(container.removal_in_progress()));
                }
            }
        };
        let record = container.record();
        let (dir, bundle) = (container.dir.clone(), container.bundle.clone());
        container.close(true);
        let (logged, config) = (record.clone(), self.config.clone());
        let removed = blocking(move || {
            // A full disk must not block a removal.
            if let Err(error) =
                ignore_not_found(handover::of_removed(&logged, &dir, &config.data_root))
            {
                tracing::warn!(container.id = %logged.id, %error, "log of a removed task cannot be kept");
            }
            remove_dirs(&dir, &bundle)
        });
        let removed = removed.await?;
        if let Err(error) = removed {
            let text = error.to_string();
            container.close(false);
            container.note_state(|state| {
                state.removing = false;
                state.dead = true;
                state.error = text;
            });
            return Err(error);
        }
        let (mounts, volumes) = (self.mounts.clone(), options.volumes);
        blocking(move || mounts.release(&record, volumes)).await?;
        self.streams.execs.container_removed(&container.id);
        self.containers.remove(&container.id);
        container.publish_event("destroy", BTreeMap::new());
        container.publish_removed();
        self.metrics.containers.delete.since(begun);
        Ok(())
    }

    /// Marks a container for removal and kills its processes. No other operation on it starts after
    /// that.
    async fn begin_removal<'c>(
        self: &Arc<Self>,
        container: &'c Arc<Container>,
        force: bool,
    ) -> Result<RemovalStart<'c>> {
        // With `force` the container is killed first, because the holder of the lock may be waiting for
        // it. Without `force` this waits for the lock, so a start that is under way completes first.
        let held = match force {
            true => None,
            false if container.with(|_, state| state.removing) => None,
            false => Some(container.operation.lock().await),
        };
        if container.is_gone() {
            return Err(EngineError::no_container(&container.id));
        }
        let mut marked = Ok(true);
        // A full disk must not block a removal, which would free space.
        container.note_state(|state| {
            marked = if state.removing {
                Ok(false)
            } else if state.running && !force {
                Err(state.status())
            } else {
                state.removing = true;
                Ok(true)
            };
        });
        match marked {
            Err(status) => return Err(refuse_running(container, status)),
            Ok(false) if force => return Ok(RemovalStart::InProgress),
            Ok(false) => return Err(EngineError::conflict(container.removal_in_progress())),
            Ok(true) => {}
        }
        if let Some(held) = held {
            return Ok(RemovalStart::Locked(held));
        }
        container.forced_removal.cancel();
        self.force_end(container).await;
        let held = container.operation.lock().await;
        // A start may have come in between.
        self.force_end(container).await;
        Ok(RemovalStart::Locked(held))
    }

    /// Waits for a removal that another caller requested. Returns false if it failed.
    async fn wait_for_removal(&self, container: &Container) -> Result<bool> {
        let mut status = container.watch();
        let over = status.wait_for(|status| {
            status.phase == crate::Phase::Removed || !container.with(|_, state| state.removing)
        });
        match tokio::time::timeout(OTHER_REMOVAL_TIMEOUT, over).await {
            Ok(Ok(status)) => Ok(status.phase == crate::Phase::Removed),
            _ => Err(EngineError::conflict(container.removal_in_progress())),
        }
    }

    /// Kills the container through its shim, directly, or by cleaning up after a lost shim.
    async fn force_end(self: &Arc<Self>, container: &Arc<Container>) {
        let _ = crate::container::lifecycle::kill::cancel_restart(container);
        let state = container.state();
        if !state.running {
            return;
        }
        if let Err(error) = self.end_at_once(container, state.exits).await {
            // The removal continues; files that cannot be deleted are reported.
            tracing::warn!(container.id = %container.id, %error, "container removed although its process has not exited");
            self.end_with_shim(container, state.exits).await;
        }
    }
}

/// Whether this caller removes the container.
enum RemovalStart<'c> {
    /// This caller does, and holds the container's lock.
    Locked(tokio::sync::MutexGuard<'c, ()>),
    InProgress,
}

fn refuse_running(container: &Container, status: &str) -> EngineError {
    let (adjective, advice) = match status {
        "paused" => (
            "paused",
            "unpause and then stop the container before removing or force remove",
        ),
        "restarting" => (
            "restarting",
            "stop the container before removing or force remove",
        ),
        _ => (
            "running",
            "stop the container before removing or force remove",
        ),
    };
    EngineError::conflict(format!(
        "cannot remove container \"{}\": container is {adjective}: {advice}",
        container.with(|record, _| format!("/{}", record.name))
    ))
}

/// The record is removed last, so that a removal can be repeated after a crash.
fn remove_dirs(dir: &Path, bundle: &Path) -> Result<()> {
    let gone = |path: &Path, result: std::io::Result<()>| {
        ignore_not_found(result).map_err(EngineError::io("remove", path))
    };
    gone(bundle, shared_memory::remove_bundle(bundle))?;
    if let Ok(entries) = std::fs::read_dir(dir) {
        for entry in entries
            .flatten()
            .filter(|entry| entry.file_name() != "container.json")
        {
            let path = entry.path();
            let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
            let removed = if is_dir {
                skep_image::tree::remove_all(&path)
            } else {
                std::fs::remove_file(&path)
            };
            gone(&path, removed)?;
        }
    }
    gone(dir, skep_image::tree::remove_all(dir))
}
