//! Measures the load of this host: CPU, memory, and the disk with the engine's data.

use std::path::{Path, PathBuf};
use std::time::Instant;

use parking_lot::Mutex;
use skep_objects::skep_v1::HostLoad;

/// Reads the host's load. CPU usage is measured since the previous reading.
#[derive(Debug, Default)]
pub struct HostMeter {
    data_root: PathBuf,
    last: Mutex<Option<(Instant, u64)>>,
}

impl HostMeter {
    /// Creates a meter for the disk that contains `data_root`.
    pub fn new(data_root: &Path) -> Self {
        Self {
            data_root: data_root.to_owned(),
            last: Mutex::default(),
        }
    }

    pub fn read(&self) -> HostLoad {
        let worked = std::fs::read_to_string("/proc/stat").map_or(0, |text| worked(&text));
        let now = Instant::now();
        let before = self.last.lock().replace((now, worked));
        let nano_cpus = before.and_then(|(then, before)| {
            let elapsed = u64::try_from(now.duration_since(then).as_millis()).ok()?;
            // Ticks are hundredths of a second.
            let used = worked.checked_sub(before)?.saturating_mul(10_000_000);
            used.saturating_mul(1000).checked_div(elapsed)
        });
        let memory = std::fs::read_to_string("/proc/meminfo").map_or(0, |text| in_use(&text));
        let disk = rustix::fs::statvfs(&self.data_root).ok();
        let disk = disk.map_or((0, 0), |disk| {
            let used = disk.f_blocks.saturating_sub(disk.f_bfree);
            // Space reserved for root counts as used, as in `df`.
            (used * disk.f_frsize, (used + disk.f_bavail) * disk.f_frsize)
        });
        HostLoad {
            nano_cpus: nano_cpus.unwrap_or_default(),
            memory_bytes: memory,
            disk_used_bytes: disk.0,
            disk_bytes: disk.1,
            largest_disk_user: String::new(),
        }
    }
}

/// The busy ticks of all processors, from `/proc/stat`.
fn worked(stat: &str) -> u64 {
    let line = stat.lines().next().unwrap_or_default();
    let ticks = line.split_whitespace().skip(1).take(8);
    let ticks = ticks.map(|ticks| ticks.parse::<u64>().unwrap_or(0));
    // The fourth and fifth fields are idle and iowait.
    let busy = ticks.enumerate().filter(|(at, _)| !matches!(at, 3 | 4));
    busy.map(|(_, ticks)| ticks).sum()
}

/// Bytes of memory that are in use, out of `/proc/meminfo`.
fn in_use(info: &str) -> u64 {
    let value = |name: &str| {
        let line = info.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    let (total, free) = (value("MemTotal:"), value("MemAvailable:"));
    let used = total.unwrap_or(0).saturating_sub(free.unwrap_or(0));
    used * 1024
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_is_what_the_kernel_counts() {
        let stat = "cpu  10 1 20 500 7 2 3 4 0 0\ncpu0 10 1 20 500 7 2 3 4 0 0\n";
        assert_eq!(worked(stat), 40);
        let info = "MemTotal:  1000 kB\nMemFree: 5 kB\nMemAvailable:   600 kB\n";
        assert_eq!(in_use(info), 400 * 1024);
        let load = HostMeter::new(Path::new("/")).read();
        assert!(load.memory_bytes > 0 && load.disk_bytes > load.disk_used_bytes);
    }
}
