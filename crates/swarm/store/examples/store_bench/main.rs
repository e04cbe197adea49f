//! Measures the store on this machine's disk: writes per second with one and with sixteen writers,
//! on one and on three members in this process. It also measures how a snapshot of many tasks
//! affects writes, and how long a member takes to join.
//!
//! Besides the rate it counts syncs, messages and CPU time for each write, which do not depend on
//! other load. The floor is the rate of plain writes with a sync, of the same size and number as
//! those of the members. `SKEP_BENCH_QUICK=1` only checks that the benchmark runs.
//!
//! `cargo run --release -p skep-store --example store_bench [-- DIR [TASKS]]`. DIR selects the
//! disk.
#![allow(clippy::disallowed_methods, clippy::unwrap_used)] // It measures time, and stops when something fails.

mod fakes;
mod measure;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use self::fakes::{CountingDisk, Network};
use self::measure::{creates, floor, is_quick, report};
use skep_objects::swarmkit::{ContainerSpec, Task, TaskSpec, TaskStatus};
use skep_store::disk::DirDisk;
use skep_store::raft::{Member, Membership, RaftConfig, RaftNode, Start};
use skep_store::seal::{Dek, DekSet};
use skep_store::{Store, SystemClock, Tx, TxError};

fn start(network: &Network, id: u64, dir: &Path, interval: u64) -> (Store, RaftNode) {
    let start = match id {
        1 => Start::Bootstrap { raft_id: 1 },
        _ => Start::Join {
            raft_id: id,
            members: Vec::new(),
        },
    };
    let keys = DekSet::new(Dek::new([1; 32]));
    let mut config = RaftConfig::new(start, format!("n{id}"), format!("h{id}:1"), keys, id);
    config.snapshot_interval = interval;
    config.snapshot_bytes = u64::MAX;
    let disk = CountingDisk(DirDisk::open(dir.join(format!("m{id}"))).unwrap());
    let started = RaftNode::start(
        config,
        Arc::new(network.clone()),
        Arc::new(disk),
        Arc::new(SystemClock),
    );
    let (store, node) = started.unwrap();
    network.0.lock().unwrap().insert(id, node.clone());
    (store, node)
}

async fn cluster(network: &Network, dir: &Path, members: u64, interval: u64) -> Store {
    let (store, node) = start(network, 1, dir, interval);
    node.status()
        .wait_for(|status| status.is_leading)
        .await
        .unwrap();
    for id in 2..=members {
        let (_, _) = start(network, id, dir, interval);
        let member = Member {
            raft_id: id,
            node_id: format!("n{id}"),
            addr: format!("h{id}:1"),
        };
        node.add_member(member).await.unwrap();
    }
    store
}

async fn stop(network: &Network) {
    let nodes = std::mem::take(&mut *network.0.lock().unwrap());
    for node in nodes.into_values() {
        node.stop().await;
    }
}

fn task_spec() -> TaskSpec {
    let container = ContainerSpec {
        image: "registry.example/team/web:1.2.3".into(),
        args: vec!["--port".into(), "80".into()],
        env: vec!["MODE=production".into(), "LOG=info".into()],
        ..ContainerSpec::default()
    };
    TaskSpec::with_container(container)
}

fn task(n: usize) -> Task {
    Task {
        id: format!("{n:025}"),
        service_id: format!("service{:018}", n % 100).into(),
        node_id: format!("node{:021}", n % 1000).into(),
        slot: n as u64,
        spec: Some(task_spec().into()),
        status: Some(TaskStatus {
            message: "started".into(),
            ..TaskStatus::default()
        }),
        desired_state: 512,
        ..Task::default()
    }
}

/// Adds a member, and measures how long it takes to have all data and vote.
async fn join(network: &Network, dir: &Path) {
    let first = network.0.lock().unwrap()[&1].clone();
    let begun = Instant::now();
    let (store, _) = start(network, 2, dir, 5_000);
    let member = Member {
        raft_id: 2,
        node_id: "n2".into(),
        addr: "h2:1".into(),
    };
    first.add_member(member).await.unwrap();
    let mut membership = first.membership();
    let votes = |members: &Membership| !members.is_learner(2);
    membership.wait_for(votes).await.unwrap();
    println!(
        "join of a member to {} tasks: {:?}",
        store.view().tasks().count(),
        begun.elapsed()
    );
}

#[tokio::main]
async fn main() {
    let mut args = std::env::args().skip(1);
    let dir = args
        .next()
        .map_or_else(std::env::temp_dir, PathBuf::from)
        .join("skep-store-bench");
    let many = if is_quick() { 5_000 } else { 100_000 };
    let tasks: usize = args.next().map_or(many, |text| text.parse().unwrap());
    for members in [1, 3] {
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir_all(&dir).unwrap();
        let floor = floor(&dir, members);
        let what = format!("floor: write and sync, {members} at a time");
        println!("{what:<40} {floor:>7.0}/s each");
        let network = Network::default();
        let store = cluster(&network, &dir, members, 10_000).await;
        for writers in [1, 16, 64] {
            let series = creates(&store, writers, &format!("w{writers}")).await;
            report(
                &format!("{members} member(s), {writers} writer(s)"),
                &series,
            );
        }
        stop(&network).await;
    }

    let _ = std::fs::remove_dir_all(&dir);
    let network = Network::default();
    let store = cluster(&network, &dir, 1, 5_000).await;
    let begun = Instant::now();
    let updates = (0..tasks).map(|n| move |tx: &mut Tx| tx.create_task(task(n)));
    let created: Vec<Result<_, TxError>> = store.batch(updates).await.unwrap();
    println!("batch of {} tasks: {:?}", created.len(), begun.elapsed());
    drop(created);
    let snapshots = || {
        let names = std::fs::read_dir(dir.join("m1"))
            .unwrap()
            .map(|e| e.unwrap());
        names
            .filter(|e| e.file_name().to_string_lossy().starts_with("snapshot-"))
            .count()
    };
    let before = snapshots();
    let series = creates(&store, 16, "before").await;
    report(
        &format!(
            "16 writers beside {tasks} tasks, snapshots {before}..{}",
            snapshots()
        ),
        &series,
    );
    let series = creates(&store, 16, "after").await;
    report(
        &format!("16 writers, snapshots by now {}", snapshots()),
        &series,
    );
    let memory = std::fs::read_to_string("/proc/self/status").unwrap();
    let resident = memory
        .lines()
        .find(|line| line.starts_with("VmRSS"))
        .unwrap_or_default();
    println!("{resident}");
    join(&network, &dir).await;
    stop(&network).await;
    let begun = Instant::now();
    let (store, _) = start(&network, 1, &dir, 5_000);
    println!(
        "restart with {} tasks: {:?}",
        store.view().tasks().count(),
        begun.elapsed()
    );
    stop(&network).await;
    let _ = std::fs::remove_dir_all(&dir);
}
