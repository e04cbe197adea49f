//! Measures what uses the disk.

use super::Engine;
use crate::error::Result;

impl Engine {
    /// Bytes of all log files of a container.
    pub async fn log_bytes(&self, reference: &str) -> Result<u64> {
        let container = self.containers.find(reference)?;
        container.log_bytes().await
    }
}
