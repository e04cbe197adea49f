//! Starts the program of a plugin, monitors it until it exits, and stops it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use skep_runtime::shim::protocol::{Attach, Event, Kind, Request};
use skep_runtime::shim::{ExitRecord, ShimStatus};

use super::{PluginProgram, PluginPrograms};
use crate::background::blocking;
use crate::container::process;
use crate::container::shim::spawn::{abandon, spawn};
use crate::container::shim::{ShimConnection, ShimConnectionError};
use crate::error::{EngineError, Result};
use crate::signal;

/// Between two tries to reach a shim that takes no connection.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a plugin may take to end by itself.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// A longer line is logged in parts.
const MAX_LINE_BYTES: usize = 4 << 10;

/// A plugin's program that runs, or did when it was found.
#[derive(Debug)]
pub(crate) struct PluginRun {
    bundle: PathBuf,
    /// None when the shim takes no connection yet.
    shim: Option<ShimConnection>,
}

impl PluginPrograms {
    pub(crate) fn bundle(&self, id: &str) -> PathBuf {
        let programs = self.bundles.config.exec_root.join("plugin-programs");
        programs.join(id)
    }

    /// Starts a program. Whatever is left of its last run must have been removed by [`PluginPrograms::end`].
    pub(crate) async fn start(&self, program: PluginProgram) -> Result<PluginRun> {
        let id = program.id.clone();
        let started = self.start_in_network(program).await;
        if started.is_err() {
            self.end(&id).await;
        }
        started
    }

    async fn start_in_network(&self, program: PluginProgram) -> Result<PluginRun> {
        let bundle = self.bundle(&program.id);
        let netns = match program.host_config.network_mode.as_str() {
            "host" => None,
            _ => Some(self.keep_netns(&program.id).await?),
        };
        let (programs, place) = (self.bundles.clone(), bundle.clone());
        let write = move || Self { bundles: programs }.write_bundle(&program, netns, &place);
        blocking(write).await??;
        let spawned = spawn(&bundle, &self.bundles.config.shim_program).await;
        spawned.map_err(|failed| failed.error)?;
        let told = |error: ShimConnectionError| EngineError::Start(error.to_string());
        let mut shim = ShimConnection::open(&bundle).await.map_err(told)?;
        shim.call(&attach()).await.map_err(told)?;
        shim.start().await.map_err(told)?;
        Ok(PluginRun {
            bundle,
            shim: Some(shim),
        })
    }

    /// The plugin's own network, in which nothing but the loopback interface is.
    async fn keep_netns(&self, id: &str) -> Result<PathBuf> {
        let (networks, id) = (&self.bundles.networking.networks, id.to_owned());
        let create = move |net: &skep_net::Net| net.create_netns(&id);
        networks
            .kernel("create the network of a plugin", create)
            .await
    }

    /// The run that an earlier daemon started, if it is still running.
    pub(crate) async fn find(&self, id: &str, is_on_host_network: bool) -> Option<PluginRun> {
        let bundle = self.bundle(id);
        let dir = bundle.clone();
        if !bundle.exists() {
            return None;
        }
        let found = blocking(move || skep_runtime::shim::find(&dir)).await;
        let Ok(Ok(ShimStatus::Running(_) | ShimStatus::Silent)) = found else {
            return None;
        };
        if !is_on_host_network && let Err(error) = self.keep_netns(id).await {
            tracing::warn!(plugin.id = %id, %error, "restoring the network of a plugin failed");
        }
        Some(PluginRun { bundle, shim: None })
    }

    /// Stops a running program, gracefully and then by force, and removes the leftovers of the run.
    pub(crate) async fn end(&self, id: &str) {
        let bundle = self.bundle(id);
        if bundle.exists() {
            if let Ok(mut shim) = ShimConnection::open(&bundle).await {
                let ask = Request::Signal {
                    signal: signal::TERM,
                    exec: None,
                    all: false,
                };
                let asked = shim.call(&ask).await;
                let mut run = PluginRun {
                    bundle: bundle.clone(),
                    shim: None,
                };
                if asked.is_ok() {
                    let _ = tokio::time::timeout(STOP_TIMEOUT, run.ended(|_| {})).await;
                }
            }
            abandon(&bundle).await;
            if let Err(error) = std::fs::remove_dir_all(&bundle) {
                tracing::warn!(plugin.id = %id, %error, "removing the runtime files of a plugin failed");
            }
        }
        let networks = &self.bundles.networking.networks;
        let netns = id.to_owned();
        let remove = move |net: &skep_net::Net| net.remove_netns(&netns);
        let removed = networks.kernel("remove the network of a plugin", remove);
        if let Err(error) = removed.await {
            tracing::warn!(plugin.id = %id, %error, "removing the network of a plugin failed");
        }
    }

    /// Ends programs whose plugin is not known.
    pub(crate) async fn sweep(&self, is_known: impl Fn(&str) -> bool) {
        let bundles = self.bundle("");
        let entries = std::fs::read_dir(bundles).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        for id in names.filter(|id| !is_known(id)).collect::<Vec<_>>() {
            self.end(&id).await;
        }
    }
}

impl PluginRun {
    /// Passes on each line that the program writes, until it ends.
    pub(crate) async fn ended(&mut self, mut tell: impl FnMut(&str)) -> ExitRecord {
        let mut lines = Lines::default();
        loop {
            let shim = match self.shim.take() {
                Some(shim) => shim,
                None => match reconnect(&self.bundle).await {
                    Ok(shim) => shim,
                    Err(exit) => return exit,
                },
            };
            let (mut frames, _write, mut pending) = shim.split();
            loop {
                let next = match pending.pop_front() {
                    Some(frame) => Ok(Some(frame)),
                    None => frames.next().await,
                };
                // Without a connection, find out whether the program or its shim has exited.
                let Ok(Some(frame)) = next else { break };
                match frame.kind {
                    Kind::Stdout | Kind::Stderr => lines.add(&frame.payload, &mut tell),
                    Kind::Event => {
                        if let Ok(Event::Exited { exec: None, exit }) = frame.event() {
                            lines.end(&mut tell);
                            return exit;
                        }
                    }
                    Kind::Request | Kind::Reply | Kind::Stdin => {}
                }
            }
        }
    }
}

/// The program does not wait for a daemon that is slow to read.
fn attach() -> Request {
    Request::Attach(Attach {
        stdout: true,
        stderr: true,
        ..Attach::default()
    })
}

async fn reconnect(bundle: &Path) -> Result<ShimConnection, ExitRecord> {
    loop {
        let dir = bundle.to_owned();
        match blocking(move || skep_runtime::shim::find(&dir)).await {
            Ok(Ok(ShimStatus::Running(stream))) => {
                if let Ok(mut shim) = ShimConnection::over(stream)
                    && shim.call(&Request::Subscribe).await.is_ok()
                    && shim.call(&attach()).await.is_ok()
                {
                    return Ok(shim);
                }
            }
            Ok(Ok(ShimStatus::Ended(exit))) => return Err(exit),
            // The socket's backlog gives no notification when it has space again.
            Ok(Ok(ShimStatus::Silent)) => {}
            Ok(Ok(ShimStatus::Lost)) | Ok(Err(_)) | Err(_) => {
                let dir = bundle.to_owned();
                let recovered = blocking(move || skep_runtime::shim::recover(&dir)).await;
                return Err(match recovered {
                    Ok(Ok(exit)) => exit,
                    Ok(Err(error)) => process::lost(&error),
                    Err(error) => process::lost(&error),
                });
            }
        }
        tokio::time::sleep(RECONNECT_INTERVAL).await;
    }
}

/// Cuts output into lines.
#[derive(Debug, Default)]
struct Lines(Vec<u8>);

impl Lines {
    fn add(&mut self, output: &[u8], tell: &mut impl FnMut(&str)) {
        for part in output.split_inclusive(|byte| *byte == b'\n') {
            self.0.extend_from_slice(part);
            if part.ends_with(b"\n") || self.0.len() >= MAX_LINE_BYTES {
                self.end(tell);
            }
        }
    }

    fn end(&mut self, tell: &mut impl FnMut(&str)) {
        let line = String::from_utf8_lossy(&self.0);
        let line = line.trim_end();
        if !line.is_empty() {
            tell(line);
        }
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_logged_line_by_line_however_it_comes() {
        let mut told = Vec::new();
        let mut tell = |line: &str| told.push(line.to_owned());
        let mut lines = Lines::default();
        for output in ["one\ntw", "o\n\n", "three"] {
            lines.add(output.as_bytes(), &mut tell);
        }
        lines.end(&mut tell);
        assert_eq!(told, ["one", "two", "three"]);
    }
}
