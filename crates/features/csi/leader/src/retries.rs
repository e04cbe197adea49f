//! Schedules retries of failed calls.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_manager::volumes::calls::VolumeCall;
use skep_rpc::Backoff;
use tokio::time::Instant;

const FIRST_DELAY: Duration = Duration::from_millis(500);
/// Drivers whose storage is full or out of reach are not asked more often.
const MAX_DELAY: Duration = Duration::from_secs(300);

/// The calls of each volume that have failed.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeMap<String, BTreeMap<VolumeCall, Retry>>);

#[derive(Debug)]
struct Retry {
    backoff: Backoff,
    at: Instant,
}

impl Retries {
    pub(super) fn is_due(&self, volume: &str, call: &VolumeCall, now: Instant) -> bool {
        let retry = self.0.get(volume).and_then(|calls| calls.get(call));
        retry.is_none_or(|retry| retry.at <= now)
    }

    /// Records the result of a call.
    pub(super) fn note(&mut self, volume: &str, call: VolumeCall, is_done: bool) {
        let calls = self.0.entry(volume.to_owned()).or_default();
        if is_done {
            if matches!(call, VolumeCall::Detach(_)) {
                // An offline expansion has waited for this.
                calls.remove(&VolumeCall::Expand);
            }
            calls.remove(&call);
        } else {
            let retry = calls.entry(call).or_insert_with(|| Retry {
                backoff: Backoff::doubling(FIRST_DELAY, MAX_DELAY),
                at: Instant::now(),
            });
            retry.at = Instant::now() + retry.backoff.next_delay();
        }
        if calls.is_empty() {
            self.0.remove(volume);
        }
    }

    /// Forgets calls that the volume no longer needs.
    pub(super) fn retain(&mut self, volume: &str, due: &[VolumeCall]) {
        if let Some(calls) = self.0.get_mut(volume) {
            calls.retain(|call, _| due.contains(call));
            if calls.is_empty() {
                self.0.remove(volume);
            }
        }
    }

    pub(super) fn forget(&mut self, volume: &str) {
        self.0.remove(volume);
    }

    /// The earliest retry time among the calls that were not due at `now`.
    pub(super) fn next(&self, now: Instant) -> Option<Instant> {
        let waiting = self.0.values().flat_map(BTreeMap::values);
        let times = waiting.map(|retry| retry.at);
        times.filter(|at| *at > now).min()
    }

    /// Volumes with a call that can be retried.
    pub(super) fn due(&self, now: Instant) -> Vec<String> {
        let is_due = |calls: &BTreeMap<VolumeCall, Retry>| calls.values().any(|r| r.at <= now);
        let due = self.0.iter().filter(|(_, calls)| is_due(calls));
        due.map(|(volume, _)| volume.clone()).collect()
    }

    /// Makes all calls due at once, and returns their volumes.
    pub(super) fn take_all(&mut self) -> Vec<String> {
        std::mem::take(&mut self.0).into_keys().collect()
    }
}
