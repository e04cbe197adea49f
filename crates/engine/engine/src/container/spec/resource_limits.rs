//! Validates limits of memory, processors, devices and processes, with Docker's texts.

use skep_objects::api::container::HostConfig;

use skep_runtime::cgroup::Controllers;

use super::missing_controllers;
use crate::error::{EngineError, Result};

const MINIMUM_MEMORY: i64 = 6 << 20;

pub(crate) fn resources(host: &mut HostConfig) -> Result<Vec<String>> {
    let refuse = |text: &str| Err(EngineError::invalid(text));
    if host.memory != 0 && host.memory < MINIMUM_MEMORY {
        return refuse("Minimum memory limit allowed is 6MB");
    }
    let mut warnings = missing_controllers::discard(host, Controllers::of_host())?;
    if host.memory > 0 && host.memory_swap > 0 && host.memory_swap < host.memory {
        return refuse("Minimum memoryswap limit should be larger than memory limit, see usage");
    }
    if host.memory == 0 && host.memory_swap > 0 {
        return refuse("--memory-swap needs --memory");
    }
    if host.memory_reservation != 0 && host.memory_reservation < MINIMUM_MEMORY {
        return refuse("Minimum memory reservation allowed is 6MB");
    }
    if host.memory > 0 && host.memory_reservation > host.memory {
        return refuse(
            "Minimum memory limit can not be less than memory reservation limit, see usage",
        );
    }
    if let Some(swappiness) = host.memory_swappiness.filter(|s| !(-1..=100).contains(s)) {
        return Err(EngineError::invalid(format!(
            "Invalid value: {swappiness}, valid memory swappiness range is 0-100"
        )));
    }
    if host.kernel_memory != 0 {
        warnings.push("The kernel memory limit has no effect, and is discarded.".to_owned());
        host.kernel_memory = 0;
    }
    if host.kernel_memory_tcp != 0 {
        warnings.push("Specifying a kernel TCP memory limit is deprecated and has no effect; it is discarded.".to_owned());
        host.kernel_memory_tcp = 0;
    }
    if host.oom_kill_disable == Some(true) && host.memory == 0 {
        warnings.push("Without the OOM killer and without a memory limit, this container can use up the host's memory.".to_owned());
    }
    cpu(host)?;
    elsewhere(host)?;
    if host.blkio_weight != 0 && !(10..=1000).contains(&host.blkio_weight) {
        return refuse("Range of blkio weight is from 10 to 1000");
    }
    warnings.extend(discard_io_weights(host));
    if !(-1000..=1000).contains(&host.oom_score_adj) {
        return Err(EngineError::invalid(format!(
            "Invalid value {}, range for oom score adj is [-1000, 1000]",
            host.oom_score_adj
        )));
    }
    if let Some(own) = crate::container::spec::oci::lowest_oom_score()
        .filter(|own| host.oom_score_adj < *own && host.oom_score_adj < 0)
    {
        return Err(EngineError::invalid(format!(
            "oom score adj {} cannot be set: the daemon's own is {own}, and a lower value requires CAP_SYS_RESOURCE",
            host.oom_score_adj
        )));
    }
    if host.shm_size < 0 {
        return refuse("SHM size can not be less than 0");
    }
    Ok(warnings)
}

/// Takes weights for block I/O out where the kernel has none. Returns warnings.
fn discard_io_weights(host: &mut HostConfig) -> Vec<String> {
    let devices = host.blkio_weight_device.as_ref();
    let given = [
        (host.blkio_weight != 0, "weight", "Weight"),
        (
            devices.is_some_and(|devices| !devices.is_empty()),
            "weight_device",
            "Weight-device",
        ),
    ];
    let given: Vec<_> = given.iter().filter(|(given, ..)| *given).collect();
    if given.is_empty() || skep_runtime::cgroup::weighs_block_io() {
        return Vec::new();
    }
    host.blkio_weight = 0;
    host.blkio_weight_device.iter_mut().for_each(Vec::clear);
    let warning = |(_, what, name): &(bool, &str, &str)| {
        format!(
            "Your kernel does not support Block I/O {what} or the cgroup is not mounted. {name} discarded."
        )
    };
    given.into_iter().map(warning).collect()
}

/// Limits that only Windows has.
fn elsewhere(host: &HostConfig) -> Result<()> {
    let given = [
        (
            host.io_maximum_bandwidth != 0,
            "invalid QoS settings: Linux does not support configuration of maximum bandwidth",
        ),
        (
            host.io_maximum_iops != 0,
            "invalid QoS settings: Linux does not support configuration of maximum IOPs",
        ),
        (
            host.cpu_count != 0,
            "invalid option: Linux does not support configuration of the CPU count: use NanoCPUs",
        ),
        (
            host.cpu_percent != 0,
            "invalid option: Linux does not support configuration of the CPU percentage: use NanoCPUs",
        ),
        (
            !host.cgroup.is_empty(),
            "invalid option: the field Cgroup is not supported: use CgroupnsMode or CgroupParent",
        ),
    ];
    match given.iter().find(|(given, _)| *given) {
        Some((_, text)) => Err(EngineError::invalid(*text)),
        None => Ok(()),
    }
}

fn cpu(host: &HostConfig) -> Result<()> {
    let refuse = |text: String| Err(EngineError::invalid(text));
    shares(host.cpu_shares)?;
    let cpus = i64::from(crate::node::processors());
    if host.nano_cpus > 0 && host.cpu_period > 0 {
        return refuse(
            "Conflicting options: Nano CPUs and CPU Period cannot both be set".to_owned(),
        );
    }
    if host.nano_cpus > 0 && host.cpu_quota > 0 {
        return refuse(
            "Conflicting options: Nano CPUs and CPU Quota cannot both be set".to_owned(),
        );
    }
    if host.nano_cpus < 0 || host.nano_cpus > cpus.saturating_mul(1_000_000_000) {
        #[allow(clippy::cast_precision_loss)] // a handful of CPUs
        let most = cpus as f64;
        return refuse(format!(
            "range of CPUs is from 0.01 to {most:.2}, as there are only {cpus} CPUs available"
        ));
    }
    if host.cpu_period != 0 && !(1_000..=1_000_000).contains(&host.cpu_period) {
        return refuse(
            "CPU cfs period can not be less than 1ms (i.e. 1000) or larger than 1s (i.e. 1000000)"
                .to_owned(),
        );
    }
    if host.cpu_quota != 0 && host.cpu_quota != -1 && host.cpu_quota < 1_000 {
        return refuse("CPU cfs quota can not be less than 1ms (i.e. 1000)".to_owned());
    }
    for (what, set) in [
        ("cpuset.cpus", &host.cpuset_cpus),
        ("cpuset.mems", &host.cpuset_mems),
    ] {
        let bad = !set.is_empty()
            && !set
                .chars()
                .all(|c| c.is_ascii_digit() || matches!(c, ',' | '-'));
        if bad {
            let name = if what.ends_with("cpus") {
                "cpuset cpus"
            } else {
                "cpuset mems"
            };
            return refuse(format!(
                "Invalid value {set} for {name}: invalid format: {set}"
            ));
        }
        let (path, words) = if what.ends_with("cpus") {
            ("/sys/devices/system/cpu/online", "CPUs")
        } else {
            ("/sys/devices/system/node/online", "memory nodes")
        };
        if let Ok(online) = std::fs::read_to_string(path)
            && !within(set, online.trim())
        {
            return refuse(format!(
                "Requested {words} are not available - requested {set}, available: {}",
                online.trim()
            ));
        }
    }
    Ok(())
}

/// The kernel would silently use the nearest valid number of shares.
fn shares(shares: i64) -> Result<()> {
    const LEAST: i64 = 2;
    const MAX_CPU_SHARES: i64 = 262_144;
    let text = match shares {
        0 => return Ok(()),
        ..0 => format!("invalid CPU shares ({shares}): value must be a positive integer"),
        // Cgroup v2 uses weights instead, which can be computed from any number of shares.
        1 if !crate::container::spec::defaults::cgroup_v2() => {
            format!("the minimum allowed cpu-shares is {LEAST}")
        }
        262_145.. => format!("the maximum allowed cpu-shares is {MAX_CPU_SHARES}"),
        _ => return Ok(()),
    };
    Err(EngineError::invalid(text))
}

/// Whether all numbers of one list (`0-3,7`) are in another.
fn within(list: &str, other: &str) -> bool {
    let ranges = |text: &str| -> Vec<(u32, u32)> {
        let range = |part: &str| {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            Some((first.trim().parse().ok()?, last.trim().parse().ok()?))
        };
        text.split(',').filter_map(range).collect()
    };
    let have = ranges(other);
    ranges(list)
        .iter()
        .all(|(first, last)| have.iter().any(|(low, high)| low <= first && last <= high))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_below_zero_are_reported_by_their_value() {
        let error = shares(-1).unwrap_err().to_string();
        assert_eq!(
            error,
            "invalid CPU shares (-1): value must be a positive integer"
        );
    }

    #[test]
    fn lists_of_cpus_are_compared_by_number() {
        assert!(within("", "0-1") && within("0,1", "0-1") && within("2-3", "0-7"));
        assert!(!within("99", "0-1") && !within("1-2", "0-1"));
    }
}
