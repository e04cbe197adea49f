//! PostgreSQL on a replicated volume: its transactions beside a plain volume, what copying costs, the pause at a move,
//! and twenty deaths of its node; and backups beside restic. It fails if a row is lost that should not be, or two databases take rows at once.
//!
//! `SKEP_BENCH_QUICK=1` only shows that it runs. `SKEP_PROGRAM` names another program than that of the packages.
//! `SKEP_BENCH_BACKUPS=1` measures only the backups, `SKEP_BENCH_DUMPS=1` only a dump, and `SKEP_BENCH_SYNC=1` only a synchronous volume.

mod backups;
mod dumps;
mod synchronous;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use skep_bench::{Times, await_rest};
use skep_testkit::database::{self, VOLUME, Writers};
use skep_testkit::{Cluster, Host, eventually};

const PLAIN: &str = "{}";
/// The kernel's share of the cost: a loop device, without replication.
const UNREPLICATED: &str = "{driver: skep}";
const COPIED: &str = "{driver: skep, driver_opts: {copies: '2', sync: 'false'}}";
/// The limits for a failover: the time until the database is back, and the age of its data.
const PROMISED: Duration = Duration::from_secs(10);

struct Size {
    pairs: usize,
    seconds: u32,
    moves: usize,
    kills: usize,
    files: usize,
    dump_megabytes: usize,
}

/// A swarm with the database on one of two workers.
struct Swarm {
    cluster: Cluster,
    /// The index of the host with the database.
    host: usize,
}

fn main() -> Result<()> {
    let size = match std::env::var_os("SKEP_BENCH_QUICK") {
        Some(_) => Size {
            pairs: 1,
            seconds: 6,
            moves: 2,
            kills: 2,
            files: 1000,
            dump_megabytes: 50,
        },
        None => Size {
            pairs: 9,
            seconds: 20,
            moves: 6,
            kills: 20,
            files: 100_000,
            dump_megabytes: 5000,
        },
    };
    let program = std::env::var_os("SKEP_PROGRAM").map(Into::into);
    let program = program.map_or_else(skep_bench::program, Ok)?;
    if std::env::var_os("SKEP_BENCH_BACKUPS").is_some() {
        return backups::compare(&program, size.files);
    }
    if std::env::var_os("SKEP_BENCH_DUMPS").is_some() {
        return dumps::compare(&program, size.dump_megabytes);
    }
    synchronous::compare(&program, &size)?;
    if std::env::var_os("SKEP_BENCH_SYNC").is_some() {
        return Ok(());
    }
    transactions(&program, &size)?;
    backups::compare(&program, size.files)?;
    dumps::compare(&program, size.dump_megabytes)?;
    let mut swarm = Swarm::start(&program, COPIED)?;
    let writers = Writers::start(&swarm.cluster.hosts);
    moves(&swarm.cluster, &writers, size.moves)?;
    kills(&mut swarm.cluster, &writers, size.kills).map(drop)
}

fn row(what: &str, value: f64, unit: &str) {
    println!("{what:<64} {value:>9.2} {unit}");
}

impl Swarm {
    fn start(program: &Path, volume: &str) -> Result<Self> {
        let cluster = Cluster::managers(1).workers(2).start(program)?;
        database::import(&cluster)?;
        database::deploy(&cluster.hosts[0], volume, "node.role == worker");
        let host = eventually("the database answers", || {
            let mut hosts = cluster.hosts.iter();
            let found = hosts.position(|host| database::query(host, "select 1").is_ok());
            found.ok_or_else(|| "nowhere".to_owned())
        });
        Ok(Self { cluster, host })
    }

    fn pgbench(&self, words: &[&str]) -> Result<std::process::Command> {
        let host = &self.cluster.hosts[self.host];
        let mut command = host.inside(&database::programs()?.join("pgbench").to_string_lossy());
        command
            .env("PGUSER", "postgres")
            .env("PGDATABASE", "postgres");
        command.args(["-h", &host.address.to_string()]);
        command
            .args(words)
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        Ok(command)
    }

    /// The status of the standby.
    fn copy(&self) -> Result<serde_json::Value, String> {
        let status = database::status(&self.cluster.hosts[0], VOLUME);
        Ok(database::copy_in(&self.cluster, &status, "can take over")?.1)
    }

    /// Transactions a second. `look` is called every second meanwhile.
    fn run(&self, seconds: u32, mut look: impl FnMut()) -> Result<f64> {
        await_rest();
        let mut bench = self
            .pgbench(&["-c", "4", "-T", &seconds.to_string()])?
            .spawn()?;
        while bench.try_wait()?.is_none() {
            std::thread::sleep(Duration::from_secs(1));
            look();
        }
        let printed = String::from_utf8(bench.wait_with_output()?.stdout)?;
        let rate = printed
            .split("tps = ")
            .nth(1)
            .and_then(|rest| rest.split(' ').next());
        Ok(rate
            .with_context(|| format!("pgbench: {printed}"))?
            .parse()?)
    }

    /// The processor time of all daemons, in milliseconds.
    fn cpu_ms(&self) -> f64 {
        let of = |pid: u32| {
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            let ticks = stat.split(' ').skip(13).take(2);
            ticks.filter_map(|it| it.parse::<f64>().ok()).sum::<f64>() * 10.0
        };
        self.cluster
            .hosts
            .iter()
            .filter_map(Host::pid)
            .map(of)
            .sum()
    }
}

/// pgbench with four clients on each kind of volume, in turns.
fn transactions(program: &Path, size: &Size) -> Result<()> {
    let (plain, unreplicated, copied) = (
        Swarm::start(program, PLAIN)?,
        Swarm::start(program, UNREPLICATED)?,
        Swarm::start(program, COPIED)?,
    );
    for swarm in [&plain, &unreplicated, &copied] {
        ensure!(
            swarm.pgbench(&["-i", "-s", "5"])?.status()?.success(),
            "pgbench -i"
        );
    }
    let [
        mut alone,
        mut floor,
        mut with,
        mut cpu,
        mut sent,
        mut pauses,
    ] = [(); 6].map(|()| Times::default());
    let (seconds, mut longest) = (f64::from(size.seconds), 0.0_f64);
    let sent_mb = || {
        eventually("a copy", || copied.copy())["SentBytes"]
            .as_f64()
            .unwrap_or(0.0)
            / 1e6
    };
    for _ in 0..size.pairs {
        let before = plain.cpu_ms();
        alone.add(plain.run(size.seconds, || {})?);
        let idle = plain.cpu_ms() - before;
        floor.add(unreplicated.run(size.seconds, || {})?);
        let before = (sent_mb(), copied.cpu_ms());
        with.add(copied.run(size.seconds, || {})?);
        cpu.add((copied.cpu_ms() - before.1 - idle) / seconds / 10.0);
        sent.add((sent_mb() - before.0) / seconds);
    }
    // In a separate run, because the client that reads the status takes CPU time from the database.
    copied.run(3 * size.seconds, || {
        let pause = copied
            .copy()
            .ok()
            .and_then(|it| it["PauseMilliseconds"].as_f64());
        if let Some(pause) = pause.filter(|pause| *pause > 0.0) {
            pauses.add(pause);
            longest = longest.max(pause);
        }
    })?;
    row("transactions on a plain volume", alone.median(), "/s");
    row("transactions on a loop device", floor.median(), "/s");
    println!("  ratio: {}", floor.ratio_to(&alone));
    row("transactions with two copies", with.median(), "/s");
    println!("  ratio (goal 0.9): {}", with.ratio_to(&alone));
    row("  sent", sent.median(), "MB/s");
    row(
        "  more processor time of the daemons",
        cpu.median(),
        "% of a core",
    );
    row("  writers wait at a copy, median", pauses.median(), "ms");
    row("  writers wait at a copy, longest", longest, "ms");
    Ok(())
}

fn moves(cluster: &Cluster, writers: &Writers, count: usize) -> Result<()> {
    let (manager, mut pauses) = (&cluster.hosts[0], Times::default());
    for _ in 0..count {
        let from = database::await_standby(cluster, writers);
        let set = |to: &str| {
            manager
                .docker(&[
                    "node",
                    "update",
                    "--availability",
                    to,
                    &cluster.hosts[from].name,
                ])
                .ok()
        };
        let time = SystemTime::now();
        set("drain");
        let first = database::row_after(writers, time, Some(from));
        let rows = writers.rows();
        let last = rows
            .iter()
            .rfind(|row| row.host == from)
            .context("no row")?;
        pauses.add(
            first
                .acknowledged
                .duration_since(last.acknowledged)?
                .as_secs_f64(),
        );
        database::check_nothing_lost(&cluster.hosts[first.host], writers, &BTreeSet::new())?;
        set("active");
    }
    row(
        &format!("{count} moves, nothing lost: from the last row to the next"),
        pauses.median(),
        "s",
    );
    Ok(())
}

/// Returns the number of lost rows.
fn kills(cluster: &mut Cluster, writers: &Writers, count: usize) -> Result<usize> {
    let (mut lost, mut times, mut ages) = (BTreeSet::new(), Vec::new(), Vec::new());
    for kill in 0..u32::try_from(count)? {
        let primary = database::await_standby(cluster, writers);
        // At all times between two snapshots.
        std::thread::sleep(Duration::from_millis(1300) * (kill % 5));
        let time = SystemTime::now();
        cluster.disconnect(primary)?;
        cluster.hosts[primary].lose_power();
        let loss = database::await_failover(cluster, writers, (primary, time), &lost)?;
        let back = loss.first.acknowledged.duration_since(time)?;
        eprintln!(
            "kill {}: back after {back:.1?}, as of {:.1?} before",
            kill + 1,
            loss.age
        );
        times.push(back);
        ages.push(loss.age);
        lost.extend(loss.lost);
        cluster.reconnect(primary)?;
        cluster.hosts[primary].start()?;
    }
    for (what, all) in [("back after", &mut times), ("data older by", &mut ages)] {
        all.sort();
        row(
            &format!("{count} deaths of its node: {what}, median"),
            all[count / 2].as_secs_f64(),
            "s",
        );
        row("  at most (goal 10)", all[count - 1].as_secs_f64(), "s");
    }
    ensure!(
        ages.iter().all(|age| *age <= PROMISED),
        "a replica exceeded the maximum lag"
    );
    Ok(lost.len())
}
