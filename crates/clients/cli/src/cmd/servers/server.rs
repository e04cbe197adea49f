//! A server that is reached through the system's `ssh`.

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use skep_client::{Client, Endpoint, Servers, retry_login, ssh_arguments};

use crate::error::CliError;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(5 * 60);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// Separates a script's output from what the user's shell prints when it starts.
const MARK: &str = "skep-output\n";
const AS_ROOT: &str = r#"if [ "$(id -u)" != 0 ]; then
sudo -n true 2>/dev/null || { echo "log in as root, or let $(id -un) use sudo without a password" >&2; exit 1; }
set -- sudo -n env "SSH_CONNECTION=$SSH_CONNECTION" "$@"; fi; echo skep-output; exec "$@""#;

#[derive(Debug, Clone)]
pub(in crate::cmd) struct Server {
    pub url: String,
}

impl Server {
    pub fn new(url: &str) -> Result<Self, CliError> {
        let url = url.strip_suffix('/').unwrap_or(url);
        if url
            .strip_prefix("ssh://")
            .is_none_or(|rest| rest.contains('/'))
        {
            return Err(CliError::new(format!(
                "invalid server {url:?}: must be ssh://[USER@]HOST[:PORT]"
            )));
        }
        ssh_arguments(url, "")?;
        Ok(Self {
            url: url.to_owned(),
        })
    }

    /// `HOST[:PORT]`.
    pub fn host(&self) -> &str {
        self.url.rsplit(['@', '/']).next().unwrap_or_default()
    }

    pub fn client(&self) -> Client {
        Client::new(
            Ok(Endpoint::Servers(Servers::one(&self.url))),
            None,
            Vec::new(),
        )
    }

    pub fn report(&self, text: &str) {
        println!("{}: {text}", self.host());
    }

    pub fn error(&self, text: &str) -> CliError {
        CliError::new(format!("{}: {text}", self.host()))
    }

    async fn ssh(&self, line: &str, input: Option<&Path>) -> Result<Output, CliError> {
        let (stdin, timeout) = match input {
            Some(file) => (std::fs::File::open(file)?.into(), UPLOAD_TIMEOUT),
            None => (Stdio::null(), COMMAND_TIMEOUT),
        };
        let mut ssh = tokio::process::Command::new("ssh");
        ssh.args(ssh_arguments(&self.url, line)?)
            .stdin(stdin)
            .kill_on_drop(true);
        let output = tokio::time::timeout(timeout, ssh.output())
            .await
            .map_err(|_| self.error("a command timed out"))?;
        output.map_err(|error| CliError::new(format!("run ssh: {error}")))
    }

    /// Runs a script as root, and returns its output.
    pub async fn run(
        &self,
        script: &str,
        arguments: &[&str],
        input: Option<&Path>,
    ) -> Result<String, CliError> {
        let line = shell_words::join(
            [
                &["sh", "-c", AS_ROOT, "sh", "sh", "-c", script, "sh"],
                arguments,
            ]
            .concat(),
        );
        // Only a login that ends before the key exchange has certainly not run the script.
        let was_dropped = |result: &Result<Output, CliError>| {
            result.as_ref().is_ok_and(|it| {
                it.stdout.is_empty()
                    && String::from_utf8_lossy(&it.stderr).contains("kex_exchange_identification")
            })
        };
        let output = retry_login(|| self.ssh(&line, input), was_dropped).await?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        match stdout.split_once(MARK) {
            Some((_, text)) if output.status.success() => Ok(text.trim().to_owned()),
            _ => Err(
                self.error(match String::from_utf8_lossy(&output.stderr).trim() {
                    "" => stdout.trim_start_matches(MARK).trim(),
                    error => error,
                }),
            ),
        }
    }
}
