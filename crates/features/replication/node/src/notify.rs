//! Wakes all threads of a volume when something has changed.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

#[derive(Debug, Default)]
pub(super) struct Bell {
    rings: Mutex<u64>,
    waiters: Condvar,
}

impl Bell {
    pub fn ring(&self) {
        *self.rings.lock() += 1;
        self.waiters.notify_all();
    }

    /// Waits for a ring, unless there was one since the last wait with `heard`.
    pub fn wait(&self, heard: &mut u64, longest: Duration) {
        let mut rings = self.rings.lock();
        if *rings == *heard {
            self.waiters.wait_for(&mut rings, longest);
        }
        *heard = *rings;
    }
}
