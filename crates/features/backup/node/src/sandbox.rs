//! Runs a database on a temporary volume, to load a dump or to check what was restored.

use std::time::Duration;

use futures::StreamExt as _;
use skep_engine::{Engine, LogOptions};
use skep_objects::api::container::MountPoint;
use tokio::time::{Instant, sleep};

use super::command::{self, Writer};
use super::database::{Script, Step, shell};
use super::scratch::remove_container;
use super::template::Template;
use super::{BackupFailure, Result};

/// Enough to initialise a database, or to read a large one.
const READY_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// How long a user's check is repeated if nothing tells when the server is ready.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const SHOWN_LOG_LINES: usize = 5;

/// A running container. If it is not stopped, it is removed with its temporary volume.
pub(super) struct Sandbox<'a> {
    engine: &'a Engine,
    container: Writer,
    /// A preset or the health check has said that the server accepts clients.
    is_ready: bool,
    /// It runs the service's program, which needs time to stop.
    has_server: bool,
}

impl<'a> Sandbox<'a> {
    /// Returns when the server is ready, as far as `script` or the health check can tell.
    pub async fn start(
        engine: &'a Engine,
        template: &Template,
        scratch: &str,
        script: &Script,
    ) -> Result<Self> {
        let mut request = template.request(engine, scratch, !script.is_preset());
        if script.is_embedded() {
            request.config.entrypoint = Some(shell("while :; do sleep 3600; done"));
            request.config.cmd = None;
        }
        let missing = || BackupFailure::Setup("the service does not mount the volume".to_owned());
        let mount_path = template.mount_path().ok_or_else(missing)?.to_owned();
        let id = engine.create_container(request).await?.id;
        engine.start(&id).await?;
        let mut sandbox = Self {
            engine,
            container: Writer {
                id,
                name: "a temporary container".to_owned(),
                mount_path,
            },
            is_ready: false,
            has_server: !script.is_embedded(),
        };
        sandbox.is_ready = sandbox.await_ready(script).await?;
        Ok(sandbox)
    }

    /// Returns `false` at once if there is no way to tell.
    async fn await_ready(&self, script: &Script) -> Result<bool> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let state = self.engine.inspect(&self.container.id, false).await?.state;
            let health = state.health.map(|health| health.status);
            if !state.running {
                let what = format!("has exited with code {}", state.exit_code);
                return Err(self.failure(&what).await);
            }
            match health.as_deref() {
                _ if script.is_preset() => {
                    if self.run(script, Step::Ready, None).await.is_ok() {
                        return Ok(true);
                    }
                }
                None => return Ok(false),
                Some("healthy") => return Ok(true),
                Some("unhealthy") => return Err(self.failure("is unhealthy").await),
                Some(_) => {}
            }
            if Instant::now() > deadline {
                return Err(self.failure("is not ready after 15 minutes").await);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub async fn load(&self, script: &Script, dump: tokio::fs::File) -> Result<()> {
        self.run(script, Step::Load, Some(dump)).await
    }

    pub async fn check(&self, script: &Script) -> Result<()> {
        let deadline = Instant::now() + CHECK_TIMEOUT;
        loop {
            let checked = self.run(script, Step::Check, None).await;
            if checked.is_ok() || self.is_ready || Instant::now() > deadline {
                return checked;
            }
            // This fails if the server has exited.
            self.await_ready(script).await?;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Also those that the image asks for.
    pub async fn mounts(&self) -> Result<Vec<MountPoint>> {
        Ok(self.engine.inspect(&self.container.id, false).await?.mounts)
    }

    /// Stops the server as its service would be stopped.
    pub async fn stop(&self) -> Result<()> {
        let timeout = (!self.has_server).then_some(0);
        self.engine.stop(&self.container.id, None, timeout).await?;
        Ok(())
    }

    /// With its anonymous volumes.
    pub async fn remove(self) {
        remove_container(self.engine, &self.container.id).await;
    }

    async fn run(&self, script: &Script, step: Step, input: Option<tokio::fs::File>) -> Result<()> {
        let ran = command::run(self.engine, &self.container, script.words(step), input).await;
        ran.map_err(|why| BackupFailure::Command {
            which: if step == Step::Load {
                "loading the dump"
            } else {
                "the check"
            },
            container: self.container.name.clone(),
            why,
        })
    }

    /// Adds the container's last lines.
    async fn failure(&self, what: &str) -> BackupFailure {
        let options = LogOptions {
            stdout: true,
            stderr: true,
            tail: Some(SHOWN_LOG_LINES),
            ..LogOptions::default()
        };
        let mut text =
            format!("the database, started without a network on the restored data, {what}");
        if let Ok(mut logs) = self.engine.logs(&self.container.id, &options).await {
            let mut output = Vec::new();
            while let Some(Ok(entry)) = logs.records.next().await {
                output.extend(entry.bytes);
            }
            text = format!("{text}\n{}", skep_lines::visible_lines(&output));
            text.truncate(text.trim_end().len());
        }
        BackupFailure::Unusable(text)
    }
}
