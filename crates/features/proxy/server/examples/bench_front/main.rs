//! Benchmarks the reverse proxy against nginx, haproxy and, if installed, Traefik in the same run: small responses over
//! TLS, new connections, added latency, and memory. All use the same backend.
//!
//! The proxy is the one in the packaged binary, or the one in this program if that is not built. A swarm of the
//! packaged binary, or of `SKEP_PROGRAM`, measures how soon a new domain is served. `SKEP_BENCH_QUICK=1` only checks
//! that it runs.

#![allow(clippy::print_stdout, clippy::print_stderr)] // results are for a terminal

mod names;
mod proxies;
mod tls;

use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use proxies::{Fixture, Proxy};

const ROWS: [&str; 7] = [
    "answers a second, 64 kept connections",
    "processor time for one of them, us",
    "new connections a second, full handshake",
    "added to a request, median, us",
    "added to a request, 99 %, us",
    "memory, idle, MB",
    "memory, 10,000 open connections, MB",
];

struct Size {
    /// Of one measurement.
    seconds: u64,
    /// Rates and times are the medians of that many, for which the proxies take turns.
    rounds: usize,
    connections: usize,
}

fn main() -> Result<()> {
    if std::env::args()
        .nth(1)
        .is_some_and(|first| first == proxies::PROXY_ARGUMENT)
    {
        return Ok(skep_proxy::run("bench")?);
    }
    let (seconds, rounds, connections) = match std::env::var_os("SKEP_BENCH_QUICK") {
        Some(_) => (1, 1, 100),
        None => (1, 31, 10_000),
    };
    let size = Size {
        seconds,
        rounds,
        connections,
    };
    tls::allow_many_files();
    let shipped = std::env::current_exe()?.with_file_name("../../dist/skep");
    let shipped = shipped.canonicalize().ok();
    if shipped.is_none() {
        eprintln!("the profile dist is not built: using the proxy in this program");
    }
    let fixture = Fixture::new()?;
    let mut proxies = vec![
        Proxy::skep(&fixture, shipped.as_deref())?,
        Proxy::nginx(&fixture)?,
        Proxy::haproxy(&fixture)?,
    ];
    proxies.extend(Proxy::traefik(&fixture)?);
    let columns = measure(&fixture, &proxies, &size)?;
    let names = proxies.iter().map(|proxy| format!("{:>10}", proxy.name));
    println!("{:<42}{}", "what", names.collect::<String>());
    for (row, what) in ROWS.iter().enumerate() {
        let values = columns.iter().map(|it| format!("{:>10.1}", it[row]));
        println!("{what:<42}{}", values.collect::<String>());
    }
    drop(proxies);
    let program = std::env::var_os("SKEP_PROGRAM").map(PathBuf::from);
    if let Some(program) = program.or(shipped) {
        let (first, later) = names::until_served(&program, rounds)?;
        for (what, seconds) in [
            ("a new service until its name answers, s", median(later)),
            ("the same for the swarm's first name, s", first),
        ] {
            println!("{what:<42}{seconds:>10.2}");
        }
    }
    Ok(())
}

/// For each proxy its values, in the order of [`ROWS`].
fn measure(fixture: &Fixture, proxies: &[Proxy], size: &Size) -> Result<Vec<Vec<f64>>> {
    let idle: Vec<f64> = proxies.iter().map(|it| pss_mb(&it.processes())).collect();
    let mut rounds = vec![Vec::new(); proxies.len()];
    for _ in 0..size.rounds {
        let direct = wrk(&format!("http://{}/", fixture.server), 1, size.seconds)?;
        for (proxy, rounds) in proxies.iter().zip(&mut rounds) {
            let url = format!("https://{}/", proxy.address);
            let before = processor_us(&proxy.processes());
            let kept = wrk(&url, 64, size.seconds)?;
            let used = processor_us(&proxy.processes()) - before;
            let new = tls::handshakes(proxy.address, Duration::from_secs(size.seconds))?;
            let alone = wrk(&url, 1, size.seconds)?;
            rounds.push([
                kept.rate,
                used / kept.count,
                new,
                alone.median_us - direct.median_us,
                alone.high_us - direct.high_us,
            ]);
        }
    }
    println!("skep as a multiple of nginx in the same round: median (quartiles)");
    for (row, what) in ROWS.iter().enumerate().take(5) {
        let mut ratios: Vec<f64> = rounds[0]
            .iter()
            .zip(&rounds[1])
            .map(|(skep, nginx)| skep[row] / nginx[row])
            .collect();
        ratios.sort_by(f64::total_cmp);
        let [low, middle, high] = [1, 2, 3].map(|quarter| ratios[ratios.len() * quarter / 4]);
        println!("{what:<42}{middle:>10.2} ({low:.2} to {high:.2})");
    }
    let mut columns = Vec::new();
    for ((proxy, rounds), idle) in proxies.iter().zip(rounds).zip(idle) {
        let open = tls::open(proxy.address, size.connections)?;
        let full = pss_mb(&proxy.processes());
        drop(open);
        let medians = (0..5).map(|row| median(rounds.iter().map(|it| it[row]).collect()));
        columns.push(medians.chain([idle, full]).collect());
    }
    Ok(columns)
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// What `wrk` has measured.
struct Load {
    count: f64,
    rate: f64,
    median_us: f64,
    high_us: f64,
}

fn wrk(url: &str, connections: usize, seconds: u64) -> Result<Load> {
    let mut command = Command::new("wrk");
    command.args(["--latency", "-H", &format!("Host: {}", proxies::NAME)]);
    command.args([
        "-t1".to_owned(),
        format!("-c{connections}"),
        format!("-d{seconds}s"),
    ]);
    let output = command.arg(url).output();
    let output = output.context("start wrk (Debian: wrk)")?;
    let text = String::from_utf8(output.stdout)?;
    let value = |name: &str| {
        let line = text.lines().find_map(|line| line.trim().strip_prefix(name));
        line.map(|line| line.trim().to_owned())
            .with_context(|| format!("no {name} in {text}"))
    };
    if text.contains("Non-2xx") || text.contains("Socket errors") {
        anyhow::bail!("{url} refuses:\n{text}");
    }
    let count = text
        .lines()
        .find_map(|line| line.split_once(" requests in "));
    Ok(Load {
        count: count.context("no count of requests")?.0.trim().parse()?,
        rate: value("Requests/sec:")?.parse()?,
        median_us: micros(&value("50%")?)?,
        high_us: micros(&value("99%")?)?,
    })
}

/// `123.00us`, `1.20ms`
fn micros(text: &str) -> Result<f64> {
    let end = text
        .find(|char: char| char.is_ascii_alphabetic())
        .unwrap_or(text.len());
    let factor = match &text[end..] {
        "us" => 1.0,
        "ms" => 1e3,
        _ => 1e6,
    };
    Ok(text[..end].parse::<f64>()? * factor)
}

/// Waits until the address accepts connections.
fn await_listener(address: SocketAddr) -> Result<()> {
    let late = Instant::now() + Duration::from_secs(10);
    while let Err(error) = TcpStream::connect(address) {
        if Instant::now() > late {
            return Err(error).with_context(|| format!("connect to {address}"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Proportional set size of processes.
fn pss_mb(pids: &[u32]) -> f64 {
    let kilobytes = pids.iter().filter_map(|pid| {
        let text = std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).ok()?;
        let line = text.lines().find_map(|line| line.strip_prefix("Pss:"))?;
        line.split_whitespace().next()?.parse::<f64>().ok()
    });
    kilobytes.sum::<f64>() / 1024.0
}

/// How long all threads of these processes have run.
fn processor_us(pids: &[u32]) -> f64 {
    let threads = pids.iter().flat_map(|pid| {
        let threads = std::fs::read_dir(format!("/proc/{pid}/task"));
        threads.into_iter().flatten().flatten()
    });
    let nanos = threads.filter_map(|thread| {
        let text = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        text.split_whitespace().next()?.parse::<f64>().ok()
    });
    nanos.sum::<f64>() / 1e3
}
