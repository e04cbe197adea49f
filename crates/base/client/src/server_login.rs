//! Logins to a server that skep has set up. Its `skep` is used, through `sudo` where needed.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use tokio::io::BufReader;

use crate::error::CliError;
use crate::ssh::{self, SshAddress, Streams};
use crate::ssh_login::{KEEPALIVE, LOGIN_TIMEOUT, read_through, retry_login, was_dropped};

const DIAL: &str = "sh -c 's=/run/skep/skep.sock; [ -w $s ] || [ $(id -u) = 0 ] || u=\"sudo -n\"; cat /proc/$PPID/comm 2>/dev/null; echo skep-connected; exec $u skep -H unix://$s system dial-stdio'";
/// Nothing is sent before this line, so a login that fails until then can be repeated.
const CONNECTED: &[u8] = b"skep-connected\n";
const CONNECTED_BY_DROPBEAR: &[u8] = b"dropbear\nskep-connected\n";
/// With the 63 bytes that follow, a socket's path must stay below 108.
const MAX_CONTROL_DIR_BYTES: usize = 44;

/// The servers that run Dropbear. If one session of a connection starts while another ends, versions 2022.83 to 2024.85
/// can end all of them: <https://github.com/mkj/dropbear/issues/321>.
static UNSHARED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

fn is_shared(url: &str) -> bool {
    UNSHARED.lock().is_ok_and(|it| !it.contains(url))
}

/// The arguments of `ssh` that run a command line on a server. Calls share one SSH connection.
pub fn ssh_arguments(url: &str, line: &str) -> Result<Vec<String>, CliError> {
    let mut all = vec![KEEPALIVE.to_owned()];
    let dir = std::env::var_os("HOME")
        .map(|home| PathBuf::from(home).join(".ssh"))
        .filter(|it| it.is_dir() && is_shared(url));
    let is_usable = |dir: &&str| {
        dir.len() <= MAX_CONTROL_DIR_BYTES && !dir.contains(['%', ' ', '"', '\'', '$'])
    };
    if let Some(dir) = dir.as_ref().and_then(|it| it.to_str()).filter(is_usable) {
        all.extend(["-oControlMaster=auto", "-oControlPersist=30"].map(str::to_owned));
        all.push(format!("-oControlPath={dir}/skep-%C"));
    }
    all.extend(SshAddress::parse(url)?.destination());
    all.push(line.to_owned());
    Ok(all)
}

/// Skips what the user's shell prints when it starts.
async fn log_in(url: &str) -> Result<BufReader<Streams>, CliError> {
    let was_shared = is_shared(url);
    let mut streams = BufReader::new(ssh::spawn(url, &ssh_arguments(url, DIAL)?)?);
    let greeting = read_through(&mut streams, CONNECTED).await?;
    let greeting = greeting
        .ok_or_else(|| CliError::new(format!("{url}: its login shell did not run the command")))?;
    if !was_shared || !greeting.ends_with(CONNECTED_BY_DROPBEAR) {
        return Ok(streams);
    }
    drop(streams);
    if let Ok(mut all) = UNSHARED.lock() {
        all.insert(url.to_owned());
    }
    Box::pin(log_in(url)).await
}

pub(crate) async fn dial(url: &str) -> Result<BufReader<Streams>, CliError> {
    within(LOGIN_TIMEOUT, url, retry_login(|| log_in(url), was_dropped)).await
}

pub(crate) async fn within<T>(
    timeout: Duration,
    url: &str,
    work: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    let late = |_| Err(CliError::new(format!("{url}: timed out")));
    tokio::time::timeout(timeout, work)
        .await
        .unwrap_or_else(late)
}
