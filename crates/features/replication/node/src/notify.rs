//! Wakes all threads of a volume when something has changed.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

#[derive(Debug, Default)]
pub(super) struct Notify {
    generation: Mutex<u64>,
    waiters: Condvar,
}

impl Notify {
    pub fn notify_all(&self) {
        *self.generation.lock() += 1;
        self.waiters.notify_all();
    }

    /// Waits for a notification, unless there was one since the last wait with `heard`.
    pub fn wait(&self, heard: &mut u64, longest: Duration) {
        let mut generation = self.generation.lock();
        if *generation == *heard {
            self.waiters.wait_for(&mut generation, longest);
        }
        *heard = *generation;
    }
}
