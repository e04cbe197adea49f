//! Makes the receivers of a consistency group wait until each has its changes on disk, so that all apply them or none.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use skep_blocks::GroupSnapshot;
use tokio_util::sync::CancellationToken;

/// A cancellation does not wake a condition variable.
const CANCEL_CHECK_PERIOD: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct GroupCommits {
    /// By the snapshot's id.
    pending: Mutex<BTreeMap<u64, Pending>>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Pending {
    waiting: usize,
    is_complete: bool,
}

impl GroupCommits {
    /// Returns true for all volumes of a snapshot, or for none.
    pub fn await_all(
        &self,
        group: GroupSnapshot,
        stop: &CancellationToken,
        timeout: Duration,
    ) -> bool {
        let deadline = Instant::now() + timeout;
        let mut all = self.pending.lock();
        let pending = all.entry(group.id).or_default();
        pending.waiting += 1;
        pending.is_complete |= pending.waiting >= group.volumes;
        self.changed.notify_all();
        while !all[&group.id].is_complete && !stop.is_cancelled() && Instant::now() < deadline {
            self.changed.wait_for(&mut all, CANCEL_CHECK_PERIOD);
        }
        let pending = all.entry(group.id).or_default();
        pending.waiting -= 1;
        let is_complete = pending.is_complete;
        all.retain(|_, pending| pending.waiting > 0);
        is_complete
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_volumes_commit_or_none() {
        let (commits, stop) = (GroupCommits::default(), CancellationToken::new());
        let group = GroupSnapshot { id: 1, volumes: 3 };
        let arrive = |count, timeout| {
            std::thread::scope(|scope| {
                let wait = |_| scope.spawn(|| commits.await_all(group, &stop, timeout));
                let all: Vec<_> = (0..count).map(wait).collect();
                let all = all.into_iter().map(|it| it.join().unwrap());
                all.collect::<Vec<_>>()
            })
        };
        assert_eq!(arrive(2, Duration::ZERO), [false; 2]);
        assert_eq!(
            arrive(1, Duration::ZERO),
            [false],
            "the others have given up"
        );
        assert_eq!(arrive(3, Duration::from_secs(60)), [true; 3]);
        assert!(commits.pending.lock().is_empty());
    }
}
