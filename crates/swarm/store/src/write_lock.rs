//! The lock that orders transactions. Writers do not wait for ever behind a transaction that does not end.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard, Notify, watch};

use crate::update::CommitError;

/// A fair lock whose holders are numbered.
#[derive(Debug, Default)]
pub(crate) struct WriteLock {
    lock: Mutex<()>,
    /// The number of the current or last holder.
    holder: AtomicU64,
    contended: Notify,
    /// The last holder that was found stalled.
    stalled: watch::Sender<Option<u64>>,
}

impl WriteLock {
    /// Waits for the lock. Fails while its holder is stalled.
    pub async fn acquire(&self) -> Result<MutexGuard<'_, ()>, CommitError> {
        let guard = match self.lock.try_lock() {
            Ok(guard) => guard,
            Err(_) => {
                self.contended.notify_one();
                let mut stalled = self.stalled.subscribe();
                tokio::select! {
                    biased;
                    guard = self.lock.lock() => guard,
                    _ = stalled.wait_for(|it| *it == Some(self.holder())) => {
                        return Err(CommitError::Stalled);
                    }
                }
            }
        };
        self.holder.fetch_add(1, Ordering::Relaxed);
        Ok(guard)
    }

    fn holder(&self) -> u64 {
        self.holder.load(Ordering::Relaxed)
    }

    /// Whether the holder that was found stalled still has the lock.
    pub fn is_stalled(&self) -> bool {
        *self.stalled.borrow() == Some(self.holder()) && self.lock.try_lock().is_err()
    }

    /// Returns when one holder has kept other writers waiting for `timeout`, and fails those writers. No
    /// timer runs while no writer waits.
    pub async fn detect_stall(&self, timeout: Duration) {
        loop {
            self.contended.notified().await;
            while self.lock.try_lock().is_err() {
                let holder = self.holder();
                tokio::time::sleep(timeout).await;
                if self.holder() == holder && self.lock.try_lock().is_err() {
                    self.stalled.send_replace(Some(holder));
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn writers_fail_while_a_holder_is_stalled_and_only_then() {
        let lock = WriteLock::default();
        let stuck = lock.acquire().await.unwrap();
        let (waited, ()) = tokio::join!(lock.acquire(), lock.detect_stall(TIMEOUT));
        assert_eq!(waited.err(), Some(CommitError::Stalled));
        assert_eq!(lock.acquire().await.err(), Some(CommitError::Stalled));
        assert!(lock.is_stalled());
        drop(stuck);
        assert!(!lock.is_stalled());
        let slow_writer = || async {
            for _ in 0..10 {
                let _held = lock.acquire().await.unwrap();
                tokio::time::sleep(TIMEOUT / 2).await;
            }
        };
        tokio::select! {
            _ = async { tokio::join!(slow_writer(), slow_writer()) } => {}
            () = lock.detect_stall(TIMEOUT) => panic!("writers that take turns are no stall"),
        }
    }
}
