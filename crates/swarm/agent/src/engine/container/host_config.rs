//! The part of the request for a container that concerns the host: resources, isolation and ports.

use std::collections::BTreeMap;

use skep_objects::api::container as api;
use skep_objects::bound_ports;
use skep_objects::swarmkit::container_spec::Isolation;
use skep_objects::swarmkit::port_config::{Protocol, PublishMode};
use skep_objects::swarmkit::privileges::app_armor_opts::AppArmorMode;
use skep_objects::swarmkit::privileges::seccomp_opts::SeccompMode;
use skep_objects::swarmkit::{ContainerSpec, PortConfig, Privileges, ResourceRequirements, Task};

use super::{some, some_map};
use crate::executor::TaskError;

pub(super) fn host_config(task: &Task, spec: &ContainerSpec) -> Result<api::HostConfig, TaskError> {
    let has_credentials = |p: &Privileges| p.credential_spec.is_some();
    if spec.privileges.as_ref().is_some_and(has_credentials) {
        let text = "a credential spec is for Windows containers, which this node cannot run";
        return Err(TaskError::Fatal(text.to_owned()));
    }
    let dns = spec.dns_config.clone().unwrap_or_default();
    let mut config = api::HostConfig {
        group_add: some(spec.groups.clone()),
        readonly_rootfs: spec.read_only,
        init: spec.init,
        sysctls: some_map(spec.sysctls.clone()),
        cap_add: some(spec.capability_add.clone()),
        cap_drop: some(spec.capability_drop.clone()),
        oom_score_adj: spec.oom_score_adj,
        isolation: isolation(spec).to_owned(),
        dns: some(dns.nameservers),
        dns_search: some(dns.search),
        dns_options: some(dns.options),
        extra_hosts: some(extra_hosts(&spec.hosts)),
        ulimits: some(spec.ulimits.iter().map(ulimit).collect()),
        pids_limit: (spec.pids_limit != 0).then_some(spec.pids_limit),
        security_opt: some(spec.privileges.as_ref().map(security).unwrap_or_default()),
        ..Default::default()
    };
    let task_spec = task.spec.as_ref();
    if let Some(requirements) = task_spec.and_then(|s| s.resources.as_ref()) {
        resources(requirements, &mut config);
    }
    let driver = task
        .log_driver
        .as_deref()
        .or(task_spec.and_then(|s| s.log_driver.as_ref()));
    if let Some(driver) = driver {
        config.log_config = api::LogConfig {
            driver: driver.name.clone(),
            config: Some(driver.options.clone()),
        };
    }
    Ok(config)
}

/// The isolation mode. The engine refuses those that are not for Linux.
fn isolation(spec: &ContainerSpec) -> &'static str {
    match spec.isolation() {
        Isolation::Default => "",
        Isolation::Process => "process",
        Isolation::Hyperv => "hyperv",
    }
}

/// Sets the limits. Reservations matter only to the scheduler.
fn resources(requirements: &ResourceRequirements, config: &mut api::HostConfig) {
    if let Some(limits) = &requirements.limits {
        config.memory = limits.memory_bytes;
        config.nano_cpus = limits.nano_cpus;
    }
    // The swap limit is in addition to the memory limit, so it needs one.
    if let Some(swap) = requirements.swap_bytes
        && config.memory > 0
    {
        // Docker's memory_swap is the sum of memory and swap. -1 means no limit.
        config.memory_swap = if swap < 0 {
            -1
        } else {
            config.memory.saturating_add(swap)
        };
    }
    config.memory_swappiness = requirements.memory_swappiness;
}

/// Converts `IP name…` of services into `name:IP` of containers.
fn extra_hosts(hosts: &[String]) -> Vec<String> {
    let mut out = Vec::new();
    for line in hosts {
        let mut words = line.split_whitespace();
        if let Some(address) = words.next() {
            out.extend(words.map(|name| format!("{name}:{address}")));
        }
    }
    out
}

fn ulimit(limit: &skep_objects::swarmkit::container_spec::Ulimit) -> api::Ulimit {
    api::Ulimit {
        name: limit.name.clone(),
        hard: limit.hard,
        soft: limit.soft,
    }
}

fn security(privileges: &Privileges) -> Vec<String> {
    let mut options = Vec::new();
    if let Some(selinux) = &privileges.selinux_context {
        if selinux.disable {
            options.push("label=disable".to_owned());
        }
        let parts = [
            ("user", &selinux.user),
            ("role", &selinux.role),
            ("type", &selinux.r#type),
            ("level", &selinux.level),
        ];
        let set = parts.iter().filter(|(_, value)| !value.is_empty());
        options.extend(set.map(|(name, value)| format!("label={name}:{value}")));
    }
    if privileges.no_new_privileges {
        options.push("no-new-privileges=true".to_owned());
    }
    if let Some(seccomp) = &privileges.seccomp {
        match seccomp.mode() {
            SeccompMode::Default => {}
            SeccompMode::Unconfined => options.push("seccomp=unconfined".to_owned()),
            SeccompMode::Custom => {
                options.push(format!(
                    "seccomp={}",
                    String::from_utf8_lossy(&seccomp.profile)
                ));
            }
        }
    }
    if let Some(apparmor) = &privileges.apparmor
        && apparmor.mode() == AppArmorMode::Disabled
    {
        options.push("apparmor=unconfined".to_owned());
    }
    options
}

/// Ports that are published on this host only.
pub(super) fn host_ports(task: &Task) -> Vec<PortConfig> {
    let ports = task.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
    ports
        .filter(|p| p.publish_mode() == PublishMode::Host)
        .cloned()
        .collect()
}

fn port_key(port: &PortConfig) -> String {
    let protocol = match port.protocol() {
        Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
        Protocol::Sctp => "sctp",
    };
    format!("{}/{protocol}", port.target_port)
}

/// The bindings of host-mode ports, and of ports with a host address.
pub(super) fn port_bindings(task: &Task) -> BTreeMap<String, Option<Vec<api::PortBinding>>> {
    let open = host_ports(task).into_iter().map(|it| (String::new(), it));
    let bound = bound_ports::of(task.spec.as_deref()).into_iter();
    let bound = bound.map(|it| (it.host.ip().to_string(), it.config()));
    let mut all: BTreeMap<String, Option<Vec<api::PortBinding>>> = BTreeMap::new();
    for (host_ip, port) in open.chain(bound) {
        let host_port = match port.published_port {
            0 => String::new(),
            number => number.to_string(),
        };
        let bindings = all.entry(port_key(&port)).or_default();
        bindings
            .get_or_insert_default()
            .push(api::PortBinding { host_ip, host_port });
    }
    all
}
