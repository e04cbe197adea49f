//! Reads the node's description without holding up its session.
//!
//! Listing the host's interfaces waits for a kernel lock, which is held for seconds while many containers are removed.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_objects::swarmkit::NodeDescription;

use crate::executor::Executor;

/// After this time the last description is used.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Describer {
    executor: Arc<dyn Executor>,
    last: Mutex<Option<NodeDescription>>,
}

impl Describer {
    pub fn new(executor: Arc<dyn Executor>) -> Self {
        let last = Mutex::default();
        Self { executor, last }
    }

    pub async fn read(&self) -> NodeDescription {
        let executor = Arc::clone(&self.executor);
        let mut reading = skep_async::spawn_blocking(move || executor.describe());
        let last = self.last.lock().clone();
        let read = match (tokio::time::timeout(READ_TIMEOUT, &mut reading).await, last) {
            (Ok(read), _) => read,
            (Err(_), Some(last)) => return last,
            (Err(_), None) => reading.await,
        };
        // It is cancelled only when the runtime shuts down.
        let Ok(description) = read else {
            return std::future::pending().await;
        };
        *self.last.lock() = Some(description.clone());
        description
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::FakeExecutor;

    #[tokio::test]
    async fn a_blocked_kernel_gives_the_last_description() {
        let machine = FakeExecutor::default();
        let describer = Describer::new(Arc::new(machine.clone()));
        let first = describer.read().await;
        let _unblock = machine.block_next_description();
        assert_eq!(describer.read().await, first);
    }
}
