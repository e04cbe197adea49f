//! Starts shims, and ends those whose container is not wanted any more.

use std::path::Path;
use std::time::Duration;

use skep_runtime::shim::ShimError;
use skep_runtime::shim::protocol::Request;

use super::ShimConnection;
use crate::background::blocking;
use crate::error::{EngineError, Result};
use crate::signal;

/// How long a shim may take to clean up after a container that is not wanted any more.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

/// A failed start: the error, and the exit code that Docker records for it.
pub(in crate::container) struct StartFailure {
    pub error: EngineError,
    pub exit_code: i64,
}

impl From<EngineError> for StartFailure {
    fn from(error: EngineError) -> Self {
        Self {
            error,
            exit_code: 128,
        }
    }
}

/// Runs the shim until the container is created.
pub(in crate::container) async fn spawn(bundle: &Path, program: &Path) -> Result<(), StartFailure> {
    let (bundle, program) = (bundle.to_owned(), program.to_owned());
    let ready =
        blocking(move || skep_runtime::shim::spawn(&bundle, &program)?.wait_ready()).await?;
    ready.map(|_| ()).map_err(|error| match error {
        ShimError::Refused(refusal) => StartFailure {
            exit_code: i64::from(refusal.kind.exit_code()),
            error: EngineError::Start(refusal.message),
        },
        other => EngineError::Start(format!("failed to create task for container: {other}")).into(),
    })
}

/// Ends a shim whose container is not wanted any more.
pub(in crate::container) async fn abandon(bundle: &Path) {
    if let Ok(mut connection) = ShimConnection::open(bundle).await {
        let kill = Request::Signal {
            signal: signal::KILL,
            exec: None,
            all: true,
        };
        let _ = connection.call(&kill).await;
        let (mut frames, _write, _) = connection.split();
        // The shim closes the connection when it has cleaned up.
        let end = async { while let Ok(Some(_)) = frames.next().await {} };
        let _ = tokio::time::timeout(CLEANUP_TIMEOUT, end).await;
    }
    let bundle = bundle.to_owned();
    let recovered = skep_async::spawn_blocking(move || skep_runtime::shim::recover(&bundle)).await;
    if let Ok(Err(error)) = recovered {
        tracing::warn!(%error, "a container that did not start could not be cleaned up completely");
    }
}
