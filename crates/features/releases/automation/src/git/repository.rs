//! Runs the program `git` for one stack's repository.

use std::io::ErrorKind;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal};
use skep_image::Proxies;
use skep_objects::automation::GitUrl;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;

use super::access::Access;

const CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// Enough for the listing of the largest checkout. A tree can repeat its subtrees without end.
const MAX_OUTPUT_BYTES: u64 = 64 << 20;
const MAX_MESSAGE_BYTES: u64 = 64 << 10;

pub struct Repository {
    pub url: GitUrl,
    pub(super) access: Access,
    pub(super) proxies: Proxies,
}

/// Why a command has not succeeded.
pub enum GitError {
    /// It may succeed later.
    Failed(String),
    /// The commit exceeds a limit, or has something that is not supported.
    Refused(String),
}

/// Ends `git` with the programs that it has started, such as `ssh`.
struct ProcessGroup(Option<Pid>);

impl Repository {
    /// The id of the commit that the branch has now.
    pub async fn head(&self) -> Result<String, String> {
        let reference = self.url.reference();
        let mut command = self.command(&self.url);
        command.args(["ls-remote", "--", &self.url.remote, &reference]);
        let listed = tokio::time::timeout(CHECK_TIMEOUT, output_of(command)).await;
        let listed = listed.unwrap_or_else(|_| {
            Err(GitError::Failed(format!(
                "no answer in {} s",
                CHECK_TIMEOUT.as_secs()
            )))
        });
        let listed = listed.map_err(|(GitError::Failed(why) | GitError::Refused(why))| {
            format!("read {}: {why}", self.url.remote)
        })?;
        let mut references = listed.lines().filter_map(|line| line.split_once('\t'));
        let found = references.find(|(id, name)| {
            *name == reference && id.bytes().all(|digit| digit.is_ascii_hexdigit())
        });
        found
            .map(|(id, _)| id.to_owned())
            .ok_or_else(|| match &*self.url.branch {
                "" => format!(
                    "{} has no default branch: push a commit, or name the branch after a #",
                    self.url.remote
                ),
                branch => format!("{} has no branch {branch}", self.url.remote),
            })
    }

    /// The key that the SSH server has shown in [`Self::head`].
    pub fn learned_host_key(&self) -> Option<String> {
        self.access.host_key()
    }

    /// Only the stack's own server gets its credentials.
    pub(super) fn is_own_server(&self, url: &GitUrl) -> bool {
        url.server == self.url.server && url.transport == self.url.transport
    }

    /// A command that may contact `url`. Neither the daemon's environment nor root's configuration affects it.
    pub(super) fn command(&self, url: &GitUrl) -> Command {
        let mut command = Command::new("git");
        command.env_clear().current_dir("/");
        for (own, of_git) in [("PATH", "PATH"), ("SSL_CERT_FILE", "GIT_SSL_CAINFO")] {
            command.envs(std::env::var_os(own).map(|value| (of_git, value)));
        }
        let proxies = [
            ("http_proxy", &self.proxies.http),
            ("https_proxy", &self.proxies.https),
            ("no_proxy", &self.proxies.none_for),
        ];
        command.envs(proxies.into_iter().filter(|(_, value)| !value.is_empty()));
        command.envs([
            ("GIT_ALLOW_PROTOCOL", "https:http:ssh:git"),
            ("GIT_CONFIG_NOSYSTEM", "1"),
            ("GIT_TERMINAL_PROMPT", "0"),
            ("HOME", "/dev/null"),
        ]);
        if self.is_own_server(url) {
            command.envs(self.access.variables());
        }
        command
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            let _ = rustix::process::kill_process_group(leader, Signal::KILL);
        }
    }
}

/// Runs a command to its end, or until the future is dropped.
pub(super) async fn output_of(mut command: Command) -> Result<String, GitError> {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0);
    let mut child = command.spawn().map_err(|error| match error.kind() {
        ErrorKind::NotFound => GitError::Failed(
            "the program git is not installed on the leader: install it on all managers".to_owned(),
        ),
        _ => GitError::Failed(format!("run git: {error}")),
    })?;
    let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
    let too_much =
        |_| GitError::Refused("the repository has too many files or references".to_owned());
    let output = async {
        read_limited(child.stdout.take(), MAX_OUTPUT_BYTES)
            .await
            .map_err(too_much)
    };
    let message = async {
        Ok(read_limited(child.stderr.take(), MAX_MESSAGE_BYTES)
            .await
            .unwrap_or_else(|start| start))
    };
    let (output, message) = tokio::try_join!(output, message)?;
    let status = child.wait().await;
    // Its number may be reused from now on.
    group.0 = None;
    if status.is_ok_and(|status| status.success()) {
        return Ok(output);
    }
    Err(GitError::Failed(explain(&message)))
}

/// The error has the beginning of a text that is too long.
async fn read_limited(pipe: Option<impl AsyncRead + Unpin>, limit: u64) -> Result<String, String> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        // The exit status tells of a failure.
        let _ = pipe.take(limit).read_to_end(&mut bytes).await;
    }
    let text = String::from_utf8_lossy(&bytes).into_owned();
    if bytes.len() as u64 == limit {
        Err(text)
    } else {
        Ok(text)
    }
}

/// One line, without the advice for interactive users.
fn explain(message: &str) -> String {
    if message.contains("Host key verification failed") {
        return "the server's host key is not the stored one. If it has really changed, deploy the stack again with --git-host-key".to_owned();
    }
    if message.contains("terminal prompts disabled") {
        return "the repository does not exist, or needs a valid token in the secret of --git-secret".to_owned();
    }
    let lines = message.lines().map(|line| {
        line.trim()
            .trim_start_matches("fatal:")
            .trim_start_matches("error:")
            .trim_start()
    });
    let lines = lines
        .take_while(|line| !line.starts_with("Could not read from remote"))
        .filter(|line| !line.is_empty());
    let text = Vec::from_iter(lines.take(3))
        .join("; ")
        .replace(char::is_control, " ");
    if text.is_empty() {
        "the connection was closed".to_owned()
    } else {
        format!("{text:.500}")
    }
}
