//! Validates a request to create a container, with Docker's texts. Nothing is changed here.

use skep_objects::api::container::{Config, HealthConfig, HostConfig};
use skep_plugin::Plugins;

use crate::config::EngineConfig;
use crate::container::networking::ports;
use crate::container::restart_policy;
use crate::container::spec::resource_limits::resources;
use crate::container::spec::{cgroup_parent, oci, remap};
use crate::error::{EngineError, Result};
use crate::signal;

/// Before defaults are filled in. Returns warnings.
pub(crate) fn early(config: &Config, host: &mut HostConfig) -> Result<Vec<String>> {
    if config.image.is_empty() {
        return Err(EngineError::invalid("no image specified"));
    }
    if !config.stop_signal.is_empty() {
        signal::parse(&config.stop_signal)?;
    }
    if config.stop_timeout.is_some_and(|timeout| timeout < -1) {
        return Err(EngineError::invalid("stop timeout cannot be negative"));
    }
    for entry in config.env.iter().flatten() {
        if entry.is_empty() || entry.starts_with('=') {
            return Err(EngineError::invalid(format!(
                "invalid environment variable: {entry}"
            )));
        }
    }
    if let Some(health) = &config.healthcheck {
        validate_health(health)?;
    }
    if !config.working_dir.is_empty() && !config.working_dir.starts_with('/') {
        return Err(EngineError::invalid(format!(
            "the working directory '{}' is invalid, it needs to be an absolute path",
            config.working_dir
        )));
    }
    restart_policy::validate(host)?;
    resources(host)
}

fn validate_health(health: &HealthConfig) -> Result<()> {
    let least = |value: i64, what: &str| {
        if value != 0 && value < 1_000_000 {
            return Err(EngineError::invalid(format!(
                "{what} in Healthcheck cannot be less than 1ms"
            )));
        }
        Ok(())
    };
    least(health.interval, "Interval")?;
    least(health.timeout, "Timeout")?;
    least(health.start_period, "StartPeriod")?;
    least(health.start_interval, "StartInterval")?;
    if health.retries < 0 {
        return Err(EngineError::invalid(
            "Retries in Healthcheck cannot be negative",
        ));
    }
    Ok(())
}

/// After defaults are filled in. Returns warnings.
pub(crate) fn late(
    config: &Config,
    host: &HostConfig,
    engine: &EngineConfig,
    plugins: &Plugins,
) -> Result<Vec<String>> {
    let refuse = |text: String| Err(EngineError::invalid(text));
    ports::validate(config, host)?;
    oci::for_exec(host, false)?;
    oci::SecurityOptions::parse(host)?;
    modes(host)?;
    if host.network_mode == "host" && !host.links.as_deref().unwrap_or_default().is_empty() {
        return refuse(
            "conflicting options: host type networking can't be used with links".to_owned(),
        );
    }
    if !engine.knows_runtime(&host.runtime) {
        return refuse(format!("unknown or invalid runtime name: {}", host.runtime));
    }
    cgroup_parent::validate(&host.cgroup_parent, engine)?;
    remap::validate(host, engine)?;
    crate::logs::validate(&host.log_config, plugins)?;
    crate::container::spec::cdi::validate(host, &engine.cdi_spec_dirs)?;
    if host
        .storage_opt
        .as_ref()
        .is_some_and(|options| !options.is_empty())
    {
        return refuse(
            "--storage-opt is supported only for overlay over xfs with 'pquota' mount option"
                .to_owned(),
        );
    }
    if !matches!(host.isolation.as_str(), "" | "default") {
        return refuse(format!(
            "invalid isolation ({}): linux only supports 'default'",
            host.isolation
        ));
    }
    if host
        .annotations
        .iter()
        .flatten()
        .any(|(key, _)| key.is_empty())
    {
        return refuse(
            "invalid Annotations: the empty string is not permitted as an annotation key"
                .to_owned(),
        );
    }
    for text in host.extra_hosts.iter().flatten() {
        crate::container::files::etc_files::extra_host(text)?;
    }
    for ip in host.dns.iter().flatten() {
        if ip.parse::<std::net::IpAddr>().is_err() {
            return refuse(format!("invalid DNS address: {ip}"));
        }
    }
    let mut warnings = oci::security_warnings(host);
    let published = host.publish_all_ports
        || host
            .port_bindings
            .as_ref()
            .is_some_and(|ports| !ports.is_empty());
    if published && host.network_mode == "host" {
        warnings.push("Published ports are discarded when using host network mode".to_owned());
    }
    Ok(warnings)
}

fn modes(host: &HostConfig) -> Result<()> {
    let joins = |mode: &str| {
        mode.strip_prefix("container:")
            .is_some_and(|name| !name.is_empty())
    };
    let check = |ok: bool, what: &str, mode: &str| {
        if ok {
            Ok(())
        } else {
            Err(EngineError::invalid(format!("invalid {what} mode: {mode}")))
        }
    };
    let ipc = &host.ipc_mode;
    check(
        matches!(ipc.as_str(), "none" | "private" | "shareable" | "host") || joins(ipc),
        "IPC",
        ipc,
    )?;
    check(
        matches!(host.pid_mode.as_str(), "" | "host") || joins(&host.pid_mode),
        "PID",
        &host.pid_mode,
    )?;
    check(
        matches!(host.uts_mode.as_str(), "" | "host"),
        "UTS",
        &host.uts_mode,
    )?;
    check(
        matches!(host.cgroupns_mode.as_str(), "host" | "private"),
        "cgroup namespace",
        &host.cgroupns_mode,
    )?;
    check(
        matches!(host.userns_mode.as_str(), "" | "host"),
        "user namespace",
        &host.userns_mode,
    )?;
    if host.network_mode.starts_with("container:") && !joins(&host.network_mode) {
        return Err(EngineError::invalid(
            "Invalid network mode: invalid container format container:<name|id>",
        ));
    }
    Ok(())
}
