//! The job of a `service run`: keeps it while this client is alive, and removes it afterwards.

use std::convert::Infallible;
use std::io::Write as _;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use http::Method;
use serde_json::Value;
use skep_client::{Client, Endpoint};

use crate::cmd::objects::text;
use crate::error::CliError;

/// How long a remote client and the managers wait for each other.
pub(super) const OUTAGE_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const SHORT_GRACE_PERIOD: Duration = Duration::from_secs(3);
const REATTACH_PAUSE: Duration = Duration::from_secs(1);
/// Short enough to keep one connection over SSH in use.
const HEARTBEAT_PERIOD: Duration = Duration::from_secs(3);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const DEFAULT_STOP_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// How long the job outlives a closed connection. Over a network, a reset looks the same as a killed client. A task
/// with a terminal is of no use without its connection.
pub(super) fn grace_seconds(client: &Client, has_terminal: bool) -> u64 {
    match has_terminal || matches!(client.endpoint(), Ok(Endpoint::Unix(_))) {
        true => SHORT_GRACE_PERIOD.as_secs(),
        false => OUTAGE_TIMEOUT.as_secs(),
    }
}

/// Sends heartbeats, and replaces `response` when it is lost.
pub(super) async fn keep(
    client: &Client,
    job: &str,
    grace_seconds: u64,
    response: impl Stream<Item = Result<Value, CliError>> + Unpin,
) -> Infallible {
    let (attach, heartbeat) = (
        format!("/services/{job}/attach?grace={grace_seconds}"),
        format!("/services/{job}/heartbeat"),
    );
    let reattach = || async {
        drain(client.stream(Method::POST, &attach, &[], None).await?).await;
        Ok(())
    };
    let stay_attached = async {
        drain(response).await;
        repeat(REATTACH_PAUSE, reattach).await;
    };
    tokio::join!(
        stay_attached,
        repeat(HEARTBEAT_PERIOD, || client.post_empty(&heartbeat))
    );
    std::future::pending().await
}

async fn drain<T>(mut response: impl Stream<Item = Result<T, CliError>> + Unpin) {
    while let Some(Ok(_)) = response.next().await {}
}

/// Ends at a denial, because each one is an entry in the audit log.
async fn repeat<T, F: Future<Output = Result<T, CliError>>>(
    pause: Duration,
    request: impl Fn() -> F,
) {
    loop {
        tokio::time::sleep(pause).await;
        if request().await.is_err_and(|it| it.is_denied()) {
            return;
        }
    }
}

/// Also waits until the `task` has stopped, so that the next run does not overlap it.
pub(super) async fn remove(client: &Client, job: &str, name: &str, task: Option<&Value>) {
    let path = format!("/services/{job}");
    let delete = || async {
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, client.delete(&path)).await;
        answer.is_ok_and(|it| it.err().is_none_or(|it| it.is_not_found()))
    };
    // Twice, because Ctrl-C also ends the `ssh` of an open connection.
    if !delete().await && !delete().await {
        return report(&format!(
            "WARNING: the job may still exist. To remove it: skep service rm {name}"
        ))
        .await;
    }
    let Some(task) = task else { return };
    let grace = task["Spec"]["ContainerSpec"]["StopGracePeriod"].as_u64();
    let grace = grace.map_or(DEFAULT_STOP_GRACE_PERIOD, Duration::from_nanos);
    let stopped =
        tokio::time::timeout(grace + REQUEST_TIMEOUT, await_stop(client, task, grace)).await;
    if !stopped.is_ok_and(|it| it.err().is_none_or(|it| it.is_not_found())) {
        report("WARNING: the task may still run: its node has not confirmed its end").await;
    }
}

async fn await_stop(client: &Client, task: &Value, grace: Duration) -> Result<(), CliError> {
    let engine = client.of_node(text(task, "/NodeID"));
    let path = format!(
        "/containers/{}",
        text(task, "/Status/ContainerStatus/ContainerID")
    );
    if engine.get(&format!("{path}/json")).await?["State"]["Running"] == true {
        report(&format!(
            "Stopping the task. Its command may run for up to {} s more.",
            grace.as_secs()
        ))
        .await;
        engine.post_empty(&format!("{path}/wait")).await?;
    }
    Ok(())
}

/// The terminal may be closed, or the pipe full.
pub(super) async fn report(line: &str) {
    let line = line.to_owned();
    let write = skep_async::spawn_blocking(move || writeln!(std::io::stderr(), "{line}"));
    let _ = tokio::time::timeout(REPORT_TIMEOUT, write).await;
}
