//! A synchronous volume beside PostgreSQL's own synchronous streaming replication, each between two workers.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use skep_bench::{Times, anonymous_mb, mirrors};
use skep_testkit::{database, eventually};

use crate::{PLAIN, Size, Swarm, kills, row};

const SYNCHRONOUS: &str = "{driver: skep, driver_opts: {copies: '2', sync: 'true'}}";

/// On the other worker.
fn add_standby(swarm: &Swarm) -> Result<()> {
    let (primary, other) = (
        &swarm.cluster.hosts[swarm.host],
        &swarm.cluster.hosts[3 - swarm.host],
    );
    for sql in [
        "copy (select 'host replication all all trust') to program 'cat >>pg_hba.conf'",
        "alter system set synchronous_standby_names = '*'",
        "select pg_reload_conf()",
    ] {
        database::query(primary, sql)?;
    }
    let script = format!(
        "$BIN/pg_basebackup -h {} -U postgres -c fast -R -D /data/pg && chown -R 65534 /data/pg && exec /start",
        primary.address
    );
    let run = format!(
        "run -d -v standby:/data -v {} {} sh -c",
        database::binds().join(" -v "),
        database::IMAGE
    );
    other
        .docker(&Vec::from_iter(run.split(' ').chain([&*script])))
        .ok();
    eventually("the standby is synchronous", || {
        match database::query(primary, "select sync_state from pg_stat_replication") {
            Ok(states) if states == ["sync"] => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    Ok(())
}

pub fn compare(program: &Path, size: &Size) -> Result<()> {
    let (streaming, mut volume) = (
        Swarm::start(program, PLAIN)?,
        Swarm::start(program, SYNCHRONOUS)?,
    );
    add_standby(&streaming)?;
    for swarm in [&streaming, &volume] {
        ensure!(
            swarm.pgbench(&["-i", "-s", "5"])?.status()?.success(),
            "pgbench -i"
        );
    }
    let (mut peer, mut own) = (Times::default(), Times::default());
    for _ in 0..size.pairs {
        peer.add(streaming.run(size.seconds, || {})?);
        eventually("there is a standby", || volume.copy());
        own.add(volume.run(size.seconds, || {})?);
        volume.copy().map_err(anyhow::Error::msg)?;
    }
    row(
        "transactions with synchronous streaming replication",
        peer.median(),
        "/s",
    );
    row("transactions with sync=true", own.median(), "/s");
    println!("  ratio (goal 0.8): {}", own.ratio_to(&peer));
    let memory = |swarm: &Swarm| anonymous_mb(swarm.cluster.hosts[swarm.host].pid().as_slice());
    let (mut load, mut most) = (volume.pgbench(&["-i", "-s", "20"])?.spawn()?, 0.0_f64);
    while load.try_wait()?.is_none() {
        most = most.max(anonymous_mb(&mirrors()) + memory(&volume));
        std::thread::sleep(Duration::from_millis(50));
    }
    ensure!(load.wait()?.success(), "pgbench -i");
    row(
        "  more memory at the primary during a bulk load (goal 32)",
        most - memory(&streaming),
        "MB",
    );
    drop(streaming);
    let writers = database::Writers::start(&volume.cluster.hosts);
    let lost = kills(&mut volume.cluster, &writers, size.kills.div_ceil(4))?;
    ensure!(lost == 0, "a synchronous volume has lost {lost} rows");
    Ok(())
}
