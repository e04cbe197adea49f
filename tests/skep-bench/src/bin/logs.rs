//! Kept logs: a search of 10 GB beside `zstd -dc | grep`, one hour out of 14 days, and how fast a task can write.
//!
//! `SKEP_BENCH_QUICK=1` only shows that it runs. `SKEP_OLD_PROGRAM` names a build of the previous release that the writing is compared with.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use skep_bench::{Disk, Times, anonymous_mb, await_rest};
use skep_objects::kept_logs::fixed_time;
use skep_testkit::{Cluster, Host, eventually, eventually_within, images};

const SERVICES: u32 = 10;
/// Each service has had so many tasks, one after the other.
const TASKS: u32 = 100;
/// A little under the 14 days that are kept.
const PERIOD: Duration = Duration::from_secs(335 * 3600);
const RARE_WORD: &str = "deadlock";
const ROUNDS: usize = 5;

fn main() -> Result<()> {
    let is_quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    let megabytes = if is_quick { 100 } else { 10_000 };
    let program = skep_bench::program()?;
    let _disk = Disk::mount()?;
    reading(&program, megabytes)?;
    match std::env::var_os("SKEP_OLD_PROGRAM") {
        Some(old) => writing(&program, Path::new(&old), megabytes / 10),
        None => {
            println!("writing: not measured without SKEP_OLD_PROGRAM");
            Ok(())
        }
    }
}

fn start(program: &Path) -> Result<Cluster> {
    let cluster = Cluster::managers(1).start(program)?;
    cluster.hosts[0]
        .docker_with_input(&["import", "-", "box"], &images::busybox()?)
        .ok();
    Ok(cluster)
}

/// Access log lines in Docker's JSON, evenly spread over `length`.
fn lines(random: &mut StdRng, bytes: usize, begin: SystemTime, length: Duration) -> String {
    let mut text = String::with_capacity(bytes + 1000);
    while text.len() < bytes {
        let millis = length.as_secs() * 1000 * text.len() as u64 / bytes as u64;
        let time = fixed_time(begin + Duration::from_millis(millis));
        let (client, item, trace): (u16, u16, u64) = random.random();
        let message = if random.random_ratio(1, 2_000_000) {
            RARE_WORD
        } else {
            "completed"
        };
        let _ = writeln!(
            text,
            r#"{{"log":"level=info msg=\"request {message}\" client=10.0.{}.{} method=GET path=/items/{item} status=200 ms={} trace={trace:016x}\n","stream":"stdout","time":"{time}"}}"#,
            client >> 8,
            client & 255,
            item % 300,
        );
    }
    text
}

/// The daemon collects and compresses them as it does those of removed tasks.
fn hand_over(host: &Host, megabytes: usize) -> Result<()> {
    let incoming = host.data_root().join("kept-logs/incoming");
    let begin = SystemTime::now() - PERIOD;
    let mut random = StdRng::seed_from_u64(1);
    for service in 0..SERVICES {
        let line = format!(
            "service create -d --replicas 0 --label com.docker.stack.namespace=shop --name shop_{service} box"
        );
        let id = host.skep(&Vec::from_iter(line.split(' '))).ok();
        for task in 0..TASKS {
            let bytes = megabytes * 1_000_000 / (SERVICES * TASKS) as usize;
            let file = host.data_root().join("generated");
            fs::write(
                &file,
                lines(
                    &mut random,
                    bytes,
                    begin + PERIOD / TASKS * task,
                    PERIOD / TASKS,
                ),
            )?;
            fs::rename(&file, incoming.join(format!("{id}.s{service}t{task}.1.0")))?;
        }
        eventually_within(Duration::from_secs(600), "the logs are collected", || {
            let left = fs::read_dir(&incoming).map_or(1, Iterator::count);
            (left == 0).then_some(()).ok_or(format!("{left} files"))
        });
    }
    Ok(())
}

fn reading(program: &Path, megabytes: usize) -> Result<()> {
    let cluster = start(program)?;
    let host = &cluster.hosts[0];
    // The bench's disk is small. The node has its policy long before the limit matters.
    host.skep(&["swarm", "update", "--logs-max-disk", "50%"])
        .ok();
    hand_over(host, megabytes)?;
    let daemon = [host.pid().context("the daemon has no process")?];
    let pipeline = format!(
        "zstd -dc {}/kept-logs/*/*.zst | grep {RARE_WORD}; true",
        host.data_root().display()
    );
    let [mut own, mut peer, mut hour] = <[Times; 3]>::default();
    let (mut memory, mut hour_lines) = (0_f64, 0);
    for _ in 0..ROUNDS {
        await_rest();
        let is_done = AtomicBool::new(false);
        let found = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    memory = memory.max(anonymous_mb(&daemon));
                    std::thread::sleep(Duration::from_millis(100));
                }
            });
            let found = own.time(|| Ok(host.skep(&["stack", "logs", "--grep", RARE_WORD, "shop"])));
            is_done.store(true, Ordering::Relaxed);
            found
        })?;
        let expected = peer.time(|| Ok(Command::new("sh").args(["-c", &pipeline]).output()?))?;
        let expected = String::from_utf8(expected.stdout)?.lines().count();
        ensure!(
            found.ok().lines().count() == expected,
            "the searches find different lines"
        );
        let printed = hour.time(|| {
            Ok(host.skep(&[
                "service", "logs", "--since", "169h", "--until", "168h", "shop_3",
            ]))
        })?;
        hour_lines = printed.ok().lines().count();
    }
    println!(
        "search of {megabytes} MB: skep {:.0} ms, zstd -dc | grep {:.0} ms",
        own.median(),
        peer.median()
    );
    println!("  ratio (goal 1.0 or less): {}", own.ratio_to(&peer));
    println!("  the daemon's anonymous memory (goal under 100): {memory:.0} MB");
    println!(
        "one hour of one service, {hour_lines} lines (goal under 1000): {:.0} ms",
        hour.median()
    );
    Ok(())
}

/// The time in which a task with the default log options prints so much.
fn time_to_write(host: &Host, megabytes: usize) -> f64 {
    let line = "level=info msg=completed client=10.0.3.7 method=GET path=/items/& status=200 ms=12";
    let script = format!(
        "seq 100000 999999 | sed 's|.*|{line}|' | head -c 10000000 >/lines; sleep 2; time -o /took sh -c 'for n in $(seq {}); do cat /lines; done'; exec sleep 1000",
        megabytes / 10
    );
    host.docker(&[
        "service",
        "create",
        "-q",
        "--stop-signal",
        "KILL",
        "--name",
        "writer",
        "box",
        "sh",
        "-c",
        &script,
    ])
    .ok();
    let container = host.docker(&["ps", "-q"]).ok();
    let seconds = eventually_within(Duration::from_secs(300), "the task has written", || {
        std::thread::sleep(Duration::from_secs(2));
        let took = host.docker(&["exec", &container, "cat", "/took"]).stdout;
        let (minutes, rest) = took
            .strip_prefix("real")
            .and_then(|real| real.split_once('m'))
            .ok_or(took.clone())?;
        let number = |text: &str| text.trim().parse::<f64>().map_err(|_| took.clone());
        Ok(60.0 * number(minutes)? + number(rest.split('s').next().unwrap_or_default())?)
    });
    host.docker(&["service", "rm", "writer"]).ok();
    eventually("the task is removed", || {
        let left = host.docker(&["ps", "-aq"]).ok();
        left.is_empty().then_some(()).ok_or(left)
    });
    seconds * 1000.0
}

fn writing(program: &Path, old: &Path, megabytes: usize) -> Result<()> {
    let clusters = [start(program)?, start(old)?];
    let mut times = <[Times; 2]>::default();
    for _ in 0..ROUNDS {
        for (cluster, times) in clusters.iter().zip(&mut times) {
            await_rest();
            times.add(time_to_write(&cluster.hosts[0], megabytes));
        }
    }
    let [mut own, mut old] = times;
    println!(
        "a task prints {megabytes} MB: {:.0} ms, with the old release {:.0} ms",
        own.median(),
        old.median()
    );
    println!(
        "  throughput, as a ratio (goal 0.95 or more): {}",
        old.ratio_to(&own)
    );
    Ok(())
}
