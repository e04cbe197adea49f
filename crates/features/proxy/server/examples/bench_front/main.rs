//! Benchmarks the reverse proxy against nginx, haproxy and, if installed, Traefik in the same run: small responses over
//! TLS, new connections, added latency, and memory. All use the same backend.
//!
//! The proxy is the one in the packaged binary, or the one in this program if that is not built. A swarm of the
//! packaged binary, or of `SKEP_PROGRAM`, measures how soon a new domain is served. `SKEP_BENCH_QUICK=1` only checks
//! that it runs.

#![allow(clippy::print_stdout, clippy::print_stderr)] // results are for a terminal

mod load;
mod names;
mod proxies;
mod tls;

use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;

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

/// Of one measurement of a rate.
const DURATION: Duration = Duration::from_millis(100);

struct Size {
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
    let (rounds, connections) = match std::env::var_os("SKEP_BENCH_QUICK") {
        Some(_) => (1, 100),
        None => (201, 10_000),
    };
    let size = Size {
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
        let (first, later) = names::until_served(&program, rounds.min(9))?;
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
    for round in 0..size.rounds {
        let direct = load::direct_latency(fixture.server)?;
        for turn in 0..proxies.len() {
            let index = (round + turn) % proxies.len();
            let proxy = &proxies[index];
            let alone = load::latency(proxy.address)?;
            let (mut open, processes) = (tls::open(proxy.address, 64)?, proxy.processes());
            let before = processor_us(&processes);
            let (count, rate) = load::saturate(&mut open, DURATION)?;
            let used = processor_us(&processes) - before;
            drop(open);
            let new = tls::handshakes(proxy.address, DURATION)?;
            rounds[index].push([
                rate,
                used / count,
                new,
                alone[0] - direct[0],
                alone[1] - direct[1],
            ]);
        }
    }
    println!("skep as a multiple of nginx in the same round: median (95 % confidence interval)");
    for (row, what) in ROWS.iter().enumerate().take(5) {
        let mut ratios: Vec<f64> = rounds[0]
            .iter()
            .zip(&rounds[1])
            .map(|(skep, nginx)| skep[row] / nginx[row])
            .collect();
        ratios.sort_by(f64::total_cmp);
        // The rank of the true median has a standard deviation of half the square root.
        let half = ratios.len() / 2;
        let margin = ratios.len().isqrt().min(half);
        let [low, middle, high] = [half - margin, half, half + margin].map(|it| ratios[it]);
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
