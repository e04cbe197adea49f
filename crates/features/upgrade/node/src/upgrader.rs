//! Stores the received files, and runs the steps of the script.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use parking_lot::Mutex;
use skep_client::upgrade::{DIRECTORY, MAX_FILE_BYTES, Outcome, Phase, SCRIPT, Status, digest_of};
use skep_files::Durability;
use skep_objects::ErrorKind;
use skep_supervisor::{Degradation, ServiceState, Supervisor};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::sync::OnceCell;

const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const STEP_TIMEOUT: Duration = Duration::from_secs(5 * 60);

#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    #[error("{0}")]
    Invalid(String),
    #[error("an upgrade of this node is in progress")]
    Busy,
    #[error("the upgrade's files cannot be used: {0}")]
    Io(#[from] io::Error),
}

type Result<T> = std::result::Result<T, UpgradeError>;

impl From<UpgradeError> for skep_api::ApiError {
    fn from(error: UpgradeError) -> Self {
        let kind = match error {
            UpgradeError::Invalid(_) => ErrorKind::InvalidArgument,
            UpgradeError::Busy => ErrorKind::Conflict,
            UpgradeError::Io(_) => ErrorKind::Internal,
        };
        Self::new(kind, error.to_string())
    }
}

#[derive(Debug)]
pub struct Upgrader {
    dir: PathBuf,
    supervisor: Supervisor,
    digest: OnceCell<String>,
    /// The digest of the staged program.
    staged: Mutex<Option<String>>,
    /// Shows the last upgrade's failure in `swarm doctor`, until the next one.
    failure: Mutex<Option<Degradation>>,
}

impl Upgrader {
    #[must_use]
    pub fn new(data_root: &Path, supervisor: Supervisor) -> Self {
        let own = Self {
            dir: data_root.join(DIRECTORY),
            supervisor,
            digest: OnceCell::new(),
            staged: Mutex::default(),
            failure: Mutex::default(),
        };
        let Outcome { phase, message } = own.outcome();
        let what = match phase {
            Phase::RolledBack => format!(
                "was rolled back: {}",
                message.lines().next().unwrap_or_default()
            ),
            Phase::Interrupted => "was interrupted".to_owned(),
            Phase::Idle | Phase::Installing | Phase::Done => return own,
        };
        let cause = format!(
            "the last one {what}. Run `skep swarm upgrade` with a program that works, or with the current one"
        );
        *own.failure.lock() = Some(own.supervisor.register("upgrade").degrade(cause));
        own
    }

    fn outcome(&self) -> Outcome {
        let read =
            || Outcome::parse(&std::fs::read_to_string(self.dir.join("state")).unwrap_or_default());
        let is_unlocked = || {
            std::fs::File::open(self.dir.join("lock")).is_ok_and(|it| it.try_lock_shared().is_ok())
        };
        // Read again, because the script may have ended in between.
        if read().phase == Phase::Installing && is_unlocked() && read().phase == Phase::Installing {
            return Outcome {
                phase: Phase::Interrupted,
                message: String::new(),
            };
        }
        read()
    }

    pub async fn status(&self) -> Result<Status> {
        let digest = self
            .digest
            .get_or_try_init(|| digest_of(Path::new("/proc/self/exe")))
            .await?;
        let failing = self
            .supervisor
            .statuses()
            .into_iter()
            .filter(|it| matches!(it.state, ServiceState::Failed(_)));
        Ok(Status {
            digest: digest.clone(),
            pid: std::process::id(),
            refusal: String::new(),
            failing: failing.map(|it| it.name.to_owned()).collect(),
            outcome: self.outcome(),
        })
    }

    /// Where the file with this SHA-256 is stored.
    pub fn path_of(&self, digest: &str) -> Result<PathBuf> {
        match digest.len() == 64 && digest.bytes().all(|it| it.is_ascii_hexdigit()) {
            true => Ok(self.dir.join(format!("file-{digest}"))),
            false => Err(UpgradeError::Invalid(format!(
                "invalid digest {digest:?}: must be a SHA-256 in hexadecimal"
            ))),
        }
    }

    /// Stores a file. [`Self::stage`] checks its digest.
    pub async fn receive(&self, digest: &str, content: impl AsyncRead + Unpin) -> Result<()> {
        let path = self.path_of(digest)?;
        self.prepare().await?;
        let mut file = tokio::fs::File::create(&path).await?;
        let mut content =
            tokio::io::BufReader::with_capacity(256 << 10, content.take(MAX_FILE_BYTES));
        let error = match tokio::time::timeout(
            RECEIVE_TIMEOUT,
            tokio::io::copy_buf(&mut content, &mut file),
        )
        .await
        {
            Ok(Ok(MAX_FILE_BYTES)) => {
                UpgradeError::Invalid("the file must be smaller than 1 GiB".to_owned())
            }
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => error.into(),
            Err(late) => io::Error::from(late).into(),
        };
        tokio::fs::remove_file(&path).await?;
        Err(error)
    }

    /// Checks a received file, and puts its program beside the running one. Returns that program's digest.
    pub async fn stage(&self, digest: &str, oldest_version: &str) -> Result<String> {
        self.path_of(digest)?;
        let program = self
            .run(&["stage", digest, oldest_version], Stdio::piped)
            .await?;
        *self.staged.lock() = Some(program.clone());
        Ok(program)
    }

    /// Returns when the script runs in the background. It then stops this daemon.
    pub async fn install(&self, digest: &str, timeout_seconds: u32) -> Result<()> {
        if self.staged.lock().as_deref() != Some(digest) || !self.dir.join("staged").exists() {
            return Err(UpgradeError::Invalid(
                "no program with this digest is staged".to_owned(),
            ));
        }
        // Without a service manager, the next daemon inherits this one's log.
        self.run(&["install", &timeout_seconds.to_string()], Stdio::inherit)
            .await
            .map(drop)
    }

    pub async fn confirm(&self) -> Result<()> {
        Ok(tokio::fs::write(self.dir.join("confirmed"), std::process::id().to_string()).await?)
    }

    /// Removes received and staged files. The result of a failed upgrade stays.
    pub async fn discard(&self) -> Result<()> {
        self.run(&["discard"], Stdio::piped).await.map(drop)
    }

    /// Removes the result of the last upgrade.
    pub async fn forget_result(&self) -> Result<()> {
        self.run(&["forget"], Stdio::piped).await?;
        *self.failure.lock() = None;
        Ok(())
    }

    /// Returns the script's path. It is written before any other file, so that it can remove them from a full disk.
    async fn prepare(&self) -> Result<PathBuf> {
        if self.outcome().phase == Phase::Installing {
            return Err(UpgradeError::Busy);
        }
        tokio::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.dir)
            .await?;
        let script = self.dir.join("upgrade.sh");
        if !tokio::fs::read(&script)
            .await
            .is_ok_and(|it| it == SCRIPT.as_bytes())
        {
            skep_files::replace(&script, SCRIPT.as_bytes(), 0o600, Durability::Cached)?;
        }
        Ok(script)
    }

    async fn run(&self, args: &[&str], streams: fn() -> Stdio) -> Result<String> {
        let script = self.prepare().await?;
        let mut command = Command::new("/bin/sh");
        command
            .arg(script)
            .args(args)
            .stdin(Stdio::null())
            .stdout(streams())
            .stderr(streams());
        let child = command
            .env_remove("NOTIFY_SOCKET")
            .kill_on_drop(true)
            .spawn()?;
        let output = tokio::time::timeout(STEP_TIMEOUT, child.wait_with_output())
            .await
            .map_err(io::Error::from)??;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        match output.status.success() {
            true => Ok(text(&output.stdout)),
            false if output.stderr.is_empty() => Err(UpgradeError::Invalid(
                "the upgrade did not start: see the daemon's log".to_owned(),
            )),
            false => Err(UpgradeError::Invalid(text(&output.stderr))),
        }
    }
}
