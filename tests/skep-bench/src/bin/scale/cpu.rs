//! The CPU time that an operation costs the whole machine, without unrelated processes.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::Result;

const SAMPLE: Duration = Duration::from_millis(500);
/// The work that follows an operation counts as done within this share of a core of the load before it.
const SETTLED: f64 = 0.2;
const MAX_SAMPLES: usize = 60;

/// Programs that ran before the benchmark, and the kernel's memory monitor. Monitoring costs more with every container.
pub static UNRELATED: LazyLock<Vec<u32>> = LazyLock::new(|| {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let is_unrelated = |pid: &u32| {
        let read = |name| std::fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default();
        *pid != std::process::id()
            && (!read("cmdline").is_empty() || read("comm").starts_with(b"kdamond"))
    };
    pids.filter(is_unrelated).collect()
});

fn process_ms(pids: &[u32]) -> f64 {
    let ticks_of = |pid: &u32| -> Option<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let user_and_system = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
        user_and_system.map(|it| it.parse::<f64>().ok()).sum()
    };
    pids.iter().filter_map(ticks_of).sum::<f64>() * 10.0
}

fn cpu_ms() -> f64 {
    skep_bench::cpu_ms() - process_ms(&UNRELATED)
}

/// How many cores are busy, on average over this time.
pub fn load(period: Duration) -> f64 {
    let (before, begin) = (cpu_ms(), Instant::now());
    std::thread::sleep(period);
    (cpu_ms() - before) / 1000.0 / begin.elapsed().as_secs_f64()
}

/// How many cores these processes keep busy, and how many the whole machine meanwhile.
pub fn load_of(pids: &[u32], period: Duration) -> (f64, f64) {
    let seconds = || process_ms(pids) / 1000.0;
    let before = seconds();
    let machine = load(period);
    ((seconds() - before) / period.as_secs_f64(), machine)
}

/// Milliseconds of CPU time until the machine has settled again, less what it would have used idle.
pub fn cost(operation: impl FnOnce() -> Result<()>) -> Result<f64> {
    let idle_before = load(4 * SAMPLE);
    let (before, begin) = (cpu_ms(), Instant::now());
    operation()?;
    let _ = (0..MAX_SAMPLES).find(|_| load(SAMPLE) < idle_before + SETTLED);
    // The kernel frees namespaces some time after their last use.
    std::thread::sleep(SAMPLE);
    let (used, seconds) = (cpu_ms() - before, begin.elapsed().as_secs_f64());
    Ok(used - f64::midpoint(idle_before, load(4 * SAMPLE)) * seconds * 1000.0)
}
