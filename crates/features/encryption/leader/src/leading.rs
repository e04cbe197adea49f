//! The state of one term: the nodes' reports, what they are told, and the loop that moves a switch forward.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use skep_manager::support::{Encryption, EncryptionStage as Stage};
use skep_objects::encryption::{MAX_TUNNEL_MTU, VXLAN_OVERHEAD};
use skep_objects::skep_v1::{TunnelPeer, TunnelReport, TunnelSettings};
use skep_store::records::{NamedRecord as _, Record as _, UnreadableRecord};
use skep_store::{Event, Object, Store, TxError, View, Watch};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::info;

use crate::members::{Reports, members};
use crate::status::Snapshot;
use crate::switch;

/// How long the nodes may take to find their paths.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Reports within this time are handled together.
const BATCH_DELAY: Duration = Duration::from_millis(20);
const DEFAULT_DATA_PATH_PORT: u32 = 4789;

/// What all nodes are told.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Table {
    pub settings: TunnelSettings,
    pub peers: BTreeMap<String, TunnelPeer>,
}

/// The last tests of paths that clients have asked for.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    last: u64,
    of_all: u64,
    by_node: BTreeMap<String, u64>,
}

#[derive(Debug)]
pub(crate) struct Leading {
    pub store: Store,
    pub reports: watch::Sender<Reports>,
    /// `None` while the record cannot be read: the nodes keep what they have.
    pub table: watch::Sender<Option<Arc<Table>>>,
    pub checks: watch::Sender<Checks>,
    /// Signals each pass of the loop.
    pub passes: watch::Sender<()>,
    /// Why the last test has failed.
    pub failure: Mutex<String>,
}

impl Checks {
    /// Asks one node, or all. Returns the number that they report when they are done.
    pub fn ask(&mut self, node: Option<&str>) -> u64 {
        // The time, so that the numbers of an earlier leader are lower.
        let now = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_millis();
        self.last = u64::try_from(now).unwrap_or_default().max(self.last + 1);
        match node {
            Some(node) => _ = self.by_node.insert(node.to_owned(), self.last),
            None => {
                self.of_all = self.last;
                self.by_node.clear();
            }
        }
        self.last
    }

    pub fn of(&self, node: &str) -> u64 {
        self.by_node.get(node).copied().unwrap_or(self.of_all)
    }
}

impl Leading {
    pub fn new(store: Store) -> Self {
        Self {
            store,
            reports: watch::Sender::default(),
            table: watch::Sender::default(),
            checks: watch::Sender::default(),
            passes: watch::Sender::default(),
            failure: Mutex::default(),
        }
    }

    pub fn snapshot(&self) -> Result<Snapshot, UnreadableRecord> {
        let reports = self.reports.borrow().clone();
        snapshot(&self.store.view(), &reports)
    }

    pub fn set_report(&self, node: &str, report: TunnelReport) -> Arc<TunnelReport> {
        let report = Arc::new(report);
        self.reports
            .send_modify(|reports| _ = reports.insert(node.to_owned(), Arc::clone(&report)));
        report
    }

    /// Forgets a node's report when its stream has ended, unless a newer stream has replaced it.
    pub fn remove_report(&self, node: &str, report: &Arc<TunnelReport>) {
        self.reports.send_if_modified(|reports| {
            let is_current = reports
                .get(node)
                .is_some_and(|known| Arc::ptr_eq(known, report));
            is_current && reports.remove(node).is_some()
        });
    }

    /// Runs until the store is closed.
    pub async fn run(&self, status: &StatusHandle) -> Result<(), ServiceError> {
        let (_, mut commits) = self.store.watch();
        let mut reports = self.reports.subscribe();
        // The step of the running test, and when it fails.
        let mut test: Option<(u64, Instant)> = None;
        loop {
            reports.mark_unchanged();
            let snapshot = self.snapshot()?;
            let record = &snapshot.record;
            self.publish(&snapshot);
            let is_test = switch::stage_before_test(record.stage).is_some();
            test = test.filter(|(step, _)| *step == record.step);
            test = test.or_else(|| is_test.then(|| (record.step, Instant::now() + TEST_TIMEOUT)));
            let deadline = test.map(|(_, deadline)| deadline);
            let wanted = self.decide(
                &snapshot,
                deadline.is_some_and(|deadline| deadline <= Instant::now()),
            );
            if wanted != *record {
                self.write(record, &wanted).await?;
                continue;
            }
            status.succeeded();
            self.passes.send_replace(());
            let is_off = record.stage == Stage::Off;
            tokio::select! {
                changed = store_changed(&mut commits, is_off) => if changed.is_none() {
                    return Ok(());
                },
                _ = reports.changed(), if !is_off => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {}
            }
            sleep(BATCH_DELAY).await;
        }
    }

    fn publish(&self, snapshot: &Snapshot) {
        let record = &snapshot.record;
        let members = snapshot
            .members
            .iter()
            .filter(|_| record.stage != Stage::Off);
        let peers = members.filter_map(|(id, member)| Some((id.clone(), member.peer.clone()?)));
        let table = Some(Arc::new(Table {
            settings: TunnelSettings {
                mode: record.stage.mode().into(),
                mtu: record.mtu,
                data_path_port: snapshot.data_path_port,
                step: record.step,
                tests_plain_paths: record.stage == Stage::TestingPlain,
            },
            peers: peers.collect(),
        }));
        self.table
            .send_if_modified(|known| std::mem::replace(known, table.clone()) != table);
    }

    /// The record as it should be now.
    fn decide(&self, snapshot: &Snapshot, is_test_over: bool) -> Encryption {
        let record = &snapshot.record;
        let mut wanted = record.clone();
        if record.stage != Stage::Off {
            wanted.mtu = switch::swarm_mtu(record.mtu, &snapshot.members);
        }
        let Some(next) = switch::next_stage(record.stage) else {
            return wanted;
        };
        let obstacles = switch::obstacles(record, &snapshot.members, snapshot.data_path_port);
        if obstacles.is_empty() {
            return with_stage(&wanted, next);
        }
        match switch::stage_before_test(record.stage).filter(|_| is_test_over) {
            Some(before) => {
                *self.failure.lock() =
                    switch::test_failure(record.stage, &snapshot.members, &obstacles);
                with_stage(&wanted, before)
            }
            None => wanted,
        }
    }

    /// Does nothing if a client has changed the record meanwhile.
    async fn write(&self, before: &Encryption, wanted: &Encryption) -> Result<(), ServiceError> {
        let written = self.store.update(|tx| -> Result<(), TxError> {
            if Encryption::load(tx)? == *before {
                wanted.put(tx)?;
            }
            Ok(())
        });
        written.await?;
        let bytes = wanted.mtu.saturating_sub(VXLAN_OVERHEAD);
        info!(state = ?wanted.stage, bytes, "the encryption of the swarm or its MTU has changed");
        Ok(())
    }
}

pub(crate) fn snapshot(view: &View, reports: &Reports) -> Result<Snapshot, UnreadableRecord> {
    let port = view.the_cluster().map(|cluster| cluster.vxlanudp_port);
    Ok(Snapshot {
        record: Encryption::load(view)?,
        members: members(view, reports),
        data_path_port: port
            .filter(|port| *port != 0)
            .unwrap_or(DEFAULT_DATA_PATH_PORT),
    })
}

/// The record of the next step.
pub(crate) fn with_stage(record: &Encryption, stage: Stage) -> Encryption {
    Encryption {
        stage,
        step: record.step + 1,
        mtu: if stage == Stage::TestingTunnel {
            MAX_TUNNEL_MTU
        } else {
            record.mtu
        },
    }
}

/// Returns after a change of the record or, unless encryption is off, of a node. `None` if the store is closed.
async fn store_changed(commits: &mut Watch, is_off: bool) -> Option<()> {
    let matters = |event: &Event| {
        Encryption::name_in(event).is_some()
            || !is_off && matches!(event.object(), Some(Object::Node(_)))
    };
    while !commits.recv_commit().await?.events.iter().any(matters) {}
    Some(())
}
