//! A network in memory, and a disk that counts its syncs.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use skep_objects::raftpb::{Message, MessageType};
use skep_store::disk::{DirDisk, Disk, DiskFile};
use skep_store::raft::{Membership, RaftNode, Transport};

/// Counters over all members.
pub(super) static SYNCS: AtomicU64 = AtomicU64::new(0);

pub(super) static MESSAGES: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Clone, Default)]
pub(super) struct Network(pub(super) Arc<Mutex<BTreeMap<u64, RaftNode>>>);

/// A disk that counts its syncs.
#[derive(Debug)]
pub(super) struct CountingDisk(pub(super) DirDisk);

#[derive(Debug)]
struct CountingFile(Box<dyn DiskFile>);

impl Disk for CountingDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.0.read(name)
    }
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(CountingFile(self.0.create(name)?)))
    }
    fn sync(&self, name: &str) -> io::Result<()> {
        self.0.sync(name)
    }
    fn truncate(&self, name: &str, len: u64) -> io::Result<()> {
        self.0.truncate(name, len)
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }
    fn sync_names(&self) -> io::Result<()> {
        self.0.sync_names()
    }
    fn describe(&self, name: &str) -> String {
        self.0.describe(name)
    }
}

impl DiskFile for CountingFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }
    fn sync(&mut self) -> io::Result<()> {
        SYNCS.fetch_add(1, Ordering::Relaxed);
        self.0.sync()
    }
}

impl Transport for Network {
    fn send(&self, message: Message) {
        let nodes = self.0.lock().unwrap().clone();
        let (from, to) = (message.from(), message.to());
        let is_snapshot = message.r#type() == MessageType::Snap;
        MESSAGES.fetch_add(1, Ordering::Relaxed);
        if let Some(node) = nodes.get(&to) {
            node.step(message);
            if let Some(sender) = nodes.get(&from).filter(|_| is_snapshot) {
                sender.report_snapshot(to, true);
            }
        }
    }

    fn members_changed(&self, _: &Membership) {}
}
