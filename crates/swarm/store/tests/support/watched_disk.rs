//! A simulated disk that records when the log truncates a segment and then begins the next one.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use skep_store::disk::{Disk, DiskFile, SimDisk};

#[derive(Debug)]
pub struct WatchedDisk {
    disk: SimDisk,
    has_truncated: AtomicBool,
    has_rolled_after_truncate: AtomicBool,
}

impl WatchedDisk {
    pub fn new(disk: SimDisk) -> Self {
        Self {
            disk,
            has_truncated: AtomicBool::new(false),
            has_rolled_after_truncate: AtomicBool::new(false),
        }
    }

    /// Forgets what was recorded so far.
    pub fn reset(&self) {
        self.has_truncated.store(false, Ordering::Relaxed);
        self.has_rolled_after_truncate
            .store(false, Ordering::Relaxed);
    }

    /// Whether a file was truncated, and another created after that.
    pub fn has_rolled_after_truncate(&self) -> bool {
        self.has_rolled_after_truncate.load(Ordering::Relaxed)
    }
}

impl Disk for WatchedDisk {
    fn truncate(&self, name: &str, len: u64) -> io::Result<()> {
        self.disk.truncate(name, len)?;
        self.has_truncated.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = self.disk.create(name)?;
        let has_truncated = self.has_truncated.load(Ordering::Relaxed);
        self.has_rolled_after_truncate
            .store(has_truncated, Ordering::Relaxed);
        Ok(file)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.disk.read(name)
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        self.disk.sync(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }

    fn sync_names(&self) -> io::Result<()> {
        self.disk.sync_names()
    }

    fn describe(&self, name: &str) -> String {
        self.disk.describe(name)
    }
}
