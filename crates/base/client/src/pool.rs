//! Keeps connections over SSH for further requests. Each new one starts `ssh`, and servers limit concurrent logins.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::connection::Connection;

/// After a longer pause, the link may have failed unnoticed.
const MAX_IDLE_TIME: Duration = Duration::from_secs(5);

/// Connections with the time of their last response, whose body may still be streaming.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pool(Arc<Mutex<Vec<(Connection, Instant)>>>);

impl Pool {
    pub async fn take(&self) -> Option<Connection> {
        // A connection's own task marks it as idle, after the end of the last body.
        tokio::task::yield_now().await;
        let mut all = self.lock();
        all.retain(|(_, used)| used.elapsed() < MAX_IDLE_TIME);
        let index = all.iter().rposition(|(it, _)| it.is_idle())?;
        Some(all.remove(index).0)
    }

    pub fn put(&self, connection: Connection) {
        self.lock().push((connection, Instant::now()));
    }

    /// Responses that are streaming continue.
    pub fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(Connection, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
