//! The state of one term: the nodes' reports, what they are told, and the loop that moves a switch forward.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use skep_manager::support::{Encryption, EncryptionStage as Stage, data_path_port};
use skep_objects::ENCRYPT_LABEL;
use skep_objects::encryption::{MAX_TUNNEL_MTU, VXLAN_OVERHEAD};
use skep_objects::labels::UPGRADE_LOCK;
use skep_objects::skep_v1::{TunnelGuest, TunnelPeer, TunnelReport, TunnelSettings};
use skep_objects::swarmkit::Config;
use skep_store::records::{NamedRecord as _, Record as _, UnreadableRecord};
use skep_store::{Event, Object, Store, Tx, TxError, View, Watch};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::info;

use crate::automatic::{FailedTests, is_test_due};
use crate::guests::Guests;
use crate::members::{Reports, members, with_tunnel};
use crate::status::Snapshot;
use crate::switch;

/// How long the nodes may take to find another path.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Reports within this time are handled together.
const BATCH_DELAY: Duration = Duration::from_millis(20);

/// What all nodes are told.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Table {
    pub settings: TunnelSettings,
    pub peers: BTreeMap<String, TunnelPeer>,
    pub guests: Vec<TunnelGuest>,
    /// The ids of the nodes that seek a port.
    pub seekers: Vec<String>,
}

/// The running test of a switch.
#[derive(Debug, Clone, Copy)]
struct Test {
    step: u64,
    working_paths: usize,
    deadline: Instant,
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
    pub guests: watch::Sender<Guests>,
    /// Since the swarm was last switched.
    pub failed_tests: Mutex<FailedTests>,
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
            guests: watch::Sender::default(),
            failed_tests: Mutex::default(),
        }
    }

    pub fn snapshot(&self) -> Result<Snapshot, UnreadableRecord> {
        let reports = self.reports.borrow().clone();
        Ok(Snapshot {
            failed_tests: self.failed_tests.lock().clone(),
            ..snapshot(&self.store.view(), &reports)?
        })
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
        let mut visits = self.guests.subscribe();
        let mut test = None;
        loop {
            reports.mark_unchanged();
            let now = Instant::now();
            let (guests, visit_end) = visits.borrow_and_update().at(now);
            let snapshot = self.snapshot()?;
            let record = &snapshot.record;
            self.publish(&snapshot, guests);
            test = Test::follow(test, &snapshot, now);
            let test_end = test.map(|test| test.deadline);
            let wanted = self.decide(&snapshot, test_end.is_some_and(|end| end <= now));
            if wanted != *record {
                self.write(&snapshot, &wanted).await?;
                continue;
            }
            status.succeeded();
            self.passes.send_replace(());
            let is_off = record.stage == Stage::Off;
            let watches_nodes = !(is_off && snapshot.is_plain_text_chosen);
            let next_test = snapshot.failed_tests.next_test.filter(|next| *next > now);
            let next_pass = [test_end, visit_end, next_test].into_iter().flatten().min();
            tokio::select! {
                changed = store_changed(&mut commits, watches_nodes) => if changed.is_none() {
                    return Ok(());
                },
                _ = reports.changed(), if !is_off => {}
                // A host waits for its join.
                _ = visits.changed() => continue,
                () = sleep_until(next_pass.unwrap_or(now)), if next_pass.is_some() => {}
            }
            sleep(BATCH_DELAY).await;
        }
    }

    fn publish(&self, snapshot: &Snapshot, guests: Vec<TunnelGuest>) {
        let record = &snapshot.record;
        let members = || with_tunnel(&snapshot.members).filter(|_| record.stage != Stage::Off);
        let peers = members().filter_map(|(id, member)| Some((id.clone(), member.peer.clone()?)));
        let seekers = members().filter(|(_, member)| {
            member
                .report
                .as_ref()
                .is_some_and(|report| report.seeks_port)
        });
        let table = Some(Arc::new(Table {
            settings: TunnelSettings {
                mode: record.stage.mode().into(),
                mtu: record.mtu,
                data_path_port: snapshot.data_path_port.into(),
                step: record.step,
                tests_plain_paths: record.stage == Stage::TestingPlain,
                has_autolock: snapshot.has_autolock,
            },
            peers: peers.collect(),
            guests,
            seekers: seekers.map(|(id, _)| id.clone()).collect(),
        }));
        self.table
            .send_if_modified(|known| std::mem::replace(known, table.clone()) != table);
    }

    /// The record as it should be now.
    fn decide(&self, snapshot: &Snapshot, is_test_over: bool) -> Encryption {
        let record = &snapshot.record;
        let mut wanted = record.clone();
        if record.stage == Stage::Off {
            let is_due = is_test_due(&snapshot.members, &snapshot.failed_tests, Instant::now());
            if is_due && !snapshot.is_plain_text_chosen {
                wanted = with_stage(record, Stage::TestingTunnel);
                wanted.is_automatic = true;
            }
            return wanted;
        }
        wanted.mtu = switch::swarm_mtu(record.mtu, &snapshot.members);
        let Some(next) = switch::next_stage(record.stage) else {
            return wanted;
        };
        let obstacles = switch::obstacles(record, &snapshot.members, snapshot.data_path_port);
        if obstacles.is_empty() {
            *self.failed_tests.lock() = FailedTests::default();
            return with_stage(&wanted, next);
        }
        match switch::stage_before_test(record.stage).filter(|_| is_test_over) {
            Some(before) => {
                let cause = switch::test_failure(record.stage, &snapshot.members, &obstacles);
                self.failed_tests.lock().record(cause, Instant::now());
                with_stage(&wanted, before)
            }
            None => wanted,
        }
    }

    /// Does nothing if a client has changed the record or its choice meanwhile, or a node has joined.
    async fn write(&self, before: &Snapshot, wanted: &Encryption) -> Result<(), ServiceError> {
        let written = self.store.update(|tx| -> Result<(), TxError> {
            let is_unchanged = Encryption::load(tx)? == before.record
                && is_plain_text_chosen(tx) == before.is_plain_text_chosen
                && tx.nodes().count() == before.members.len();
            if !is_unchanged {
                return Ok(());
            }
            // Only now that the test has passed, so that a failed switch changes nothing.
            if matches!(wanted.stage, Stage::AcceptingPlain | Stage::EnteringTunnel) {
                choose_plain_text(tx, wanted.stage == Stage::AcceptingPlain)?;
            }
            wanted.put(tx)
        });
        written.await?;
        let bytes = wanted.mtu.saturating_sub(VXLAN_OVERHEAD);
        info!(state = ?wanted.stage, bytes, "the encryption of the swarm or its MTU has changed");
        Ok(())
    }
}

impl Test {
    /// The test of this snapshot's stage, if that is one. A large swarm needs long, so each new path extends it.
    fn follow(known: Option<Self>, snapshot: &Snapshot, now: Instant) -> Option<Self> {
        switch::stage_before_test(snapshot.record.stage)?;
        let current = Self {
            step: snapshot.record.step,
            working_paths: switch::working_paths(&snapshot.members),
            deadline: now + TEST_TIMEOUT,
        };
        let is_stuck = |known: &Self| {
            known.step == current.step && known.working_paths >= current.working_paths
        };
        known.filter(is_stuck).or(Some(current))
    }
}

pub(crate) fn snapshot(view: &View, reports: &Reports) -> Result<Snapshot, UnreadableRecord> {
    let spec = view.the_cluster().and_then(|cluster| cluster.spec.as_ref());
    let locking = spec.and_then(|spec| spec.encryption_config.as_ref());
    Ok(Snapshot {
        record: Encryption::load(view)?,
        members: members(view, reports),
        data_path_port: data_path_port(view),
        is_plain_text_chosen: is_plain_text_chosen(view),
        has_autolock: locking.is_some_and(|config| config.auto_lock_managers),
        is_upgrading: view.by_name::<Config>(UPGRADE_LOCK).next().is_some(),
        failed_tests: FailedTests::default(),
    })
}

pub(crate) fn is_plain_text_chosen(view: &View) -> bool {
    let spec = view.the_cluster().and_then(|cluster| cluster.spec.as_ref());
    spec.is_some_and(skep_objects::encryption::is_plain_text_chosen)
}

/// Records the operator's choice in the swarm's label.
pub(crate) fn choose_plain_text(tx: &mut Tx, is_chosen: bool) -> Result<(), TxError> {
    let cluster = tx.the_cluster().map(|cluster| cluster.id.clone());
    let Some(id) = cluster.filter(|_| is_plain_text_chosen(tx) != is_chosen) else {
        return Ok(());
    };
    tx.edit_cluster(&id, |cluster| {
        let annotations = &mut cluster.spec.get_or_insert_default().annotations;
        let labels = &mut annotations.get_or_insert_default().labels;
        if is_chosen {
            labels.insert(ENCRYPT_LABEL.to_owned(), false.to_string());
        } else {
            labels.remove(ENCRYPT_LABEL);
        }
    })
    .map(drop)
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
        is_automatic: false,
    }
}

/// Returns after a change of the record, of the swarm's settings, or of a node if those are watched. `None` if the store is closed.
async fn store_changed(commits: &mut Watch, watches_nodes: bool) -> Option<()> {
    let matters = |event: &Event| match event.object() {
        Some(Object::Cluster(_)) => true,
        Some(Object::Node(_)) => watches_nodes,
        _ => Encryption::name_in(event).is_some(),
    };
    while !commits.recv_commit().await?.events.iter().any(matters) {}
    Some(())
}
