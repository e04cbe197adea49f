//! Seeded faults under one task with four volumes: PostgreSQL's data, its WAL, MariaDB and SQLite. A power loss discards
//! unsynced writes.
//!
//! Each fault occurs once. `SKEP_ROUNDS` repeats that, and `SKEP_SEED` changes their order and timing.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use nix::sys::signal::Signal as DaemonSignal;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use rustix::process::{Signal, kill_process};
use skep_testkit::database::{self, Writers};
use skep_testkit::own_disk::{self, FrozenDisk};
use skep_testkit::{Cluster, Host, eventually};

use super::disk_failure::boot;
use super::fencing::helper;
use super::synchronous::await_pair;
use super::{docker, set_aside};
use crate::command_line::words;
use crate::soak::disks::{fill_disk, lose_power};
use crate::soak::program;

const SCRIPT: &str = "/usr/bin/python3 /records/databases.py";

#[derive(Debug, Clone, Copy)]
enum Fault {
    PowerLoss,
    PowerLossOfBoth,
    /// And then of the other node, while this one catches up.
    PowerLossInTurn,
    Partition,
    DaemonKilled,
    DaemonStopped,
    DiskFails,
    DiskHangs,
    DiskFull,
    Helper(&'static str, Signal),
}

/// Each with whether it affects the primary.
fn faults() -> Vec<(Fault, bool)> {
    let of_either = [
        Fault::PowerLoss,
        Fault::PowerLossInTurn,
        Fault::Partition,
        Fault::DaemonKilled,
        Fault::DaemonStopped,
        Fault::DiskFails,
        Fault::DiskHangs,
        Fault::DiskFull,
    ];
    let of_primary = [
        Fault::PowerLossOfBoth,
        Fault::Helper("volume-mirror", Signal::KILL),
        Fault::Helper("volume-mirror", Signal::STOP),
        Fault::Helper("volume-guard", Signal::KILL),
    ];
    [
        &of_either.map(|it| (it, true))[..],
        &of_either.map(|it| (it, false)),
        &of_primary.map(|it| (it, true)),
    ]
    .concat()
}

fn reboot(cluster: &mut Cluster, indices: &[usize], down: Duration) {
    for &index in indices {
        lose_power(&mut cluster.hosts[index..=index]);
    }
    std::thread::sleep(down);
    for &index in indices {
        own_disk::mount(&cluster.hosts[index]).unwrap();
        cluster.hosts[index].start().unwrap();
    }
}

fn inject(cluster: &mut Cluster, fault: Fault, (index, other): (usize, usize), length: Duration) {
    let (host, wait) = (&mut cluster.hosts[index], || std::thread::sleep(length));
    match fault {
        Fault::PowerLoss => reboot(cluster, &[index], length),
        Fault::PowerLossOfBoth => reboot(cluster, &[index, other], length),
        Fault::PowerLossInTurn => {
            reboot(cluster, &[index], length);
            std::thread::sleep(length / 4);
            reboot(cluster, &[other], length);
        }
        Fault::Partition => {
            cluster.disconnect(index).unwrap();
            wait();
            cluster.reconnect(index).unwrap();
        }
        Fault::DaemonKilled => {
            host.kill();
            wait();
            host.start().unwrap();
        }
        Fault::DaemonStopped => {
            host.signal(DaemonSignal::SIGSTOP);
            wait();
            host.signal(DaemonSignal::SIGCONT);
        }
        Fault::DiskFails => {
            skep_runtime::image_disk::end_writing(&own_disk::disk_of(host)).unwrap();
            wait();
            reboot(cluster, &[index], Duration::ZERO);
        }
        Fault::DiskHangs => {
            let _frozen = FrozenDisk::of(host).unwrap();
            wait();
        }
        Fault::DiskFull => {
            let free = fill_disk(host);
            wait();
            free();
        }
        Fault::Helper(role, signal) => {
            kill_process(helper(host, role).unwrap(), signal).unwrap();
            wait();
        }
    }
}

fn deploy(cluster: &Cluster, is_synchronous: bool) {
    database::import(cluster).unwrap();
    let (records, client) = (cluster.dir().join("records"), &cluster.hosts[0]);
    std::fs::create_dir(&records).unwrap();
    std::fs::write(records.join("databases.py"), include_str!("databases.py")).unwrap();
    let (image, binds, records) = (
        database::IMAGE,
        database::binds().join(", "),
        records.display(),
    );
    let volume =
        format!("{{driver: skep, driver_opts: {{copies: '2', sync: '{is_synchronous}'}}}}");
    let file = format!(
        "version: '3.8'
services:
  db:
    image: {image}
    init: true
    command: {SCRIPT}
    volumes: [pgdata:/data, wal:/wal, mariadb:/mariadb, sqlite:/sqlite, {records}:/records, {binds}]
    ports: [{{target: 5432, published: 5432, mode: host}}]
    deploy: {{placement: {{constraints: [node.role == worker]}}}}
volumes: {{pgdata: {volume}, wal: {volume}, mariadb: {volume}, sqlite: {volume}}}
"
    );
    client
        .docker_with_input(
            &words("stack deploy --resolve-image never -c - shop"),
            file.as_bytes(),
        )
        .ok();
}

/// How many acknowledged rows PostgreSQL, MariaDB and SQLite lack. Fails unless all are intact and accept writes.
fn count_lost(host: &Host, writers: &Writers) -> anyhow::Result<[usize; 3]> {
    let acknowledged = BTreeSet::from_iter(writers.rows().iter().map(|it| it.id));
    let postgres = (&acknowledged - &database::checked_rows(host)?).len();
    let container = docker(host, "ps -q").stdout;
    let checked = docker(
        host,
        &format!(
            "exec {} /usr/bin/timeout 20 {SCRIPT} check",
            container.trim()
        ),
    );
    let (mariadb, sqlite) = checked
        .stdout
        .trim()
        .split_once(' ')
        .context(checked.stderr)?;
    Ok([postgres, mariadb.parse()?, sqlite.parse()?])
}

/// Stops at the first fault that loses rows, and returns their numbers.
fn run(
    is_synchronous: bool,
    schedule: impl IntoIterator<Item = ((Fault, bool), Duration)>,
) -> [usize; 3] {
    let mut cluster = Cluster::standard()
        .started_by(boot)
        .start(program())
        .unwrap();
    deploy(&cluster, is_synchronous);
    let writers = Writers::start(&cluster.hosts);
    // The task may still move or restart.
    let check = |cluster: &Cluster| {
        eventually("the databases are intact", || {
            count_lost(&cluster.hosts[writers.await_host()], &writers).map_err(|it| it.to_string())
        })
    };
    assert_eq!(check(&cluster), [0; 3]);
    for ((fault, is_primary), length) in schedule {
        let (primary, standby) = await_pair(&cluster, &writers);
        eprintln!(
            "{fault:?} for {length:?}, at the primary: {is_primary}; {primary} replicates to {standby}"
        );
        let hosts = if is_primary {
            (primary, standby)
        } else {
            (standby, primary)
        };
        inject(&mut cluster, fault, hosts, length);
        let lost = check(&cluster);
        assert!(!writers.saw_two_at_once());
        if lost != [0; 3] {
            return lost;
        }
        for host in &cluster.hosts {
            set_aside(host)
                .lines()
                .for_each(|it| _ = docker(host, &format!("volume rm {it}")).ok());
        }
    }
    [0; 3]
}

#[test]
fn no_fault_loses_an_acknowledged_row() {
    let seed = skep_testkit::seed();
    let (mut random, mut faults) = (
        StdRng::seed_from_u64(seed),
        faults().repeat(super::group::rounds()),
    );
    eprintln!("seed {seed}");
    faults.shuffle(&mut random);
    let lengths =
        std::iter::repeat_with(|| Duration::from_millis(random.random_range(2000..14_000)));
    assert_eq!(run(true, faults.into_iter().zip(lengths)), [0; 3]);
}

#[test]
fn each_database_loses_rows_on_asynchronous_volumes() {
    let lost = run(
        false,
        [((Fault::Partition, true), Duration::from_secs(20)); 3],
    );
    assert!(!lost.contains(&0), "{lost:?}");
}
