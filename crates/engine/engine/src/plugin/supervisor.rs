//! Keeps the program of an enabled plugin running.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use skep_async::boxed;
use skep_runtime::shim::ExitRecord;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::ManagedPlugins;
use super::entry::Entry;
use super::mounts;
use crate::container::{PluginRun, RestartDelay};
use crate::error::{EngineError, Result};

/// The task that watches a plugin's program.
#[derive(Debug)]
pub(super) struct Supervisor {
    stop: CancellationToken,
    task: JoinHandle<()>,
    /// Why the program ended before its plugin was enabled.
    pub failure: watch::Receiver<Option<String>>,
}

impl Supervisor {
    /// Stops the task. The program keeps running.
    pub async fn stop(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }
}

impl ManagedPlugins {
    /// Starts a plugin's program.
    pub(super) async fn start_program(&self, entry: &Entry) -> Result<PluginRun> {
        let record = entry.record();
        let placed = entry.placed(&record);
        let program = placed.program()?;
        if let Some(shared) = placed.propagated() {
            mounts::share(&shared)?;
        }
        // A directory in the place of a socket would keep its server from listening there.
        let is_socket = |path: &Path| path.extension().is_some_and(|kind| kind == "sock");
        let missing = |path: &Path| !path.exists() && !is_socket(path);
        for (_, source) in placed.binds().filter(|(_, source)| missing(source)) {
            // Plugins expect directories of Docker's, which a host without Docker does not have.
            std::fs::create_dir_all(&source).map_err(EngineError::io("create", source))?;
        }
        entry.renew_sockets()?;
        self.0.programs.start(program).await
    }

    /// Watches a program from now on. Without a run it is started.
    pub(super) fn supervise(&self, entry: &Arc<Entry>, run: Option<PluginRun>) {
        let stop = CancellationToken::new();
        let (fail, failure) = watch::channel(None);
        let work = Work {
            plugins: self.clone(),
            entry: entry.clone(),
            stop: stop.clone(),
            fail,
        };
        let task = self.0.background.tasks.spawn(boxed(work.keep_running(run)));
        *entry.supervisor.lock() = Some(Supervisor {
            stop,
            task,
            failure,
        });
    }
}

struct Work {
    plugins: ManagedPlugins,
    entry: Arc<Entry>,
    stop: CancellationToken,
    fail: watch::Sender<Option<String>>,
}

impl Work {
    async fn keep_running(self, mut run: Option<PluginRun>) {
        let id = &self.entry.id;
        let mut delay = RestartDelay::default();
        let mut begun = Instant::now();
        loop {
            if run.is_none() {
                self.plugins.0.programs.end(id).await;
                begun = Instant::now();
                match self.plugins.start_program(&self.entry).await {
                    Ok(started) => run = Some(started),
                    Err(error) => {
                        tracing::warn!(plugin.id = %id, plugin.name = %self.entry.name(), %error, "starting a plugin failed");
                    }
                }
            }
            if let Some(mut program) = run.take() {
                let mut last = String::new();
                let tell = |line: &str| {
                    tracing::info!(plugin.id = %id, line, "plugin writes");
                    line.clone_into(&mut last);
                };
                let exit = tokio::select! {
                    exit = program.ended(tell) => exit,
                    () = self.is_over() => return,
                };
                let why = reason(&exit, &last);
                if !self.entry.is_enabled() {
                    // It never listened. The caller that is enabling it reports the failure.
                    self.fail.send_replace(Some(why));
                    return;
                }
                tracing::warn!(plugin.id = %id, plugin.name = %self.entry.name(), reason = why, "plugin exited, restarting it");
            }
            let wait: Duration = delay.next(begun.elapsed());
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                () = self.is_over() => return,
            }
        }
    }

    /// The plugin is disabled, or the daemon is shutting down: then the program keeps running.
    async fn is_over(&self) {
        tokio::select! {
            () = self.stop.cancelled() => {}
            () = self.plugins.0.background.stopping.cancelled() => {}
        }
    }
}

fn reason(exit: &ExitRecord, last: &str) -> String {
    let code = exit.code;
    match (last, &exit.error) {
        ("", Some(error)) => format!("exit code {code}: {error}"),
        ("", None) => format!("exit code {code}"),
        (last, _) => format!("exit code {code}: {last}"),
    }
}
