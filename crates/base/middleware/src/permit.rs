//! [`Permit`]: limits the number of concurrent requests or connections.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// Counts against a limit until it is dropped.
#[derive(Debug)]
pub struct Permit(Arc<AtomicUsize>);

impl Permit {
    /// Takes one if fewer than `limit` are taken.
    pub fn take(taken: &Arc<AtomicUsize>, limit: usize) -> Option<Self> {
        let permit = Self(Arc::clone(taken));
        (taken.fetch_add(1, Ordering::Relaxed) < limit).then_some(permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// How many connections each client has.
#[derive(Debug, Default)]
pub struct Clients {
    open: Mutex<HashMap<IpAddr, Arc<AtomicUsize>>>,
}

impl Clients {
    pub fn take(&self, client: IpAddr, limit: usize) -> Option<Permit> {
        let mut open = self.open.lock();
        let count = open.entry(client).or_default();
        Permit::take(count, limit)
    }

    /// Forgets those that have none.
    pub fn sweep(&self) {
        let mut open = self.open.lock();
        open.retain(|_, count| Arc::strong_count(count) > 1);
    }
}
