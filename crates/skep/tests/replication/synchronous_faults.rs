//! Seeded faults under PostgreSQL, with its data and its WAL on two synchronous volumes. A power loss discards unsynced writes.
//!
//! Each fault occurs once. `SKEP_ROUNDS` repeats that, and `SKEP_SEED` changes their order and timing.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::sys::signal::Signal as DaemonSignal;
use rand::{Rng as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use rustix::process::{Signal, kill_process};
use skep_testkit::database::{self, Writers};
use skep_testkit::own_disk::{self, FrozenDisk};
use skep_testkit::{Cluster, eventually};

use super::disk_failure::boot;
use super::fencing::helper;
use super::synchronous::await_pair;
use super::{SKEP, docker, set_aside};
use crate::soak::disks::{fill_disk, lose_power};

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

#[test]
fn no_fault_loses_an_acknowledged_row() {
    let seed = skep_testkit::seed();
    let (mut random, mut schedule) = (
        StdRng::seed_from_u64(seed),
        faults().repeat(super::group::rounds()),
    );
    schedule.shuffle(&mut random);
    let mut cluster = Cluster::standard().started_by(boot).start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    let volume = "{driver: skep, driver_opts: {copies: '2', sync: 'true'}}";
    database::deploy_with(
        &cluster.hosts[0],
        &["pgdata:/data", "wal:/wal"],
        volume,
        "node.role == worker",
    );
    let writers = Writers::start(&cluster.hosts);
    for (fault, is_primary) in schedule {
        let (primary, standby) = await_pair(&cluster, &writers);
        let length = Duration::from_millis(random.random_range(2000..14_000));
        eprintln!(
            "seed {seed}: {fault:?} for {length:?}, at the primary: {is_primary}; {primary} replicates to {standby}"
        );
        inject(
            &mut cluster,
            fault,
            if is_primary {
                (primary, standby)
            } else {
                (standby, primary)
            },
            length,
        );
        // The task may still move or restart.
        let lost = eventually("the database is intact", || {
            let host = &cluster.hosts[writers.await_host()];
            let acknowledged = BTreeSet::from_iter(writers.rows().iter().map(|it| it.id));
            database::checked_rows(host)
                .map(|it| &acknowledged - &it)
                .map_err(|it| it.to_string())
        });
        assert_eq!(lost, BTreeSet::new());
        assert!(!writers.saw_two_at_once());
        for host in &cluster.hosts {
            set_aside(host)
                .lines()
                .for_each(|it| _ = docker(host, &format!("volume rm {it}")).ok());
        }
    }
}
