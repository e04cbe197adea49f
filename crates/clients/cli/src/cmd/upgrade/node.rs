//! The steps of an upgrade on one node, which it reaches through the managers.

use std::path::PathBuf;
use std::time::Duration;

use http::Method;
use skep_client::upgrade::{Phase, Status, digest_of};
use skep_client::{Client, streamed};
use skep_objects::api::system::Info;
use tokio::sync::OnceCell;
use tokio_util::io::ReaderStream;

use super::autolock::Unlocker;
use super::requests::{eventually, is_transient, timed, within};
use crate::cmd::typed::{decode, get};
use crate::context::Context;
use crate::error::{CliError, io_text};
use crate::output::bytes_decimal;

/// Longer than the daemon's limits for receiving and checking a file.
const STAGE_TIMEOUT: Duration = Duration::from_secs(40 * 60);
const STAGE_ATTEMPTS: usize = 4;
const CHUNK_BYTES: usize = 256 << 10;

/// A program or package on this machine.
pub(super) struct File {
    pub path: PathBuf,
    pub digest: String,
    /// The manager that has received it and sends it on, so that it crosses a slow link only once.
    relay: OnceCell<Option<String>>,
}

pub(super) struct Node {
    pub id: String,
    pub name: String,
    pub is_manager: bool,
    pub engine: Client,
    pub before: Status,
    /// For a manager of a swarm with autolock.
    pub unlocker: Option<Unlocker>,
}

impl File {
    /// Its digest must be among the `expected` ones, if there are any.
    pub async fn open(path: &str, expected: &[String]) -> Result<Self, CliError> {
        let failed = |error| CliError::new(format!("open {path}: {}", io_text(&error)));
        let metadata = std::fs::metadata(path).map_err(failed)?;
        if !metadata.is_file() || metadata.len() >= skep_client::upgrade::MAX_FILE_BYTES {
            return Err(CliError::new(format!(
                "{path} must be a regular file, and smaller than 1 GiB"
            )));
        }
        let digest = digest_of(path.as_ref()).await.map_err(failed)?;
        if !expected.is_empty()
            && !expected.iter().any(|it| {
                it.trim_start_matches("sha256:")
                    .eq_ignore_ascii_case(&digest)
            })
        {
            return Err(CliError::new(format!(
                "{path} has the digest {digest}, which --sha256 does not name"
            )));
        }
        println!(
            "{path}: {}, sha256:{digest}",
            bytes_decimal(metadata.len() as f64)
        );
        Ok(Self {
            path: path.into(),
            digest,
            relay: OnceCell::new(),
        })
    }

    async fn upload(&self, client: &Client) -> Result<(), CliError> {
        let content =
            ReaderStream::with_capacity(tokio::fs::File::open(&self.path).await?, CHUNK_BYTES);
        let path = format!("/system/upgrade/file?digest={}", self.digest);
        client
            .send(Method::PUT, &path, &[], streamed(content))
            .await
            .map(drop)
    }

    /// Returns the manager's id. `None` if it refuses upgrades.
    async fn upload_to_manager(&self, manager: &Client) -> Option<String> {
        let status = status_of(manager).await.ok();
        status.filter(|it| it.refusal.is_empty())?;
        println!("Sending {} to the manager", self.path.display());
        self.upload(manager).await.ok()?;
        Some(get::<Info>(manager, "/info").await.ok()?.swarm.node_id)
    }
}

impl Node {
    pub fn error(&self, text: &str) -> CliError {
        CliError::new(format!("{}: {text}", self.name))
    }

    pub async fn status(&self) -> Result<Status, CliError> {
        timed(status_of(&self.engine)).await
    }

    /// Stages the first file that the node accepts. Returns it with the digest of its program.
    pub async fn stage_any<'a>(
        &self,
        context: &Context,
        files: &'a [File],
    ) -> Result<(&'a File, String), CliError> {
        let (mut accepted, mut reasons) = (Vec::new(), Vec::new());
        for file in files {
            match self.stage(&context.client, file).await {
                Ok(digest) => accepted.push((file, digest)),
                Err(error) => reasons.push(format!("{}: {}", file.path.display(), error.reason())),
            }
        }
        let (file, digest) = accepted
            .first()
            .ok_or_else(|| self.error(&reasons.join("; ")))?;
        if let Some((other, _)) = accepted.iter().find(|it| it.1 != *digest) {
            let (one, other) = (file.path.display(), other.path.display());
            return Err(self.error(&format!(
                "both {one} and {other} fit, and have different programs"
            )));
        }
        // Each file that was tried has replaced the one before it.
        if files.last().is_some_and(|last| last.digest != file.digest) {
            self.stage(&context.client, file).await?;
        }
        Ok((file, digest.clone()))
    }

    /// A transfer ends with the node's session, for example in an election.
    async fn stage(&self, manager: &Client, file: &File) -> Result<String, CliError> {
        let attempt = || within(STAGE_TIMEOUT, self.send_and_check(manager, file));
        for _ in 1..STAGE_ATTEMPTS {
            match attempt().await {
                Err(error) if is_transient(&error) => {
                    println!("{}: sending the file again: {}", self.name, error.reason());
                    // The next attempt reports a node that has not returned.
                    let _ = eventually(|| self.status()).await;
                }
                result => return result,
            }
        }
        attempt().await
    }

    async fn send_and_check(&self, manager: &Client, file: &File) -> Result<String, CliError> {
        let digest = &file.digest;
        if *digest == self.before.digest {
            return Ok(digest.clone());
        }
        match file
            .relay
            .get_or_init(|| file.upload_to_manager(manager))
            .await
        {
            Some(relay) if *relay == self.id => {}
            Some(_) => drop(
                manager
                    .post_empty(&format!(
                        "/system/upgrade/send?digest={digest}&node={}&name={}",
                        self.id,
                        skep_client::escape_query(&self.name)
                    ))
                    .await?,
            ),
            None => file.upload(&self.engine).await?,
        }
        let answer = self
            .engine
            .post_empty(&format!("/system/upgrade/stage?digest={digest}"))
            .await?;
        decode(answer)
    }

    pub async fn install(&self, digest: &str, timeout: Duration) -> Result<(), CliError> {
        let seconds = timeout.as_secs();
        let path = format!("/system/upgrade/install?timeout={seconds}&digest={digest}");
        timed(self.engine.post_empty(&path)).await.map(drop)
    }

    /// Removes the files of an upgrade. The result of a failure stays, for the doctor.
    pub async fn discard(&self) -> Result<(), CliError> {
        self.remove("/system/upgrade").await
    }

    /// Removes the result of an earlier upgrade that has failed.
    pub async fn forget_failure(&self) -> Result<(), CliError> {
        match self.before.outcome.phase {
            Phase::RolledBack | Phase::Interrupted => self.remove("/system/upgrade/result").await,
            Phase::Idle | Phase::Installing | Phase::Done => Ok(()),
        }
    }

    async fn remove(&self, path: &str) -> Result<(), CliError> {
        let removed = eventually(|| self.engine.delete(path)).await;
        removed
            .map(drop)
            .map_err(|error| self.error(error.reason()))
    }

    pub async fn clean_up(&self) {
        if self
            .status()
            .await
            .is_ok_and(|it| it.outcome.phase != Phase::Installing)
        {
            // The next upgrade removes what is left.
            let _ = self.discard().await;
        }
    }
}

async fn status_of(daemon: &Client) -> Result<Status, CliError> {
    let answer = daemon.get("/system/upgrade").await?;
    serde_json::from_value(answer).map_err(|error| CliError::new(error.to_string()))
}
