//! An encrypted swarm: TCP throughput beside wireguard-go, and the reverse proxy and idle CPU beside the same swarm
//! without encryption. `SKEP_BENCH_QUICK=1` only shows that it runs.

mod traffic;

use std::time::{Duration, Instant};

use anyhow::Result;
use skep_bench::cpu_ms;
use skep_testkit::{Cluster, Host};

const MANAGERS: usize = 3;

fn main() -> Result<()> {
    let is_quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    traffic::measure(if is_quick { 1 } else { 5 })?;
    if is_quick {
        measure_idle(5, Duration::from_secs(1))
    } else {
        // WireGuard renews its sessions every two minutes.
        measure_idle(150, Duration::from_secs(120))
    }
}

fn set_encryption(manager: &Host, is_on: bool) {
    manager
        .skep(&["swarm", "update", &format!("--encrypt={is_on}")])
        .ok();
}

/// The share of one core that the whole machine uses during this time, in per cent.
fn cpu_percent(period: Duration) -> f64 {
    let before = cpu_ms();
    std::thread::sleep(period);
    (cpu_ms() - before) / period.as_secs_f64() / 10.0
}

fn measure_idle(nodes: usize, period: Duration) -> Result<()> {
    let settle = || std::thread::sleep(period / 4);
    // The kernel is still removing the hosts of the measurement before.
    settle();
    let empty = cpu_percent(period / 8);
    let cluster = Cluster::managers(MANAGERS)
        .workers(nodes - MANAGERS)
        .in_plain_text()
        .start(skep_bench::program()?)?;
    settle();
    let plain = cpu_percent(period) - empty;
    let begun = Instant::now();
    set_encryption(&cluster.hosts[1], true);
    println!("{nodes} nodes, the switch: {:.1?}", begun.elapsed());
    settle();
    let encrypted = cpu_percent(period) - empty;
    println!(
        "{nodes} idle nodes, share of one core: {encrypted:.1} % encrypted, {plain:.1} % plain, {:.2} times",
        encrypted / plain
    );
    Ok(())
}
