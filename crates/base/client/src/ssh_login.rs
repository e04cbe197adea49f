//! Logins over SSH that are repeated if the server drops them, as it does while too many others are in progress.

use std::hash::{BuildHasher as _, RandomState};
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;

use crate::connection_error::NoConnection;
use crate::error::CliError;
use crate::ssh::{self, SshAddress, Streams};

/// `ssh` ends after three unanswered probes.
pub(crate) const KEEPALIVE: &str = "-oServerAliveInterval=10";
/// Includes the time for a passphrase.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);
const MEAN_PAUSES_MILLIS: [u64; 9] = [200, 400, 800, 1600, 2400, 2400, 2400, 2400, 2400];
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_GREETING_BYTES: u64 = 1 << 20;
const PING: &[u8] = b"HEAD /_ping HTTP/1.1\r\nHost: docker.example.com\r\n\r\n";

/// Repeats an attempt for about 15 s, as long as `was_dropped` holds for its result.
pub async fn retry_login<T, F: Future<Output = T>>(
    attempt: impl Fn() -> F,
    was_dropped: impl Fn(&T) -> bool,
) -> T {
    for mean in MEAN_PAUSES_MILLIS {
        let result = attempt().await;
        if !was_dropped(&result) {
            return result;
        }
        // Commands that were started together must not retry together.
        let jitter = RandomState::new().hash_one(mean) % mean;
        tokio::time::sleep(Duration::from_millis(mean / 2 + jitter)).await;
    }
    attempt().await
}

/// Refused credentials are not tried again, because servers ban clients that do so.
pub(crate) fn was_dropped<T>(result: &Result<T, CliError>) -> bool {
    let says = |text| result.as_ref().is_err_and(|it| it.message.contains(text));
    (says("Connection closed") || says("Connection reset") || says("mux_client"))
        && !says("Permission denied")
}

/// The output up to the line that completes `end`. `None` if there is no such line.
pub(crate) async fn read_through(
    streams: &mut BufReader<Streams>,
    end: &[u8],
) -> std::io::Result<Option<Vec<u8>>> {
    let (mut streams, mut output) = (streams.take(MAX_GREETING_BYTES), Vec::new());
    while !output.ends_with(end) {
        if streams.read_until(b'\n', &mut output).await? == 0 {
            return Ok(None);
        }
    }
    Ok(Some(output))
}

/// Connects by `system dial-stdio`. A ping goes first, so that no request of the caller is sent twice.
pub(crate) async fn to_daemon(url: &str) -> Result<BufReader<Streams>, NoConnection> {
    let mut arguments = SshAddress::parse(url)?.arguments();
    if lacks_keepalive(&arguments).await {
        arguments.insert(0, KEEPALIVE.to_owned());
    }
    let connect = || ssh::spawn(url, &arguments).map(BufReader::new);
    let attempt = || async {
        let mut streams = connect()?;
        streams.get_mut().docker_arguments = Some(arguments.join(" "));
        streams.write_all(PING).await?;
        let head = read_through(&mut streams, b"\r\n\r\n").await?;
        let head =
            String::from_utf8_lossy(&head.ok_or_else(|| CliError::new("EOF"))?).to_lowercase();
        streams.get_mut().docker_arguments = None;
        // A proxy in front of the daemon may serve one request for each connection.
        match head.starts_with("http/1.0") || head.contains("\nconnection: close") {
            true => connect(),
            false => Ok(streams),
        }
    };
    match tokio::time::timeout(LOGIN_TIMEOUT, retry_login(attempt, was_dropped)).await {
        Ok(result) => result.map_err(|error| NoConnection::Lost(error.message)),
        Err(_) => Err(NoConnection::Lost(format!("{url}: timed out"))),
    }
}

/// An option would override the interval in the user's configuration, which `ssh -G` prints.
async fn lacks_keepalive(arguments: &[String]) -> bool {
    let mut ssh = Command::new("ssh");
    ssh.arg("-G")
        .args(arguments)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let Ok(Ok(output)) = tokio::time::timeout(SETTINGS_TIMEOUT, ssh.output()).await else {
        return false;
    };
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .any(|it| it == "serveraliveinterval 0")
}
