//! Fills in Docker's defaults for fields of `HostConfig` that a request omits.

use std::collections::BTreeMap;
use std::path::Path;

use skep_objects::api::container::{HostConfig, LogConfig};

use crate::config::EngineConfig;

const MASKED: [&str; 12] = [
    "/proc/asound",
    "/proc/acpi",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/sys/firmware",
    "/sys/devices/virtual/powercap",
];

const READ_ONLY: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];

const TASK_LOG_OPTIONS: [(&str, &str); 2] = [("max-size", "10m"), ("max-file", "5")];

/// Whether the host's cgroups are of version 2 only.
pub(crate) fn cgroup_v2() -> bool {
    std::path::Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

/// Fills in defaults, as `inspect` shows them.
pub(crate) fn fill(host: &mut HostConfig, config: &EngineConfig) {
    let set = |field: &mut String, value: &str| {
        if field.is_empty() {
            value.clone_into(field);
        }
    };
    if matches!(host.network_mode.as_str(), "" | "default") {
        host.network_mode = "bridge".to_owned();
    }
    set(&mut host.restart_policy.name, "no");
    let cgroupns = match config.default_cgroupns_mode.as_str() {
        _ if host.privileged => "host",
        "" if cgroup_v2() => "private",
        "" => "host",
        mode => mode,
    };
    set(&mut host.cgroupns_mode, cgroupns);
    set(&mut host.ipc_mode, &config.default_ipc_mode);
    fill_security(host, config);
    set(&mut host.runtime, &config.default_runtime);
    set(&mut host.log_config.driver, &config.log_driver);
    if host.log_config.driver == config.log_driver {
        let options = host.log_config.config.get_or_insert_default();
        for (key, value) in &config.log_opts {
            options.entry(key.clone()).or_insert_with(|| value.clone());
        }
    }
    host.log_config.config.get_or_insert_default();
    host.port_bindings.get_or_insert_with(BTreeMap::new);
    if host.shm_size == 0 {
        host.shm_size = config.default_shm_size;
    }
    if host.memory > 0 && host.memory_swap == 0 {
        host.memory_swap = host.memory.saturating_mul(2);
    }
    if host.memory_swappiness == Some(-1) {
        host.memory_swappiness = None;
    }
    // Zero and every negative number ask for no limit.
    host.pids_limit.take_if(|limit| *limit <= 0);
    host.oom_kill_disable.get_or_insert(false);
    host.ulimits.get_or_insert_default();
    fill_paths(host);
}

/// Limits the log of a task, unless it has options after [`fill`]. Only `json-file` has no limit of its own.
pub(crate) fn limit_task_log(log: &mut LogConfig) {
    let options = log.config.get_or_insert_default();
    if log.driver == "json-file" && options.is_empty() {
        options.extend(TASK_LOG_OPTIONS.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
}

/// Applies the security defaults of the daemon's flags.
fn fill_security(host: &mut HostConfig, config: &EngineConfig) {
    let says = |host: &HostConfig, name: &str| {
        let options = host.security_opt.iter().flatten();
        options
            .map(|option| option.split(['=', ':']).next().unwrap_or_default())
            .any(|given| given == name)
    };
    if config.no_new_privileges && !says(host, "no-new-privileges") {
        let options = host.security_opt.get_or_insert_default();
        options.push("no-new-privileges".to_owned());
    }
    if !config.seccomp_profile.is_empty() && !host.privileged && !says(host, "seccomp") {
        let options = host.security_opt.get_or_insert_default();
        options.push(format!("seccomp={}", config.seccomp_profile));
    }
}

/// Fills in Docker's lists of masked and read-only paths. A privileged container has none.
fn fill_paths(host: &mut HostConfig) {
    if host.privileged {
        return;
    }
    let unconfined = host
        .security_opt
        .iter()
        .flatten()
        .any(|option| option == "systempaths=unconfined");
    let list = |paths: &mut dyn Iterator<Item = String>| match unconfined {
        true => Vec::new(),
        false => paths.collect(),
    };
    let masked = MASKED.iter().map(|path| (*path).to_owned());
    host.masked_paths
        .get_or_insert_with(|| list(&mut masked.chain(thermal_throttles(Path::new(CPUS)))));
    let mut read_only = READ_ONLY.iter().map(|path| (*path).to_owned());
    host.readonly_paths
        .get_or_insert_with(|| list(&mut read_only));
}

const CPUS: &str = "/sys/devices/system/cpu";

/// Files with the processors' thermal throttling counters, which reveal the load of other containers.
fn thermal_throttles(cpus: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(cpus).into_iter().flatten().flatten();
    let number = |name: &str| name.strip_prefix("cpu")?.parse::<u32>().ok();
    let mut found: Vec<(u32, String)> = entries
        .filter_map(|entry| {
            let number = number(entry.file_name().to_str()?)?;
            let path = entry.path().join("thermal_throttle");
            path.exists().then(|| (number, path.display().to_string()))
        })
        .collect();
    found.sort();
    found.into_iter().map(|(_, path)| path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swap_is_twice_the_memory_unless_said() {
        let mut host = HostConfig {
            memory: 64 << 20,
            ..HostConfig::default()
        };
        fill(&mut host, &EngineConfig::default());
        assert_eq!(host.memory_swap, 128 << 20);
        assert_eq!(
            (host.shm_size, host.network_mode.as_str()),
            (64 << 20, "bridge")
        );
    }

    #[test]
    fn a_task_log_rotates_unless_options_were_chosen() {
        let options = |text: &str| -> BTreeMap<String, String> {
            let pairs = text.split(' ').filter_map(|it| it.split_once('='));
            pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
        };
        for (driver, of_task, of_daemon, expect) in [
            ("", "", "", "max-size=10m max-file=5"),
            ("json-file", "", "", "max-size=10m max-file=5"),
            ("json-file", "max-size=-1", "", "max-size=-1"),
            ("json-file", "tag=a", "", "tag=a"),
            ("", "", "max-size=1g", "max-size=1g"),
            ("syslog", "", "", ""),
        ] {
            let mut host = HostConfig {
                log_config: LogConfig {
                    driver: driver.to_owned(),
                    config: Some(options(of_task)),
                },
                ..HostConfig::default()
            };
            let config = EngineConfig {
                log_opts: options(of_daemon),
                ..EngineConfig::default()
            };
            fill(&mut host, &config);
            limit_task_log(&mut host.log_config);
            assert_eq!(host.log_config.config, Some(options(expect)));
        }
    }

    #[test]
    fn a_privileged_container_has_no_masked_paths() {
        let mut host = HostConfig {
            privileged: true,
            ..HostConfig::default()
        };
        fill(&mut host, &EngineConfig::default());
        assert_eq!((host.masked_paths, host.readonly_paths), (None, None));
    }

    #[test]
    fn no_limit_of_processes_is_asked_for_in_several_ways() {
        for (asked, expect) in [(0, None), (-1, None), (-7, None), (5, Some(5))] {
            let mut host = HostConfig {
                pids_limit: Some(asked),
                ..HostConfig::default()
            };
            fill(&mut host, &EngineConfig::default());
            assert_eq!(host.pids_limit, expect, "{asked}");
        }
    }

    #[test]
    fn each_processor_that_tells_of_its_heat_is_masked() {
        let dir = tempfile::tempdir().unwrap();
        for path in [
            "cpu10/thermal_throttle",
            "cpu2/thermal_throttle",
            "cpu3",
            "cpufreq",
        ] {
            std::fs::create_dir_all(dir.path().join(path)).unwrap();
        }
        let at = |path: &str| dir.path().join(path).display().to_string();
        assert_eq!(
            thermal_throttles(dir.path()),
            [at("cpu2/thermal_throttle"), at("cpu10/thermal_throttle")]
        );
    }
}
