//! Changes the limits and the restart policy of a container, also while it runs.

use std::collections::BTreeMap;

use skep_objects::api::container::{
    HostConfig, ThrottleDevice, UpdateConfig, UpdateResponse, WeightDevice,
};

use crate::container::lifecycle::Lifecycle;
use crate::container::restart_policy;
use crate::container::spec::{oci, resource_limits};
use crate::error::{EngineError, Result};

impl Lifecycle {
    /// Changes limits and the restart policy, live when it runs.
    ///
    /// # Errors
    /// Values that are not valid.
    pub(crate) async fn update(
        &self,
        reference: &str,
        request: &UpdateConfig,
    ) -> Result<UpdateResponse> {
        let container = self.containers.find(reference)?;
        let refuse = |why: String| {
            EngineError::conflict(format!("Cannot update container {}: {why}", container.id))
        };
        let marked = "container is marked for removal and cannot be \"update\"";
        let _operation = container
            .operate(reference, || refuse(marked.to_owned()).to_string())
            .await?;
        let state = container.state();
        let mut host = container.record().host_config;
        let had_auto_remove = host.auto_remove;
        let outgrows_swap =
            request.memory_swap == 0 && host.memory_swap > 0 && request.memory > host.memory_swap;
        if outgrows_swap {
            return Err(refuse(
                "the memory limit would exceed the limit of memory and swap: raise --memory-swap too"
                    .to_owned(),
            ));
        }
        if let Some(text) = conflict(&host, request) {
            return Err(refuse(format!("Conflicting options: {text}")));
        }
        let before = host.clone();
        merge(&mut host, request);
        if had_auto_remove && !matches!(host.restart_policy.name.as_str(), "" | "no") {
            return Err(refuse(
                "Restart policy cannot be updated because AutoRemove is enabled for the container"
                    .to_owned(),
            ));
        }
        restart_policy::validate(&host)?;
        let warnings = resource_limits::resources(&mut host)?;
        if state.running && !state.restarting {
            let resources = oci::resources(&with_lifted(&host, before))?;
            let resources = serde_json::from_value(resources)
                .map_err(|error| EngineError::invalid(error.to_string()))?;
            let applied = container
                .with_cgroup(move |cgroup| cgroup.apply(&resources))
                .await;
            if let Err(error) = applied
                && !container.has_ended(state.exits).await
            {
                return Err(error);
            }
        }
        container.change_record(|record| record.host_config = host)?;
        container.publish_event("update", BTreeMap::new());
        Ok(UpdateResponse {
            warnings: Some(warnings).filter(|warnings| !warnings.is_empty()),
        })
    }
}

/// Refuses a change between the two ways to limit CPUs, by number and by quota and period, as Docker
/// does.
fn conflict(host: &HostConfig, request: &UpdateConfig) -> Option<&'static str> {
    let cases = [
        (
            request.nano_cpus > 0 && host.cpu_period > 0,
            "Nano CPUs cannot be updated as CPU Period has already been set",
        ),
        (
            request.nano_cpus > 0 && host.cpu_quota > 0,
            "Nano CPUs cannot be updated as CPU Quota has already been set",
        ),
        (
            request.cpu_period > 0 && host.nano_cpus > 0,
            "CPU Period cannot be updated as NanoCPUs has already been set",
        ),
        (
            request.cpu_quota > 0 && host.nano_cpus > 0,
            "CPU Quota cannot be updated as NanoCPUs has already been set",
        ),
    ];
    let (_, text) = cases.iter().find(|(is_so, _)| *is_so)?;
    Some(text)
}

/// Fields that are zero or absent keep their old value.
fn merge(host: &mut HostConfig, request: &UpdateConfig) {
    let set = |field: &mut i64, value: i64| {
        if value != 0 {
            *field = value;
        }
    };
    set(&mut host.cpu_shares, request.cpu_shares);
    set(&mut host.memory, request.memory);
    set(&mut host.nano_cpus, request.nano_cpus);
    set(&mut host.cpu_period, request.cpu_period);
    set(&mut host.cpu_quota, request.cpu_quota);
    set(&mut host.cpu_realtime_period, request.cpu_realtime_period);
    set(&mut host.cpu_realtime_runtime, request.cpu_realtime_runtime);
    set(&mut host.memory_reservation, request.memory_reservation);
    set(&mut host.memory_swap, request.memory_swap);
    if request.blkio_weight != 0 {
        host.blkio_weight = request.blkio_weight;
    }
    replace(&mut host.blkio_weight_device, &request.blkio_weight_device);
    for (list, given) in throttles(host).into_iter().zip([
        &request.blkio_device_read_bps,
        &request.blkio_device_write_bps,
        &request.blkio_device_read_iops,
        &request.blkio_device_write_iops,
    ]) {
        replace(list, given);
    }
    if !request.cpuset_cpus.is_empty() {
        host.cpuset_cpus.clone_from(&request.cpuset_cpus);
    }
    if !request.cpuset_mems.is_empty() {
        host.cpuset_mems.clone_from(&request.cpuset_mems);
    }
    if let Some(limit) = request.pids_limit {
        // Zero and every negative number lift it.
        host.pids_limit = Some(limit.max(0));
    }
    if !request.restart_policy.name.is_empty() {
        host.restart_policy.clone_from(&request.restart_policy);
    }
}

/// A list takes the place of the old one, an empty one too.
fn replace<T: Clone>(list: &mut Option<Vec<T>>, given: &Option<Vec<T>>) {
    if given.is_some() {
        list.clone_from(given);
    }
}

fn throttles(host: &mut HostConfig) -> [&mut Option<Vec<ThrottleDevice>>; 4] {
    [
        &mut host.blkio_device_read_bps,
        &mut host.blkio_device_write_bps,
        &mut host.blkio_device_read_iops,
        &mut host.blkio_device_write_iops,
    ]
}

/// Returns the new limits. Devices that had a limit `before` and have none now get a zero, which tells
/// the kernel to lift it.
fn with_lifted(host: &HostConfig, mut before: HostConfig) -> HostConfig {
    let mut all = host.clone();
    let weights = all.blkio_weight_device.get_or_insert_default();
    // What is gone from the host has no limit to lift.
    let is_there = |path: &str| std::path::Path::new(path).exists();
    for device in before.blkio_weight_device.take().into_iter().flatten() {
        if is_there(&device.path) && !weights.iter().any(|new| new.path == device.path) {
            weights.push(WeightDevice {
                weight: 0,
                ..device
            });
        }
    }
    for (list, old) in throttles(&mut all).into_iter().zip(throttles(&mut before)) {
        let list = list.get_or_insert_default();
        for device in old.take().into_iter().flatten() {
            if is_there(&device.path) && !list.iter().any(|new| new.path == device.path) {
                list.push(ThrottleDevice { rate: 0, ..device });
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_means_leave_as_it_is() {
        let mut host = HostConfig {
            memory: 5,
            cpu_shares: 7,
            ..HostConfig::default()
        };
        merge(
            &mut host,
            &UpdateConfig {
                memory: 6,
                nano_cpus: 1,
                ..UpdateConfig::default()
            },
        );
        assert_eq!((host.memory, host.cpu_shares, host.nano_cpus), (6, 7, 1));
    }

    #[test]
    fn limits_of_devices_are_replaced_whole_and_the_kernel_told_of_those_that_go() {
        let limits = |all: &[(&str, u64)]| {
            let device = |(path, rate): &(&str, u64)| ThrottleDevice {
                path: (*path).to_owned(),
                rate: *rate,
            };
            Some(all.iter().map(device).collect::<Vec<_>>())
        };
        let old = HostConfig {
            blkio_device_read_bps: limits(&[("/dev/null", 1), ("/dev/zero", 2), ("/dev/gone", 9)]),
            blkio_device_write_bps: limits(&[("/dev/null", 3)]),
            ..HostConfig::default()
        };
        let mut host = old.clone();
        let request = UpdateConfig {
            blkio_device_read_bps: limits(&[("/dev/zero", 4)]),
            ..UpdateConfig::default()
        };
        merge(&mut host, &request);
        assert_eq!(host.blkio_device_read_bps, limits(&[("/dev/zero", 4)]));
        assert_eq!(host.blkio_device_write_bps, old.blkio_device_write_bps);
        let told = with_lifted(&host, old);
        let expect = limits(&[("/dev/zero", 4), ("/dev/null", 0)]);
        assert_eq!(told.blkio_device_read_bps, expect);
    }

    #[test]
    fn a_number_of_cpus_is_not_exchanged_for_a_quota() {
        let host = |nano_cpus, cpu_quota| HostConfig {
            nano_cpus,
            cpu_quota,
            ..HostConfig::default()
        };
        let request = |nano_cpus, cpu_quota| UpdateConfig {
            nano_cpus,
            cpu_quota,
            ..UpdateConfig::default()
        };
        let check = |before: (i64, i64), asked: (i64, i64), expect: Option<&str>| {
            let found = conflict(&host(before.0, before.1), &request(asked.0, asked.1));
            assert_eq!(found.map(|text| &text[..9]), expect);
        };
        check((1, 0), (2, 0), None);
        check((0, 5), (0, 6), None);
        check((1, 0), (0, 6), Some("CPU Quota"));
        check((0, 5), (2, 0), Some("Nano CPUs"));
    }
}
