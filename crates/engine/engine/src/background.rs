//! Background tasks: monitors, health checks, delayed restarts.

use std::fs::File;

use skep_async::boxed;
use skep_objects::ErrorKind;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::error::{EngineError, Result};

#[derive(Debug)]
pub(crate) struct Background {
    /// Joined at shutdown.
    pub tasks: TaskTracker,
    pub stopping: CancellationToken,
    /// Cancelled once all containers that existed at the daemon's start are restored with their
    /// addresses. Before that no container restarts, because it could get one of these addresses.
    pub restored: CancellationToken,
    /// The lock on the data directory, held while any of this work goes on. Two daemons would damage
    /// each other's data.
    _directory: File,
}

impl Background {
    pub(crate) fn new(directory: File) -> Self {
        Self {
            tasks: TaskTracker::new(),
            stopping: CancellationToken::new(),
            restored: CancellationToken::new(),
            _directory: directory,
        }
    }

    /// Spawns a task that may be cancelled when the daemon exits.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let work = self.stopping.clone().run_until_cancelled_owned(work);
        self.tasks.spawn(boxed(work));
    }
}

/// Runs blocking work off the async threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    let done = skep_async::spawn_blocking(work).await;
    done.map_err(|error| EngineError::refused(ErrorKind::Internal, error.to_string()))
}

/// Runs work that may wait for a hung disk, or for a lock that is held meanwhile. Another thread takes over the
/// runtime's other tasks, such as DNS.
pub(crate) fn blocking_in_place<T>(work: impl FnOnce() -> T) -> T {
    use tokio::runtime::{Handle, RuntimeFlavor};
    match Handle::try_current().map(|it| it.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}
