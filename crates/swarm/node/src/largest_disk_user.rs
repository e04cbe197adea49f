//! Measures the largest user of a full disk in the background, so that a slow disk does not stop the load reports.

use std::time::Duration;

use skep_async::boxed;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// How long a report waits for a measurement, so that the first alert usually has its result.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(2);
/// A result is kept this many times as long as it took, because a disk may stay nearly full for months.
const KEEP_FACTOR: u32 = 100;

#[derive(Debug, Default)]
pub(crate) struct LargestDiskUser {
    /// At most one measurement.
    running: JoinSet<(String, Instant)>,
    last: String,
    expires: Option<Instant>,
}

impl LargestDiskUser {
    /// The newest result, or an empty string. Runs `measure` if a new one is due.
    pub(crate) async fn get(
        &mut self,
        measure: impl Future<Output = String> + Send + 'static,
    ) -> String {
        let begun = Instant::now();
        if self.running.is_empty() && self.expires.is_none_or(|at| at <= begun) {
            // It may be from an earlier time when the disk was full.
            self.last.clear();
            self.running.spawn(boxed(async move {
                let user = measure.await;
                (user, begun + begun.elapsed() * KEEP_FACTOR)
            }));
        }
        let ended = timeout(MEASUREMENT_TIMEOUT, self.running.join_next()).await;
        if let Ok(Some(Ok((user, expires)))) = ended {
            (self.last, self.expires) = (user, Some(expires));
        }
        self.last.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_measurement_blocks_no_report_and_is_repeated_rarely() {
        let measure = |name: &'static str, seconds: u64| async move {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            name.to_owned()
        };
        let mut largest = LargestDiskUser::default();
        assert_eq!(largest.get(measure("a", 3)).await, "");
        assert_eq!(largest.get(measure("b", 0)).await, "a");
        assert_eq!(largest.get(measure("b", 0)).await, "a");
        tokio::time::advance(Duration::from_secs(400)).await;
        assert_eq!(largest.get(measure("b", 1)).await, "b");
    }
}
