//! Drops limits that this kernel does not support from a request, with Docker's warnings.

use skep_objects::api::container::HostConfig;
use skep_runtime::cgroup::Controllers;

use crate::error::{EngineError, Result};

/// Returns warnings.
pub(super) fn discard(host: &mut HostConfig, kernel: Controllers) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    let mut discarded = |what: &str, consequence: &str| {
        let warning = format!("Your kernel does not support {what}. {consequence}");
        warnings.push(warning);
    };
    let absent = "capabilities or the cgroup is not mounted";
    if host.memory > 0 && !kernel.memory {
        discarded(&format!("memory limit {absent}"), "Limitation discarded.");
        (host.memory, host.memory_swap) = (0, -1);
    }
    if host.memory > 0 && host.memory_swap != -1 && !kernel.swap {
        let consequence = "Memory limited without swap.";
        discarded(&format!("swap limit {absent}"), consequence);
        host.memory_swap = -1;
    }
    if host.memory_reservation > 0 && !kernel.memory {
        discarded(
            &format!("memory soft limit {absent}"),
            "Limitation discarded.",
        );
        host.memory_reservation = 0;
    }
    if let Some(limit) = host.pids_limit.filter(|_| !kernel.pids) {
        if limit > 0 {
            discarded(&format!("PIDs limit {absent}"), "PIDs limit discarded.");
        }
        host.pids_limit = None;
    }
    if host.nano_cpus > 0 && !kernel.cpu_quota {
        return Err(EngineError::invalid(
            "NanoCPUs can not be set, as your kernel does not support CPU CFS scheduler or the cgroup is not mounted",
        ));
    }
    if host.cpu_shares > 0 && !kernel.cpu_shares {
        discarded(
            "CPU shares or the cgroup is not mounted",
            "Shares discarded.",
        );
        host.cpu_shares = 0;
    }
    if (host.cpu_period != 0 || host.cpu_quota != 0) && !kernel.cpu_quota {
        discarded("CPU CFS scheduler", "CPU period/quota discarded.");
        (host.cpu_period, host.cpu_quota) = (0, 0);
    }
    let has_cpuset = !host.cpuset_cpus.is_empty() || !host.cpuset_mems.is_empty();
    if has_cpuset && !kernel.cpuset {
        discarded("cpuset or the cgroup is not mounted", "Cpuset discarded.");
        host.cpuset_cpus.clear();
        host.cpuset_mems.clear();
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: Controllers = Controllers {
        memory: true,
        swap: true,
        cpu_quota: true,
        cpu_shares: true,
        cpuset: true,
        pids: true,
    };

    fn asked() -> HostConfig {
        HostConfig {
            memory: 64 << 20,
            memory_reservation: 32 << 20,
            pids_limit: Some(50),
            cpu_shares: 512,
            cpuset_cpus: "0".to_owned(),
            ..HostConfig::default()
        }
    }

    #[test]
    fn limits_without_a_controller_are_discarded_in_dockers_words() {
        let mut host = asked();
        assert_eq!(discard(&mut host, FULL).unwrap(), [""; 0]);
        assert_eq!(host, asked());
        let pi = Controllers {
            memory: false,
            swap: false,
            ..FULL
        };
        let warnings = discard(&mut host, pi).unwrap();
        let expect = [
            "Your kernel does not support memory limit capabilities or the cgroup is not mounted. Limitation discarded.",
            "Your kernel does not support memory soft limit capabilities or the cgroup is not mounted. Limitation discarded.",
        ];
        assert_eq!(warnings, expect);
        assert_eq!((host.memory, host.memory_swap), (0, -1));
        assert_eq!((host.memory_reservation, host.pids_limit), (0, Some(50)));

        let mut host = asked();
        let without_swap = Controllers {
            swap: false,
            ..FULL
        };
        let warnings = discard(&mut host, without_swap).unwrap();
        assert!(warnings[0].ends_with("Memory limited without swap."));
        assert_eq!((host.memory, host.memory_swap), (64 << 20, -1));
        let mut cpus = HostConfig {
            nano_cpus: 1,
            ..HostConfig::default()
        };
        let without_quota = Controllers {
            cpu_quota: false,
            ..FULL
        };
        assert!(discard(&mut cpus, without_quota).is_err());
    }
}
