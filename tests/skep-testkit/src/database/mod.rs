//! Debian's PostgreSQL as a service with a volume, and checks of its data after failures.
//!
//! The container mounts this machine's programs read-only, because building an image would take longer than a test.

mod client;
pub mod stand_ins;
mod writers;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail, ensure};
use nix::sched::{CloneFlags, setns};
use serde_json::Value;
use skep_lab::{Cluster, Host, Lab};

use self::client::Client;
pub use self::writers::{Row, Writers};
use crate::{eventually, images};

pub const SERVICE: &str = "shop_db";
pub const VOLUME: &str = "shop_pgdata";
pub const PORT: u16 = 5432;
pub const IMAGE: &str = "postgres:lab";

/// Initialises the database if the volume is empty, as the image `postgres` does. A volume at `/wal` gets the WAL. With
/// `SUBFOLDER`, the database is in that folder of the volume.
const START: &str = r#"#!/bin/sh
data=/data${SUBFOLDER:+/$SUBFOLDER}
export PATH="$BIN:/usr/bin:/bin" PGDATA=$data/pg
nobody="/usr/bin/setpriv --reuid 65534 --regid 65534 --clear-groups"
if [ ! -e $PGDATA ]; then
  rm -rf $data/new; /usr/bin/install -d -o 65534 -m 700 $data/new
  [ -d /wal ] && rm -rf /wal/log && /usr/bin/install -d -o 65534 -m 700 /wal/log && wal='-X /wal/log'
  $nobody initdb $wal -D $data/new -U postgres -A trust --locale C --data-checksums --no-sync || exit
  echo "host all all all trust" >> $data/new/pg_hba.conf
  echo "create table rows (id bigint primary key, filler text)" | $nobody postgres --single -D $data/new postgres
  /usr/bin/sync -f $data ${wal:+/wal}; mv $data/new $PGDATA; /usr/bin/sync -f $data
fi
exec $nobody postgres -h '*' -k /tmp -c dynamic_shared_memory_type=sysv
"#;

/// The folder of PostgreSQL's programs.
pub fn programs() -> Result<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    let mut folders = versions.map(|version| version.path().join("bin"));
    let found = folders.find(|folder| folder.join("postgres").exists());
    found.context("install Debian's package postgresql (cargo xtask test does)")
}

/// The container's bind mounts, as `SOURCE:TARGET:ro`.
pub fn binds() -> Vec<String> {
    let present = ["/usr", "/lib", "/lib64"].into_iter();
    let present = present.filter(|path| Path::new(path).exists());
    present.map(|path| format!("{path}:{path}:ro")).collect()
}

/// Imports the image on every host.
pub fn import(cluster: &Cluster) -> Result<()> {
    cluster.hosts.iter().try_for_each(import_on)
}

/// Imports the image on one host.
pub fn import_on(host: &Host) -> Result<()> {
    let archive = images::scripts(&[("start", START)])?;
    let folder = format!("ENV BIN={}", programs()?.display());
    let words = [
        "import",
        "-c",
        "CMD [\"/start\"]",
        "-c",
        "STOPSIGNAL SIGINT",
        "-c",
        &folder,
        "-",
        IMAGE,
    ];
    host.docker_with_input(&words, &archive).ok();
    Ok(())
}

/// Deploys the stack `shop` with Docker's command line. `volume` is the volume's definition in the stack file.
pub fn deploy(manager: &Host, volume: &str, constraint: &str) {
    deploy_with(manager, &["pgdata:/data"], volume, constraint);
}

/// Like [`deploy`], with these volume mounts, as `NAME:PATH`.
pub fn deploy_with(manager: &Host, mounts: &[&str], volume: &str, constraint: &str) {
    let names = mounts.iter().filter_map(|mount| mount.split_once(':'));
    let volumes: Vec<String> = names.map(|(name, _)| format!("{name}: {volume}")).collect();
    let (volumes, mounts, binds) = (volumes.join(", "), mounts.join(", "), binds().join(", "));
    let file = format!(
        "version: '3.8'
services:
  db:
    image: {IMAGE}
    volumes: [{mounts}, {binds}]
    ports: [{{target: 5432, published: 5432, mode: host}}]
    deploy: {{placement: {{constraints: [{constraint}]}}}}
volumes: {{{volumes}}}
"
    );
    let words = [
        "stack",
        "deploy",
        "--resolve-image",
        "never",
        "-c",
        "-",
        "shop",
    ];
    manager.docker_with_input(&words, file.as_bytes()).ok();
}

fn enter(namespace: &Path) -> Result<()> {
    Ok(setns(
        std::fs::File::open(namespace)?,
        CloneFlags::CLONE_NEWNET,
    )?)
}

/// Queries the database that a host publishes. Returns the first column of each row.
pub fn query(host: &Host, sql: &str) -> Result<Vec<String>> {
    query_at(host, PORT, sql)
}

/// The same for another published port.
pub fn query_at(host: &Host, port: u16, sql: &str) -> Result<Vec<String>> {
    let (namespace, address) = (&host.namespace, host.address);
    let run = || enter(namespace).and_then(|()| Client::connect(address, port)?.query(sql));
    let result = std::thread::scope(|scope| scope.spawn(run).join());
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The ids of all rows, after the database has checked its table and index against each other and their checksums.
pub fn checked_rows(host: &Host) -> Result<BTreeSet<u64>> {
    checked_rows_at(host, PORT)
}

fn checked_rows_at(host: &Host, port: u16) -> Result<BTreeSet<u64>> {
    query_at(
        host,
        port,
        "create extension if not exists amcheck; select bt_index_check('rows_pkey', true)",
    )?;
    let faults = query_at(host, port, "select msg from verify_heapam('rows')")?;
    ensure!(faults.is_empty(), "the table is corrupt: {faults:?}");
    let ids = query_at(
        host,
        port,
        "select id from rows where filler = repeat(md5(id::text), 30)",
    )?;
    ids.iter().map(|id| Ok(id.parse()?)).collect()
}

/// `Status` of a volume.
pub fn status(manager: &Host, volume: &str) -> Value {
    let answer = manager.api("GET", &format!("/volumes/{volume}"), None);
    answer.map_or(Value::Null, |answer| answer.json()["Status"].clone())
}

/// The host index and status of the first replica in this state.
pub fn copy_in(cluster: &Lab, status: &Value, state: &str) -> Result<(usize, Value), String> {
    let mut copies = status["Copies"].as_array().into_iter().flatten();
    let copy = copies.find(|copy| copy["State"] == state);
    let copy = copy.ok_or_else(|| format!("no replica in state {state:?}: {status}"))?;
    let index = cluster
        .hosts
        .iter()
        .position(|host| copy["Node"] == *host.name);
    Ok((index.ok_or("an unknown host")?, copy.clone()))
}

/// Waits for a row that was sent after `time`, to a host other than `except`.
pub fn row_after(writers: &Writers, time: SystemTime, except: Option<usize>) -> Row {
    eventually("the database accepts a row", || {
        let mut rows = writers.rows().into_iter();
        let row = rows.find(|row| row.sent > time && Some(row.host) != except);
        row.ok_or_else(|| "no new row".to_owned())
    })
}

/// Waits until the standby has rows of the database's current run. Returns the index of the primary's host.
pub fn await_standby(cluster: &Cluster, writers: &Writers) -> usize {
    row_after(writers, SystemTime::now(), None);
    let mut first = None;
    eventually("there is a standby", || {
        let status = status(&cluster.hosts[0], VOLUME);
        let (_, copy) = copy_in(cluster, &status, "can take over")?;
        let is_new = *first.get_or_insert_with(|| copy["Moment"].clone()) != copy["Moment"];
        let (primary, _) = copy_in(cluster, &status, "writes")?;
        is_new.then_some(primary).ok_or_else(|| status.to_string())
    })
}

/// The data loss of a failover.
#[derive(Debug)]
pub struct Loss {
    /// The first row that the next database has acknowledged.
    pub first: Row,
    /// The snapshot time of the replica, as `volume inspect` writes it.
    pub moment: String,
    /// From that snapshot time to the failure.
    pub age: Duration,
    /// Rows that were acknowledged after that snapshot time, and are gone.
    pub lost: BTreeSet<u64>,
}

/// Waits for the database after its host has failed at `time`. Fails if it is corrupt, or lacks a row that was
/// acknowledged before its replica's snapshot time and is not already in `lost`.
pub fn await_failover(
    cluster: &Cluster,
    writers: &Writers,
    (failed, time): (usize, SystemTime),
    lost: &BTreeSet<u64>,
) -> Result<Loss> {
    let first = row_after(writers, time, Some(failed));
    let host = &cluster.hosts[first.host];
    let failover = status(&cluster.hosts[0], VOLUME)["Takeover"].clone();
    let Some(moment) = failover["Moment"].as_str() else {
        bail!("the volume reports no failover");
    };
    ensure!(
        failover["From"] == *cluster.hosts[failed].name,
        "{failover}"
    );
    let seconds = query(
        host,
        &format!("select extract(epoch from '{moment}'::timestamptz)"),
    )?;
    let copied = UNIX_EPOCH + Duration::from_secs_f64(seconds.concat().parse()?);
    let acknowledged = writers.rows();
    let present = checked_rows(host)?;
    let gone = acknowledged
        .iter()
        .filter(|it| !present.contains(&it.id) && !lost.contains(&it.id));
    if let Some(row) = gone
        .clone()
        .find(|row| row.acknowledged < copied || row.host != failed)
    {
        bail!("{row:?} is lost; the replica's snapshot time is {moment}");
    }
    ensure!(
        !writers.saw_two_at_once(),
        "two databases accepted writes at once"
    );
    Ok(Loss {
        moment: moment.to_owned(),
        age: time.duration_since(copied).unwrap_or_default(),
        lost: gone.map(|row| row.id).collect(),
        first,
    })
}

/// Checks that the database on a host is intact, and has every acknowledged row except those in `lost`.
pub fn check_nothing_lost(host: &Host, writers: &Writers, lost: &BTreeSet<u64>) -> Result<()> {
    let acknowledged = writers.rows();
    let present = checked_rows_at(host, writers.port())?;
    let gone = acknowledged
        .iter()
        .find(|it| !present.contains(&it.id) && !lost.contains(&it.id));
    ensure!(gone.is_none(), "{gone:?} is gone");
    ensure!(
        !writers.saw_two_at_once(),
        "two databases accepted writes at once"
    );
    Ok(())
}
