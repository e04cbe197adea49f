//! Bytes that a host's own interfaces and disks have carried.

use std::path::Path;

/// Bytes of a sector in the kernel's statistics, whatever the disk has.
const SECTOR_BYTES: u64 = 512;

/// Bytes that came in and went out by the host's own interfaces.
pub(super) fn traffic() -> (u64, u64) {
    let table = std::fs::read_to_string("/proc/net/dev").unwrap_or_default();
    traffic_of(&table)
}

/// Bytes that were read from and written to disks.
pub(super) fn disks() -> (u64, u64) {
    let table = std::fs::read_to_string("/proc/diskstats").unwrap_or_default();
    disks_of(&table, |name| Path::new("/sys/block").join(name).exists())
}

fn traffic_of(table: &str) -> (u64, u64) {
    // Traffic between containers does not count as the host's.
    const INSIDE: [&str; 6] = ["lo", "veth", "br", "docker", "skep", "vx"];
    let mut all = (0, 0);
    for line in table.lines() {
        let Some((name, counters)) = line.trim().split_once(':') else {
            continue;
        };
        if INSIDE.iter().any(|start| name.starts_with(start)) {
            continue;
        }
        let counters: Vec<u64> = counters
            .split_whitespace()
            .map(|number| number.parse().unwrap_or(0))
            .collect();
        all.0 += counters.first().unwrap_or(&0);
        all.1 += counters.get(8).unwrap_or(&0);
    }
    all
}

/// `is_disk` tells disks from their partitions, which are counted with them.
fn disks_of(table: &str, is_disk: impl Fn(&str) -> bool) -> (u64, u64) {
    // They keep their data in memory, in files or on other disks.
    const ABOVE: [&str; 5] = ["loop", "ram", "zram", "dm-", "md"];
    let mut all = (0, 0);
    for line in table.lines() {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let &[_, _, name, _, _, read, _, _, _, written, ..] = fields.as_slice() else {
            continue;
        };
        if ABOVE.iter().any(|start| name.starts_with(start)) || !is_disk(name) {
            continue;
        }
        let bytes = |sectors: &str| sectors.parse::<u64>().unwrap_or(0) * SECTOR_BYTES;
        all.0 += bytes(read);
        all.1 += bytes(written);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_is_that_of_the_host() {
        let table = "Inter-|   Receive\n face |bytes\n    lo: 9 0 0 0 0 0 0 0 9 0\n  eth0: 100 1 0 0 0 0 0 0 50 1\n  veth1: 7 0 0 0 0 0 0 0 7 0\n";
        assert_eq!(traffic_of(table), (100, 50));
    }

    #[test]
    fn partitions_are_not_counted_twice() {
        let table = " 8 0 sda 10 0 4 0 5 0 6 0 0 0 0\n 8 1 sda1 10 0 4 0 5 0 6 0 0 0 0\n 7 0 loop0 1 0 9 0 1 0 9 0 0 0 0\n";
        assert_eq!(disks_of(table, |name| name == "sda"), (4 * 512, 6 * 512));
    }
}
