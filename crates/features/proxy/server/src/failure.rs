//! Why a request got no response from a task.

use std::collections::HashMap;
use std::error::Error;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use http::StatusCode;
use parking_lot::Mutex;

use crate::pool::{self, SendError};
use crate::request_body::RequestBodyError;
use crate::services::Service;

/// How often a request without a response checks whether its task is lost.
const LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the same reason is logged for a service.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Failure {
    pub status: StatusCode,
    /// The last one that was tried.
    pub task: Option<SocketAddr>,
    /// Has nothing of the request, so that clients cannot fill the log with variants.
    pub reason: String,
}

/// When each service and reason was last logged.
#[derive(Debug, Default)]
pub(crate) struct FailureLog(Mutex<HashMap<(String, String), Instant>>);

impl Failure {
    pub fn bad_gateway(task: Option<SocketAddr>, reason: &str) -> Self {
        Self {
            status: StatusCode::BAD_GATEWAY,
            task,
            reason: reason.to_owned(),
        }
    }

    pub fn no_task() -> Self {
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            task: None,
            reason: "the service has no healthy task".to_owned(),
        }
    }

    pub fn of(error: &SendError) -> Self {
        let first: &(dyn Error + 'static) = error;
        let mut causes = std::iter::successors(Some(first), |&it| it.source());
        let status = match causes.find_map(|it| it.downcast_ref::<RequestBodyError>()) {
            Some(RequestBodyError::TooLarge) => StatusCode::PAYLOAD_TOO_LARGE,
            Some(RequestBodyError::Client(_)) => StatusCode::BAD_REQUEST,
            Some(RequestBodyError::Replayed) | None => StatusCode::BAD_GATEWAY,
        };
        let (step, address) = match error {
            SendError::Connect { address, .. } => ("connect to the task", address),
            SendError::Broken { address, .. } => ("get the task's response", address),
        };
        Self {
            status,
            task: Some(*address),
            reason: format!("{step}: {}", error.cause()),
        }
    }
}

impl FailureLog {
    /// Writes the reason of a 502 to the daemon's log.
    pub fn write(&self, service: &str, failure: &Failure) {
        if failure.status == StatusCode::BAD_GATEWAY
            && self.is_due(service, &failure.reason, Instant::now())
        {
            let addr = failure.task.map(tracing::field::display);
            tracing::warn!(service.name = %service, addr, error = %failure.reason, "the reverse proxy answered 502");
        }
    }

    fn is_due(&self, service: &str, reason: &str, now: Instant) -> bool {
        let key = (service.to_owned(), reason.to_owned());
        let mut logged = self.0.lock();
        if logged.get(&key).is_some_and(|at| now < *at + LOG_INTERVAL) {
            return false;
        }
        logged.retain(|_, at| now < *at + LOG_INTERVAL);
        logged.insert(key, now);
        true
    }
}

/// Returns when a task has left its service and has not answered this many connection attempts in a row. A task that is
/// only finishing its requests accepts or refuses them.
pub(crate) async fn task_lost(service: &Service, address: SocketAddr, checks: u32) -> SendError {
    let mut failed = 0;
    while failed < checks {
        tokio::time::sleep(LOSS_CHECK_INTERVAL).await;
        let is_silent = !service.has_task(address)
            && Box::pin(pool::open(address))
                .await
                .is_err_and(|it| it.kind() != ErrorKind::ConnectionRefused);
        failed = if is_silent { failed + 1 } else { 0 };
    }
    SendError::Broken {
        address,
        source: "its node does not answer".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_of_a_service_is_logged_once_in_an_interval() {
        let (log, now) = (FailureLog::default(), Instant::now());
        assert!(
            log.is_due("a", "x", now) && log.is_due("a", "y", now) && log.is_due("b", "x", now)
        );
        assert!(!log.is_due("a", "x", now));
        assert!(log.is_due("a", "x", now + LOG_INTERVAL));
    }
}
