//! PostgreSQL with its WAL on a second volume, under `pgbench` and frequent checkpoints.
//!
//! `SKEP_ROUNDS=50` repeats the failover and the backup that often.

use std::collections::BTreeSet;
use std::time::SystemTime;

use skep_testkit::database::{self, IMAGE, VOLUME, Writers, copy_in, query, status};
use skep_testkit::{Cluster, Host, eventually};

use crate::replication::{SKEP, docker};

const WAL: &str = "shop_wal";
const CLIENT: &str = "-h /tmp -U postgres";

pub(super) fn rounds() -> usize {
    std::env::var("SKEP_ROUNDS").map_or(1, |it| it.parse().unwrap())
}

/// Runs a line of the shell in the database's container.
fn exec(host: &Host, flag: &str, line: &str) {
    let container = docker(host, "ps -q").ok();
    let line = format!("export PATH=$BIN:/usr/bin PGDATABASE=postgres; {line}");
    host.docker(&["exec", flag, &container, "sh", "-c", &line])
        .ok();
}

/// Starts the load, and waits until the standby has some of it. Returns the index of the primary's host.
fn load(cluster: &Cluster, writers: &Writers) -> usize {
    let primary = database::await_standby(cluster, writers);
    let checkpoints = format!("while psql {CLIENT} -c checkpoint; do sleep 0.3; done");
    let line = format!("pgbench {CLIENT} -n -c 2 -R 200 -T 9999 & {checkpoints}");
    exec(&cluster.hosts[primary], "-d", &line);
    database::await_standby(cluster, writers);
    eventually("both volumes have one standby", || {
        let standby =
            |volume| copy_in(cluster, &status(&cluster.hosts[0], volume), "can take over");
        let found = [standby(VOLUME)?.0, standby(WAL)?.0];
        (found[0] == found[1])
            .then_some(())
            .ok_or(format!("{found:?}"))
    });
    primary
}

fn start(is_sync: bool) -> (Cluster, Writers) {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    let volume = &format!(
        "{{driver: skep, driver_opts: {{copies: '2', every: 4s, size: 512m, sync: '{is_sync}'}}}}"
    );
    let mounts = ["pgdata:/data", "wal:/wal"];
    database::deploy_with(&cluster.hosts[0], &mounts, volume, "node.role == worker");
    let writers = Writers::start(&cluster.hosts);
    let first = database::row_after(&writers, SystemTime::now(), None).host;
    exec(
        &cluster.hosts[first],
        "--user=0",
        &format!("pgbench {CLIENT} -i -q"),
    );
    (cluster, writers)
}

/// Every transaction of `pgbench` adds the same amount to an account, a branch and the history. Returns their number.
fn check_balances(host: &Host) -> u64 {
    let sql = "select count(*) = 100000 and sum(abalance) = (select sum(delta) from pgbench_history) \
               and sum(abalance) = (select sum(bbalance) from pgbench_branches) from pgbench_accounts";
    let answer = eventually("the database starts", || {
        query(host, sql).map_err(|it| it.to_string())
    });
    assert_eq!(answer, ["t"]);
    let count = query(host, "select count(*) from pgbench_history").unwrap();
    count.concat().parse().unwrap()
}

#[test]
fn the_volumes_of_a_task_fail_over_at_one_point_in_time() {
    fail_over_and_move(false);
}

#[test]
fn synchronous_volumes_fail_over_and_move_without_loss() {
    fail_over_and_move(true);
}

fn fail_over_and_move(is_sync: bool) {
    let (mut cluster, writers) = start(is_sync);
    let mut lost = BTreeSet::new();
    for _ in 0..rounds() {
        let (primary, time) = (load(&cluster, &writers), SystemTime::now());
        cluster.disconnect(primary).unwrap();
        cluster.hosts[primary].lose_power();
        let loss = database::await_failover(&cluster, &writers, (primary, time), &lost).unwrap();
        assert!(check_balances(&cluster.hosts[loss.first.host]) > 0);
        assert!(!is_sync || loss.lost.is_empty(), "{loss:?}");
        lost.extend(loss.lost);
        cluster.reconnect(primary).unwrap();
        let host = &mut cluster.hosts[primary];
        host.start().unwrap();
        let set_aside = eventually("both volumes are set aside", || {
            let names = crate::replication::set_aside(host);
            (names.lines().count() == 2)
                .then(|| names.clone())
                .ok_or(names)
        });
        docker(host, &format!("volume rm {set_aside}")).ok();
    }
    let (primary, time) = (load(&cluster, &writers), SystemTime::now());
    let drain = format!(
        "node update --availability drain {}",
        cluster.hosts[primary].name
    );
    docker(&cluster.hosts[0], &drain).ok();
    let next = &cluster.hosts[database::row_after(&writers, time, Some(primary)).host];
    database::check_nothing_lost(next, &writers, &lost).unwrap();
    check_balances(next);
    let client = &cluster.hosts[0];
    let lowered = docker(
        client,
        &format!("volume create -d skep -o copies=1 -o size=512m {WAL}"),
    );
    if is_sync {
        let add = "service update --mount-add source=more,target=/m,volume-driver=skep,volume-opt=copies=2,volume-opt=sync=false shop_db";
        for refusal in [lowered.refused(), docker(client, add).refused()] {
            assert!(
                refusal.contains("give both volumes the same option sync"),
                "{refusal}"
            );
        }
        return;
    }
    lowered.ok();
    let why = format!("its task also has {WAL}, which has no replica: copies=1");
    assert_eq!(status(client, VOLUME)["NoFailover"], why);
}

#[test]
fn a_backup_at_any_manager_has_the_volumes_of_a_task_at_one_point_in_time() {
    back_up(false);
}

#[test]
fn synchronous_volumes_are_backed_up_at_one_point_in_time() {
    back_up(true);
}

fn back_up(is_sync: bool) {
    let (cluster, writers) = start(is_sync);
    let primary = &cluster.hosts[load(&cluster, &writers)];
    drop(writers);
    let (manager, password) = (&cluster.hosts[0], cluster.dir().join("password"));
    std::fs::write(&password, "secret").unwrap();
    let (password, repository) = (password.display(), cluster.dir().join("backups"));
    let skep = |command: &str| {
        let line = format!(
            "volume {command} --password-file {password} {}",
            repository.display()
        );
        manager.skep(&line.split(' ').collect::<Vec<_>>())
    };
    let (binds, mut transactions) = (database::binds().join(" -v "), 0);
    for _ in 0..rounds() {
        let printed = skep(&format!("backup {VOLUME}")).stderr;
        assert!(
            printed.contains(&format!("Backed up {WAL} with it")),
            "{printed}"
        );
        skep(&format!("restore --from {VOLUME} data")).ok();
        skep(&format!("restore --from {WAL} wal")).ok();
        let run =
            format!("run -d --name db -p 5432:5432 -v data:/data -v wal:/wal -v {binds} {IMAGE}");
        docker(manager, &run).ok();
        let count = check_balances(manager);
        assert!(count > std::mem::replace(&mut transactions, count));
        database::checked_rows(manager).unwrap();
        docker(manager, "rm -f db").ok();
    }
    let checked = skep("backup check --read-data").ok();
    assert!(checked.contains("No problems found"), "{checked}");
    let refused = skep(&format!("restore {WAL}")).refused();
    assert!(refused.contains("is in use by shop_db.1"), "{refused}");
    let snapshots = std::fs::read_dir(primary.data_root().join("backup-snapshots"));
    assert_eq!(snapshots.unwrap().count(), 0);

    // The next primary has neither a container nor a record of an earlier backup.
    docker(manager, &format!("service scale {}=0", database::SERVICE)).ok();
    docker(
        manager,
        &format!("node update --availability drain {}", primary.name),
    )
    .ok();
    let printed = eventually("the next primary makes a backup", || {
        let (host, _) = copy_in(&cluster, &status(manager, WAL), "writes")?;
        let has_moved = cluster.hosts[host].name != primary.name;
        let made = has_moved.then(|| skep(&format!("backup {WAL}")));
        let made = made.ok_or("the volume has not moved")?;
        (made.code == 0)
            .then(|| made.stderr.clone())
            .ok_or(made.stderr)
    });
    assert!(
        printed.contains(&format!("Backed up {VOLUME} with it")),
        "{printed}"
    );
}
