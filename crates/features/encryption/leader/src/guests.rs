//! The hosts that test their path to the managers before they join.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_objects::skep_v1::TunnelGuest;
use tokio::time::Instant;

/// How long a host stays a guest after its last request. It becomes a member meanwhile, so a lone manager keeps its tunnel.
const VISIT_TIME: Duration = Duration::from_secs(10);
const MAX_GUESTS: usize = 500;

/// By their keys, with the end of each visit.
#[derive(Debug, Default)]
pub(crate) struct Guests(BTreeMap<Vec<u8>, (TunnelGuest, Instant)>);

impl Guests {
    /// Begins or extends a visit. Returns whether the guest is new. Beyond the limit a host waits for its turn.
    pub fn admit(&mut self, guest: TunnelGuest, now: Instant) -> bool {
        self.0.retain(|_, (_, end)| *end > now);
        let is_new = !self.0.contains_key(&guest.public_key);
        if is_new && self.0.len() >= MAX_GUESTS {
            return false;
        }
        self.0
            .insert(guest.public_key.clone(), (guest, now + VISIT_TIME));
        is_new
    }

    /// The current guests, and when the first of their visits ends.
    pub fn at(&self, now: Instant) -> (Vec<TunnelGuest>, Option<Instant>) {
        let current = || self.0.values().filter(|(_, end)| *end > now);
        let guests = current().map(|(guest, _)| guest.clone()).collect();
        (guests, current().map(|(_, end)| *end).min())
    }
}
