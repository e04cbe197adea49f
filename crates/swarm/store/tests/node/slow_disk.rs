//! Tests of slow disks.
#![allow(clippy::disallowed_methods)] // Slowness is measured by the clock.

use std::io;
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use skep_store::disk::{DirDisk, Disk, DiskFile};
use skep_store::raft::{Health, Start};
use skep_store::{CommitError, UpdateError};

use super::network::{Network, config, create, dirs, has, leads, member, until, votes};

/// The duration of each sync. None means for ever.
#[derive(Debug, Default)]
struct Brake {
    delay: Mutex<Option<Duration>>,
    released: Condvar,
}

impl Brake {
    fn set(&self, delay: Option<Duration>) {
        *self.delay.lock().unwrap() = delay;
        self.released.notify_all();
    }

    fn wait(&self) {
        let begun = Instant::now();
        let mut delay = self.delay.lock().unwrap();
        loop {
            let left = delay.map(|delay| delay.saturating_sub(begun.elapsed()));
            delay = match left {
                Some(Duration::ZERO) => return,
                Some(left) => self.released.wait_timeout(delay, left).unwrap().0,
                None => self.released.wait(delay).unwrap(),
            };
        }
    }
}

#[derive(Debug)]
struct SlowDisk(DirDisk, Arc<Brake>);

#[derive(Debug)]
struct SlowFile(Box<dyn DiskFile>, Arc<Brake>);

impl Disk for SlowDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.0.read(name)
    }
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = self.0.create(name)?;
        Ok(Box::new(SlowFile(file, self.1.clone())))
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

impl DiskFile for SlowFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }
    fn sync(&mut self) -> io::Result<()> {
        self.1.wait();
        self.0.sync()
    }
}

/// Starts three members with disks that can be slowed down. The first one leads.
async fn braked(
    network: &Network,
    dirs: &[tempfile::TempDir; 3],
) -> Vec<(skep_store::Store, skep_store::raft::RaftNode, Arc<Brake>)> {
    let mut members = Vec::new();
    for (id, dir) in (1..).zip(dirs) {
        let brake = Arc::new(Brake::default());
        brake.set(Some(Duration::ZERO));
        let disk = SlowDisk(DirDisk::open(dir.path()).unwrap(), brake.clone());
        let start = match id {
            1 => Start::Bootstrap { raft_id: 1 },
            raft_id => Start::Join {
                raft_id,
                members: Vec::new(),
            },
        };
        let (store, node) = network.start_on(config(id, start), Arc::new(disk));
        members.push((store, node, brake));
        let first = &members[0].1;
        leads(first).await;
        if id > 1 {
            first.add_member(member(id)).await.unwrap();
            votes(first, id).await;
        }
    }
    members
}

#[tokio::test]
async fn a_slow_disk_on_a_follower_does_not_slow_the_leader() {
    let (network, dirs) = (Network::default(), dirs());
    let members = braked(&network, &dirs).await;
    members[2].2.set(None);
    for n in 0..40 {
        create(&members[0].0, &format!("t{n}")).await.unwrap();
    }
    assert!(members[0].1.status().borrow().is_leading);
    // The messages that arrived meanwhile share one sync, so the member catches up quickly.
    members[2].2.set(Some(Duration::ZERO));
    has(&members[2].0, "t39").await;
    for (_, node, _) in &members {
        network.stop(node).await;
    }
}

#[tokio::test]
async fn a_leader_whose_disk_hangs_is_replaced_and_comes_back() {
    let (network, dirs) = (Network::default(), dirs());
    let members = braked(&network, &dirs).await;
    let (store, node, brake) = &members[0];
    create(store, "before").await.unwrap();
    brake.set(None);
    let hanging = skep_async::spawn({
        let store = store.clone();
        async move { create(&store, "hanging").await }
    });
    let new = tokio::select! {
        () = leads(&members[1].1) => &members[1],
        () = leads(&members[2].1) => &members[2],
    };
    create(&new.0, "meanwhile").await.unwrap();
    // The member's own thread cannot report this while it waits.
    until(node, |status| status.health == Health::Hanging).await;
    assert!(!node.is_leading());
    let refused = create(store, "late").await;
    assert_eq!(refused, Err(UpdateError::Commit(CommitError::Hanging)));
    brake.set(Some(Duration::ZERO));
    // The followers had the write before this member's disk did. So it may be committed, and this
    // member cannot know.
    let answer = hanging.await.unwrap();
    assert_eq!(
        answer,
        Err(UpdateError::Commit(CommitError::LeadershipLost))
    );
    until(node, |status| status.health == Health::Running).await;
    has(store, "meanwhile").await;
    for (_, node, _) in &members {
        network.stop(node).await;
    }
}

/// Twice the election timeout of these tests, as 2 s are by default.
const SLOW_SYNC: Duration = Duration::from_millis(400);

#[tokio::test]
async fn with_slow_disks_everywhere_writes_succeed_and_a_lost_leader_is_replaced() {
    let (network, dirs) = (Network::default(), dirs());
    let members = braked(&network, &dirs).await;
    for (.., brake) in &members {
        brake.set(Some(SLOW_SYNC));
    }
    for n in 0..4 {
        create(&members[0].0, &format!("t{n}")).await.unwrap();
    }
    network.stop(&members[0].1).await;
    let new = tokio::select! {
        () = leads(&members[1].1) => &members[1],
        () = leads(&members[2].1) => &members[2],
    };
    create(&new.0, "after").await.unwrap();
    for (_, node, _) in &members[1..] {
        network.stop(node).await;
    }
}
