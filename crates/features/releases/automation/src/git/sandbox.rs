//! The directory of one deployment, and the leader's side of the process that runs in it.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use skep_cli::GitDeployment;
use skep_client::{Client, Endpoint};
use skep_objects::ids::new_id;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixListener;
use tokio::process::Command;

use super::repository::GitError;
use super::sandbox_process::{REFUSED, REPOSITORY, ROLE, SOCKET, UNPRIVILEGED_ID};

const MAX_LINE_BYTES: u64 = 2000;
const MAX_ERROR_CHARS: usize = 4000;

/// It is removed when it is dropped.
#[derive(Debug)]
pub struct Sandbox {
    dir: PathBuf,
}

impl Sandbox {
    pub fn create(parent: &Path) -> io::Result<Self> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(parent)?;
        let sandbox = Self {
            dir: parent.canonicalize()?.join(new_id()),
        };
        fs::create_dir_all(sandbox.files())?;
        fs::set_permissions(sandbox.root(), Permissions::from_mode(0o755))?;
        let tmp = sandbox.root().join("tmp");
        fs::create_dir(&tmp)?;
        chown(tmp, Some(UNPRIVILEGED_ID), None)?;
        Ok(sandbox)
    }

    fn root(&self) -> PathBuf {
        self.dir.join("root")
    }

    pub fn files(&self) -> PathBuf {
        self.root().join(REPOSITORY)
    }

    pub fn git_dir(&self) -> PathBuf {
        self.dir.join("git")
    }

    /// Runs the process to its end, or until the future is dropped. `client` is of the daemon itself.
    pub async fn deploy(
        &self,
        deployment: &GitDeployment,
        directory: &str,
        client: &Client,
        log: impl Fn(String),
    ) -> Result<(), GitError> {
        let failed = |error: io::Error| GitError::Failed(format!("run the deployment: {error}"));
        let listener = self.listen().map_err(failed)?;
        let mut command = Command::new("/proc/self/exe");
        command.arg0("skep").arg(ROLE).arg(self.root());
        let working_dir =
            PathBuf::from_iter(Path::new("/").join(REPOSITORY).join(directory).components());
        command.env_clear().env("PWD", working_dir);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.kill_on_drop(true).spawn().map_err(failed)?;
        let (Some(mut input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(failed(io::ErrorKind::BrokenPipe.into()));
        };
        let request = format!("{}\n", serde_json::json!(deployment));
        input.write_all(request.as_bytes()).await.map_err(failed)?;
        let read_log = async {
            let mut output = BufReader::new(output);
            let mut line = Vec::new();
            while (&mut output)
                .take(MAX_LINE_BYTES)
                .read_until(b'\n', &mut line)
                .await?
                > 0
            {
                log(String::from_utf8_lossy(&line)
                    .trim_end()
                    .replace(char::is_control, " "));
                line.clear();
            }
            Ok(())
        };
        let ended = tokio::select! {
            ended = async { tokio::try_join!(child.wait_with_output(), read_log) } => ended.map_err(failed)?.0,
            error = serve(listener, client) => return Err(failed(error)),
        };
        let error = format!(
            "{:.MAX_ERROR_CHARS$}",
            String::from_utf8_lossy(&ended.stderr)
        );
        match ended.status.code() {
            Some(0) => Ok(()),
            Some(code) if code == i32::from(REFUSED) => Err(GitError::Refused(error)),
            _ if error.is_empty() => Err(GitError::Failed(format!(
                "the deployment ended with {}",
                ended.status
            ))),
            _ => Err(GitError::Failed(error)),
        }
    }

    fn listen(&self) -> io::Result<UnixListener> {
        // The path of a socket address is limited to 107 bytes.
        let root = File::open(self.root())?;
        let path = format!("/proc/self/fd/{}/{SOCKET}", root.as_raw_fd());
        let listener = UnixListener::bind(&path)?;
        chown(&path, Some(UNPRIVILEGED_ID), None)?;
        Ok(listener)
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let dir = std::mem::take(&mut self.dir);
        // What is left is removed when this manager next becomes the leader.
        skep_async::spawn_blocking(move || fs::remove_dir_all(dir));
    }
}

/// Passes each connection on to the daemon's API.
async fn serve(listener: UnixListener, client: &Client) -> io::Error {
    let Ok(Endpoint::Inside(dialer)) = client.endpoint() else {
        return io::Error::other("the daemon has no API");
    };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((mut socket, _)) => connections.push(async move {
                    let _ = tokio::io::copy_bidirectional(&mut socket, &mut dialer.dial()).await;
                }),
                Err(error) => return error,
            },
            Some(()) = connections.next() => {}
        }
    }
}
