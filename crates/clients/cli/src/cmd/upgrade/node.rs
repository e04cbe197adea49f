//! The steps of an upgrade on one node: through the managers, or over SSH for a release that lacks their routes.

use std::path::PathBuf;
use std::time::Duration;

use http::Method;
use skep_client::upgrade::{DIRECTORY, Outcome, Phase, SCRIPT, Status, digest_of};
use skep_client::{Client, streamed};
use skep_objects::UPGRADE_FAILURE_LABEL;
use skep_objects::api::system::Info;
use tokio::sync::OnceCell;
use tokio_util::io::ReaderStream;

use super::autolock::Unlocker;
use super::requests::{eventually, is_transient, timed, within};
use crate::cmd::servers::Server;
use crate::cmd::typed::{decode, get};
use crate::cmd::versioned::Update;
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
    pub ssh: Option<OverSsh>,
    /// For a manager of a swarm with autolock.
    pub unlocker: Option<Unlocker>,
}

pub(super) struct OverSsh {
    pub server: Server,
    pub data_root: String,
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

impl OverSsh {
    fn dir(&self) -> String {
        format!("{}/{DIRECTORY}", self.data_root)
    }

    async fn store(&self, name: &str, file: &std::path::Path) -> Result<(), CliError> {
        let script = r#"umask 077 && mkdir -p "$1" && cat >"$1/part" && mv "$1/part" "$1/$2""#;
        self.server
            .run(script, &[&self.dir(), name], Some(file))
            .await
            .map(drop)
    }

    async fn step(&self, name: &str, argument: &str) -> Result<String, CliError> {
        let script = tempfile::NamedTempFile::new()?;
        std::fs::write(&script, SCRIPT)?;
        self.store("upgrade.sh", script.path()).await?;
        // A daemon that the script starts by itself would belong to this SSH connection.
        self.server
            .run(
                r#"SKEP_NEEDS_SYSTEMD=1 sh "$1/upgrade.sh" "$2" "$3""#,
                &[&self.dir(), name, argument],
                None,
            )
            .await
    }
}

impl Node {
    /// Workers go before managers, so that a broken program meets one of them first. Followers of be4ad317 go before
    /// all, because they do not pass the reverse proxy's routes on to other nodes.
    pub fn rank(&self) -> u8 {
        match (self.is_manager, &self.ssh) {
            (true, Some(_)) => 0,
            (false, _) => 1,
            (true, None) => 2,
        }
    }

    pub fn error(&self, text: &str) -> CliError {
        CliError::new(format!("{}: {text}", self.name))
    }

    pub async fn status(&self) -> Result<Status, CliError> {
        timed(status_of(&self.engine)).await
    }

    /// Also for a release that has only the script's state file.
    pub async fn status_of_any_release(&self) -> Result<Status, CliError> {
        match (self.status().await, &self.ssh) {
            (Err(error), Some(ssh)) if error.is_not_found() => {
                let state = ssh
                    .server
                    .run(r#"cat "$1/state" 2>/dev/null || true"#, &[&ssh.dir()], None)
                    .await?;
                Ok(Status {
                    outcome: Outcome::parse(&state),
                    ..Status::default()
                })
            }
            (status, _) => status,
        }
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
        if let Some(ssh) = &self.ssh {
            ssh.store(&format!("file-{digest}"), &file.path).await?;
            return ssh.step("stage", digest).await;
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
        let seconds = timeout.as_secs().to_string();
        match &self.ssh {
            Some(ssh) => ssh.step("install", &seconds).await.map(drop),
            None => timed(self.engine.post_empty(&format!(
                "/system/upgrade/install?timeout={seconds}&digest={digest}"
            )))
            .await
            .map(drop),
        }
    }

    /// Removes the files of an upgrade. The result of a failure stays, for the doctor.
    pub async fn discard(&self) -> Result<(), CliError> {
        self.remove("discard", "/system/upgrade").await
    }

    /// A release that is upgraded over SSH cannot report its own rollback to the doctor.
    pub async fn set_failure_label(
        &self,
        context: &Context,
        reason: Option<&str>,
    ) -> Result<(), CliError> {
        let path = format!("/nodes/{}", self.id);
        eventually(|| async {
            let node = context.client.get(&path).await?;
            let mut spec = node["Spec"].clone();
            if spec["Labels"][UPGRADE_FAILURE_LABEL].as_str() == reason {
                return Ok(());
            }
            let mut labels = spec["Labels"].as_object().cloned().unwrap_or_default();
            labels.remove(UPGRADE_FAILURE_LABEL);
            labels.extend(reason.map(|it| (UPGRADE_FAILURE_LABEL.to_owned(), it.into())));
            spec["Labels"] = labels.into();
            Update::of(&path, &node)
                .send(context, &spec)
                .await
                .map(drop)
        })
        .await
    }

    /// Removes the result of an earlier upgrade that has failed.
    pub async fn forget_failure(&self, context: &Context) -> Result<(), CliError> {
        self.set_failure_label(context, None).await?;
        let has_failed = matches!(
            self.before.outcome.phase,
            Phase::RolledBack | Phase::Interrupted
        );
        match has_failed || self.ssh.is_some() {
            true => self.remove("forget", "/system/upgrade/result").await,
            false => Ok(()),
        }
    }

    async fn remove(&self, step: &str, path: &str) -> Result<(), CliError> {
        let removed = match &self.ssh {
            Some(ssh) => ssh.step(step, "").await.map(drop),
            None => eventually(|| self.engine.delete(path)).await.map(drop),
        };
        match removed {
            Err(error) if !error.is_not_found() => Err(self.error(error.reason())),
            _ => Ok(()),
        }
    }

    pub async fn clean_up(&self) {
        if self
            .status_of_any_release()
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
