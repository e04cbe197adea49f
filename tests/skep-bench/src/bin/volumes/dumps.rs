//! The dump of a PostgreSQL database, beside `pg_dumpall | restic backup --stdin`. Both use a directory on the same disk.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use skep_testkit::{Host, Lab, LabSpec, database, eventually};

use crate::backups::time;
use crate::row;

/// A row has this many bytes in the dump. Its text compresses to about half.
const ROW_BYTES: usize = 270;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the process id of the database's container.
fn start_database(host: &Host, megabytes: usize) -> Result<String> {
    database::stand_ins::import(host, "postgres:17")?;
    let binds = database::binds().join(" -v ");
    let line = format!(
        "run -d --name db -e POSTGRES_PASSWORD=bench -v {binds} -v data:/var/lib/postgresql/data postgres:17"
    );
    host.skep(&[
        "volume",
        "create",
        "--label=skep.backup.dump=postgres",
        "data",
    ])
    .ok();
    host.skep(&Vec::from_iter(line.split(' '))).ok();
    let psql = |sql: &str| {
        host.skep(&[
            "exec",
            "db",
            "psql",
            "-h",
            "127.0.0.1",
            "-U",
            "postgres",
            "-c",
            sql,
        ])
    };
    eventually("the database is ready", || {
        let created = psql("create unlogged table rows (id bigint, filler text)");
        (created.code == 0).then_some(()).ok_or(created.stderr)
    });
    let filler = "encode(sha512(int8send(n)) || sha512(int8send(-n)), 'hex')";
    let count = megabytes * 1_000_000 / ROW_BYTES;
    // In parts, because each command has a deadline.
    for first in (0..count).step_by(500_000) {
        let last = count.min(first + 500_000) - 1;
        psql(&format!(
            "insert into rows select n, {filler} from generate_series({first}::bigint, {last}) n"
        ))
        .ok();
    }
    Ok(host.skep(&["inspect", "-f", "{{.State.Pid}}", "db"]).ok())
}

/// The resident memory of a process in kB, or its peak.
fn memory_kb(pid: &str, field: &str) -> Option<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(field))?;
    value.trim().trim_end_matches(" kB").parse().ok()
}

/// The peak of the daemon's backup worker, and the most that the daemon itself has grown, in MB together.
fn watch_memory(daemon: &str, is_done: &AtomicBool) -> f64 {
    let own = || memory_kb(daemon, "RssAnon:").unwrap_or_default();
    let (before, mut growth, mut worker) = (own(), 0_f64, 0_f64);
    while !is_done.load(Ordering::Relaxed) {
        let found = Command::new("pgrep")
            .args(["-P", daemon, "-f", "backup-worker"])
            .output();
        let pid = found.map(|it| String::from_utf8_lossy(&it.stdout).trim().to_owned());
        worker = worker.max(
            pid.ok()
                .and_then(|pid| memory_kb(&pid, "VmHWM:"))
                .unwrap_or_default(),
        );
        growth = growth.max(own() - before);
        std::thread::sleep(SAMPLE_INTERVAL);
    }
    (worker + growth) * 1.024 / 1000.0
}

pub fn compare(program: &Path, megabytes: usize) -> Result<()> {
    let mut lab = Lab::new(&LabSpec::new(program, 1))?;
    lab.hosts[0].start()?;
    let (host, repository) = (&lab.hosts[0], lab.dir().join("repository"));
    let container = start_database(host, megabytes)?;
    let daemon = host.pid().context("the daemon has no process")?.to_string();

    // The peer reads from the server directly, without the cost of an exec's stream.
    let dump = database::programs()?.join("pg_dumpall");
    let pipeline = format!(
        "set -o pipefail; restic -q init; nsenter --net --target {container} {} -h 127.0.0.1 -U postgres | restic -q --no-cache backup --stdin",
        dump.display()
    );
    let mut restic = Command::new("bash");
    restic
        .args(["-c", &pipeline])
        .env("RESTIC_REPOSITORY", &repository);
    // The first read of new rows also writes them, so it is not measured.
    time(
        Command::new("nsenter")
            .args(["--net", "--target", &container])
            .arg(&dump)
            .args(["-h", "127.0.0.1", "-U", "postgres"]),
    )?;
    let peer = time(&mut restic)?;
    fs::remove_dir_all(&repository)?;

    let mut skep = Command::new(program);
    skep.env("DOCKER_HOST", host.docker_host());
    skep.args(["volume", "backup", "-q", "data"])
        .arg(&repository);
    let is_done = AtomicBool::new(false);
    let (own, memory) = std::thread::scope(|scope| {
        let watcher = scope.spawn(|| watch_memory(&daemon, &is_done));
        let own = time(&mut skep);
        is_done.store(true, Ordering::Relaxed);
        (own, watcher.join())
    });
    let own = own?;
    row(&format!("dump of {megabytes} MB: skep"), own, "s");
    row("  pg_dumpall | restic", peer, "s");
    row("  ratio (goal 1.1 or less)", own / peer, "");
    row(
        "  memory (goal under 200)",
        memory.ok().context("watch the memory")?,
        "MB",
    );
    Ok(())
}
