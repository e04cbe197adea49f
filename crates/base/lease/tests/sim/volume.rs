//! The content of the simulated volume: a task commits writes, and the primary sends its flushes to a replica.

use rand::RngExt as _;
use skep_lease::{FlushBarrier, STANDBY_TIMEOUT};

use crate::sim::day::{Day, Event, NODES, index_of};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Async,
    Sync,
    Strict,
}

/// The versions of the image form a tree, and are named by their index.
#[derive(Default)]
pub struct History {
    /// Of each version after the empty one.
    parents: Vec<usize>,
    acknowledged: usize,
    pub commits: u64,
    /// Commits that were on one disk only.
    pub unreplicated: u64,
    /// A node of the lease has lacked an acknowledged write.
    pub has_loss: bool,
}

impl History {
    fn contains(&self, mut image: usize, version: usize) -> bool {
        while image > version {
            image = self.parents[image - 1];
        }
        image == version
    }
}

/// One node's image, and the process that serves it.
#[derive(Default)]
pub struct Storage {
    image: usize,
    /// Until then it confirms no flush, while its daemon still gives grants.
    pub stalled_until: u64,
    barrier: FlushBarrier,
    /// The flush that the task waits for, and its version.
    pending: Option<(u64, usize)>,
    started: u64,
    last_confirmation: u64,
    /// By sender. A connection keeps the order of flushes.
    last_sent: [u64; NODES.len()],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flush {
    pub primary: usize,
    pub replica: usize,
    number: u64,
    image: usize,
    sent: u64,
}

impl Day {
    /// Lets the task write, and sends a flush. The barrier is as the daemon has last set it.
    pub fn run_task(&mut self, node: usize) {
        self.acknowledge(node);
        let is_writing = self.nodes[node].is_writing(self.now);
        let storage = &mut self.nodes[node].storage;
        let number = storage.barrier.begin();
        if is_writing && storage.pending.is_none() {
            self.history.parents.push(storage.image);
            storage.image = self.history.parents.len();
            storage.pending = Some((number, storage.image));
        }
        if let Some(replica) = storage.barrier.awaited().map(index_of) {
            let flush = Flush {
                primary: node,
                replica,
                number,
                image: storage.image,
                sent: self.now,
            };
            self.send(node, replica, &Event::Flush(flush));
        }
        self.acknowledge(node);
    }

    /// It ignores the watchdog, so that durability does not depend on timely fencing.
    fn acknowledge(&mut self, node: usize) {
        let storage = &mut self.nodes[node].storage;
        let is_done = |it: &mut (u64, usize)| {
            self.plan.mode == Some(Mode::Async) || storage.barrier.may_acknowledge(it.0)
        };
        let Some((_, version)) = storage.pending.take_if(is_done) else {
            return;
        };
        let history = &mut self.history;
        let copies = self
            .nodes
            .iter()
            .filter(|it| history.contains(it.storage.image, version))
            .count();
        history.commits += 1;
        history.unreplicated += u64::from(copies < 2);
        if !history.contains(history.acknowledged, version) {
            history.has_loss |= !history.contains(version, history.acknowledged);
            history.acknowledged = version;
        }
    }

    pub fn receive_flush(&mut self, flush: Flush) {
        let node = &mut self.nodes[flush.replica];
        let is_primary = node
            .lease_state
            .lease()
            .is_some_and(|it| it.primary == NODES[flush.primary]);
        let storage = &mut node.storage;
        if is_primary
            && self.now >= storage.stalled_until
            && flush.sent > storage.last_sent[flush.primary]
        {
            (storage.image, storage.last_sent[flush.primary]) = (flush.image, flush.sent);
            self.send(flush.replica, flush.primary, &Event::Confirm(flush));
        }
    }

    pub fn receive_confirmation(&mut self, flush: Flush) {
        let storage = &mut self.nodes[flush.primary].storage;
        // A connection ends with its process.
        if flush.sent > storage.started {
            storage.barrier.confirm(NODES[flush.replica], flush.number);
            storage.last_confirmation = self.now;
            self.acknowledge(flush.primary);
        }
    }

    /// The node that may be the standby, or get the volume.
    pub fn replica_in_sync(&self, node: usize) -> Option<String> {
        let storage = &self.nodes[node].storage;
        let answers =
            u128::from(self.now - storage.last_confirmation) < STANDBY_TIMEOUT.as_millis();
        storage
            .barrier
            .in_sync()
            .filter(|_| answers)
            .map(str::to_owned)
    }

    /// The daemon's step after it has saved its state. Any replica that it reaches counts as caught up.
    pub fn set_barrier(&mut self, node: usize) {
        let is_reachable = |other: &usize| {
            let it = &self.nodes[*other];
            *other != node
                && self.now >= it.away.max(it.storage.stalled_until)
                && !self.is_cut(node, *other)
        };
        let candidate = (0..NODES.len()).find(is_reachable).map(|it| NODES[it]);
        let it = &mut self.nodes[node];
        it.storage.barrier.set(
            it.lease_state
                .flushing(candidate, self.plan.mode == Some(Mode::Strict)),
        );
        if !it.lease_state.is_primary() {
            it.storage.pending = None;
        }
    }

    /// A write that was not acknowledged may be lost, even if the replica has it.
    pub fn drop_unflushed(&mut self, node: usize) {
        let storage = &mut self.nodes[node].storage;
        if let Some((_, version)) = storage.pending.take()
            && self.rng.random_bool(0.5)
        {
            storage.image = self.history.parents[version - 1];
        }
        (storage.barrier, storage.started) = (FlushBarrier::default(), self.now);
    }

    /// The standby counts too, because the primary may fail at any time.
    pub fn check_images(&mut self) {
        let lease = self.current();
        let standby = lease
            .standby
            .iter()
            .filter(|_| self.plan.mode != Some(Mode::Async));
        let is_complete = standby
            .chain([&lease.primary])
            .map(|it| self.nodes[index_of(it)].storage.image)
            .all(|it| self.history.contains(it, self.history.acknowledged));
        self.history.has_loss |= !is_complete;
    }
}
