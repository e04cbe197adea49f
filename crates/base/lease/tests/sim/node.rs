//! A node of the simulation: its lease state, its clock, and its watchdog.

use std::time::Duration;

use skep_lease::{LeaseState, Saved, Writing};

use crate::sim::volume::Storage;

/// How long fencing may take after the deadline.
const END: u64 = 60;

pub struct Node {
    pub lease_state: LeaseState,
    pub disk: Saved,
    /// The clock's rate, in thousandths of real time.
    pub speed: u64,
    /// The node is paused or off until this time.
    pub away: u64,
    pub is_off: bool,
    /// The watchdog's write deadline, which outlives the daemon.
    pub writes: Limit,
    pub storage: Storage,
}

/// The end of writing, in real time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    Over,
    At(u64),
    None,
}

impl Node {
    /// Updates the watchdog's deadline, and starts writing if that is allowed.
    pub fn write(&mut self, clock: Duration, now: u64) {
        match self.lease_state.writing(clock) {
            Writing::Allowed => self.writes = Limit::None,
            Writing::Until(until) => {
                let left = (until - clock).as_millis();
                let left = u64::try_from(left).unwrap() * 1000 / self.speed;
                self.writes = Limit::At(now + left + END);
            }
            // Writes stop at the previous deadline.
            Writing::Forbidden => {}
        }
        if !self.lease_state.is_primary() {
            self.writes = Limit::Over;
        }
    }

    pub fn is_writing(&self, now: u64) -> bool {
        let goes_on = match self.writes {
            Limit::Over => false,
            Limit::At(until) => now < until,
            Limit::None => true,
        };
        goes_on && now >= self.away
    }
}
