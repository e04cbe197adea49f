//! A session's heartbeats: the first at once, and each further one after the period that the manager asks for.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use skep_async::boxed;
use skep_objects::swarmkit::{HeartbeatRequest, HeartbeatResponse};
use skep_objects::timestamp;
use skep_rpc::skep_v1::liveness_client::LivenessClient;
use skep_rpc::{CALL_TIMEOUT, swarmkit::dispatcher_client::DispatcherClient};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::periodic_timer::PeriodicTimer;

const MIN_PERIOD: Duration = Duration::from_millis(100);

/// How often the daemon's runtime is checked, and how long it may take to run a task.
const HANG_TIMEOUT: Duration = Duration::from_secs(12);

/// Runs until the manager ends the session or does not answer, or the daemon's runtime hangs. It keeps the
/// manager's period in `asked`.
pub(crate) async fn send(
    channel: Channel,
    session_id: String,
    asked: Arc<Mutex<Duration>>,
    daemon: Handle,
) -> Result<(), Status> {
    tokio::select! {
        ended = by_either(channel, session_id, &asked) => ended,
        () = hangs(daemon) => Err(Status::aborted("the daemon's threads were blocked")),
    }
}

async fn hangs(daemon: Handle) {
    while timeout(HANG_TIMEOUT, daemon.spawn(boxed(async {})))
        .await
        .is_ok()
    {
        sleep(HANG_TIMEOUT).await;
    }
}

async fn by_either(
    channel: Channel,
    session_id: String,
    asked: &Mutex<Duration>,
) -> Result<(), Status> {
    let heartbeat = HeartbeatRequest { session_id };
    match on_stream(channel.clone(), heartbeat.clone(), asked).await {
        // The manager is a dockerd, or an earlier release.
        Err(status) if status.code() == Code::Unimplemented => by_calls(channel, heartbeat).await,
        ended => ended,
    }
}

async fn on_stream(
    channel: Channel,
    heartbeat: HeartbeatRequest,
    asked: &Mutex<Duration>,
) -> Result<(), Status> {
    let timer = Arc::new(PeriodicTimer::start(MIN_PERIOD)?);
    let pauses = stream::unfold(Arc::clone(&timer), |timer| async {
        timer.tick().await.ok()?;
        Some(((), timer))
    });
    let heartbeats = stream::iter([()])
        .chain(pauses)
        .map(move |()| heartbeat.clone());
    // The connection owns the stream, and would keep sending after this call has ended.
    let (_running, ended) = tokio::sync::oneshot::channel::<()>();
    let heartbeats = heartbeats.take_until(ended);
    let mut client = LivenessClient::new(channel);
    let mut answers = within(CALL_TIMEOUT, client.heartbeats(heartbeats))
        .await?
        .into_inner();
    let (mut period, mut limit) = (MIN_PERIOD, CALL_TIMEOUT);
    while let Some(answer) = within(limit, answers.message()).await? {
        // A smaller difference is the manager's jitter.
        if period.abs_diff(period_of(answer)) > period / 4 {
            period = period_of(answer);
            timer.restart(period)?;
        }
        *asked.lock() = period;
        limit = period + CALL_TIMEOUT;
    }
    Ok(())
}

async fn by_calls(channel: Channel, heartbeat: HeartbeatRequest) -> Result<(), Status> {
    let mut client = DispatcherClient::new(channel);
    loop {
        let mut request = Request::new(heartbeat.clone());
        request.set_timeout(CALL_TIMEOUT);
        let answer = within(CALL_TIMEOUT, client.heartbeat(request)).await?;
        sleep(period_of(answer.into_inner())).await;
    }
}

fn period_of(answer: HeartbeatResponse) -> Duration {
    let period = answer.period.as_ref().map(timestamp::duration);
    period.unwrap_or_default().max(MIN_PERIOD)
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded("dispatcher does not answer");
    timeout(limit, call).await.map_err(late)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_runtime_that_runs_no_task_hangs() {
        assert!(
            timeout(HANG_TIMEOUT * 10, hangs(Handle::current()))
                .await
                .is_err()
        );
        let blocked = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let start = tokio::time::Instant::now();
        hangs(blocked.handle().clone()).await;
        assert_eq!(start.elapsed(), HANG_TIMEOUT);
        blocked.shutdown_background();
    }
}
