//! Moves a volume of 5 GB in 100,000 files while PostgreSQL writes to it, and copies the same files with rsync over SSH.
//! It fails if a row is lost or the two copies differ. It needs three times the volume's size on disk.
//!
//! `SKEP_BENCH_FILES` sets the number of files, which average 50 kB. `SKEP_PROGRAM` names another program than that of
//! the packages, and `SKEP_RSYNC` another folder with the unpacked packages of rsync and sshd.

mod rsync;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use skep_bench::{anonymous_mb, ask, await_rest};
use skep_testkit::database::{self, SERVICE, VOLUME, Writers};
use skep_testkit::{Cluster, Host, within};

use crate::rsync::Rsync;

const MEAN_FILE_BYTES: u64 = 50_000;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const MOVE_DEADLINE: Duration = Duration::from_secs(1800);

fn main() -> Result<()> {
    let count = std::env::var("SKEP_BENCH_FILES").map_or(Ok(100_000), |it| it.parse())?;
    let program = std::env::var_os("SKEP_PROGRAM").map(Into::into);
    let program = program.map_or_else(skep_bench::program, Ok)?;
    let cluster = Cluster::managers(1).workers(2).start(program)?;
    database::import(&cluster)?;
    database::deploy(&cluster.hosts[0], "{}", "node.role == worker");
    let writers = Writers::start(&cluster.hosts);
    let from = writers.await_host();
    let to = if from == 1 { 2 } else { 1 };
    let (source, target) = (&cluster.hosts[from], &cluster.hosts[to]);
    let rsync = Rsync::start(source, target)?;
    let files = create_files(&folder(source), count)?;

    prepare(&files)?;
    let (copy, begun) = (target.dir.join("copy"), Instant::now());
    rsync.copy(&folder(source), &copy)?;
    let theirs = begun.elapsed().as_secs_f64();
    row("rsync -aHAXS over SSH, and sync", theirs, "s");

    let bytes = prepare(&files)?;
    let ours = move_volume(&cluster, &writers, from, to)?.as_secs_f64();
    row("service move, until the first row on the target", ours, "s");
    row(
        "rsync's time divided by skep's (goal: at least 1)",
        theirs / ours,
        "",
    );

    database::check_nothing_lost(target, &writers, &BTreeSet::new())?;
    let differences = rsync.differences(&folder(target), &copy)?;
    ensure!(differences.is_empty(), "the copies differ:\n{differences}");
    println!(
        "Both copies have the same {count} files, {} MB",
        bytes / 1_000_000
    );
    Ok(())
}

fn row(what: &str, value: f64, unit: &str) {
    println!("{what:<64} {value:>9.2} {unit}");
}

/// The files, beside the database in its volume. Only skep also has to copy the database.
fn folder(host: &Host) -> PathBuf {
    host.data_root()
        .join(format!("volumes/{VOLUME}/_data/files"))
}

/// Incompressible files. One in a thousand is large, and those have half of the bytes.
fn create_files(root: &Path, count: u64) -> Result<Vec<PathBuf>> {
    let random = File::open("/dev/urandom")?;
    let create = |number: u64| {
        let bytes = match number % 1000 {
            0 => MEAN_FILE_BYTES * 500,
            rank => MEAN_FILE_BYTES * rank / 999,
        };
        let parent = root.join(format!("{}/{}", number / 10_000, number / 100));
        fs::create_dir_all(&parent)?;
        let path = parent.join(number.to_string());
        io::copy(&mut (&random).take(bytes), &mut File::create(&path)?)?;
        Ok(path)
    };
    (0..count).map(create).collect()
}

/// Gives both sides the same page cache: nothing is dirty, and the files were just read. Returns their size.
fn prepare(files: &[PathBuf]) -> Result<u64> {
    rustix::fs::syncfs(File::open(files.first().context("there are no files")?)?)?;
    let mut bytes = 0;
    for path in files {
        bytes += io::copy(&mut File::open(path)?, &mut io::sink())?;
    }
    await_rest();
    Ok(bytes)
}

/// Prints the pause and the daemons' memory. Returns the time from the request to the first row on the target.
fn move_volume(cluster: &Cluster, writers: &Writers, from: usize, to: usize) -> Result<Duration> {
    let memory = |index: usize| anonymous_mb(cluster.hosts[index].pid().as_slice());
    let mut daemons = [("source", from), ("target", to), ("manager", 0)]
        .map(|(role, index)| (role, index, memory(index), 0.0_f64));
    let (manager, begun) = (&cluster.hosts[0], SystemTime::now());
    let body = json!({"Node": cluster.hosts[to].name});
    ask(
        manager,
        "POST",
        &format!("/services/{SERVICE}/move"),
        Some(&body),
    )?;
    let first = within(MOVE_DEADLINE, "the database runs on the target", || {
        std::thread::sleep(SAMPLE_INTERVAL);
        for (_, index, _, peak) in &mut daemons {
            *peak = peak.max(memory(*index));
        }
        if let Some(first) = writers.rows().into_iter().find(|it| it.host == to) {
            return Ok(Ok(first));
        }
        match ask(manager, "GET", &format!("/services/{SERVICE}/data"), None) {
            Ok(data) if data[0]["MoveFailed"] == true => Ok(Err(anyhow::anyhow!("{data}"))),
            answer => Err(format!("{answer:?}")),
        }
    })??;
    for (role, _, before, peak) in daemons {
        row(
            &format!("peak anonymous memory of the {role} ({before:.0} MB before)"),
            peak,
            "MB",
        );
    }
    let rows = writers.rows();
    let pairs = rows.windows(2).filter(|it| it[1].acknowledged > begun);
    let gaps = pairs.filter_map(|it| it[1].acknowledged.duration_since(it[0].acknowledged).ok());
    let pause = gaps.max().context("no row was written")?;
    row(
        "longest pause between rows (goal: at most 5)",
        pause.as_secs_f64(),
        "s",
    );
    Ok(first.acknowledged.duration_since(begun)?)
}
