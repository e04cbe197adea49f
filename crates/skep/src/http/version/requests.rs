//! Adapts requests of older clients: ignores fields that their version does not have, and applies its
//! defaults.

use skep_engine::AttachOptions;
use skep_objects::api::container::{Config, HostConfig, Mount, NetworkingConfig, UpdateConfig};
use skep_objects::api::exec::ExecCreate;
use skep_objects::api::network::{EndpointSettings, NetworkCreate};

use super::ApiVersion;
use crate::http::error::{ApiError, Result};

/// The message for a client that names no network to which a container's MAC address could belong.
const NO_MAIN_NETWORK: &str = "unable to migrate container-wide MAC address to a specific network: \
     HostConfig.NetworkMode must match the identity of a network in NetworkSettings.Networks";

/// `POST /containers/create`. Answers warnings.
pub fn create(
    version: ApiVersion,
    config: &mut Config,
    host: &mut HostConfig,
    networking: &mut NetworkingConfig,
) -> Result<Vec<String>> {
    if version < ApiVersion(1, 25) {
        // The client removes the container itself.
        host.auto_remove = false;
    }
    if version < ApiVersion(1, 40) {
        host.kernel_memory_tcp = 0;
        default_to(&mut host.ipc_mode, "shareable");
    }
    if version < ApiVersion(1, 41) && !skep_engine::cgroup_v2() {
        default_to(&mut host.cgroupns_mode, "host");
    }
    if version < ApiVersion(1, 42) {
        host.console_size = [0, 0];
    }
    if version < ApiVersion(1, 43) {
        host.annotations = None;
    }
    if version < ApiVersion(1, 56) {
        host.umask = None;
    }
    if version < ApiVersion(1, 44)
        && let Some(health) = &mut config.healthcheck
    {
        health.start_interval = 0;
    }
    for mount in host.mounts.iter_mut().flatten() {
        adjust_mount(version, mount)?;
    }
    endpoints(version, networking)?;
    let mut warnings = mac_address(version, config, host, networking)?;
    warnings.extend(volume_driver(version, host));
    warnings.extend(unbound_ports(version, host));
    Ok(warnings)
}

/// A port with an empty list of bindings is published at any port; clients that want that should say so explicitly.
fn unbound_ports(version: ApiVersion, host: &HostConfig) -> Option<String> {
    let is_empty = |bindings: &&Option<Vec<_>>| bindings.as_ref().is_none_or(Vec::is_empty);
    let bindings = host.port_bindings.iter().flatten();
    let unbound = bindings.filter(|(_, bindings)| is_empty(bindings));
    let ports: Vec<&str> = unbound.map(|(port, _)| port.as_str()).collect();
    (version >= ApiVersion(1, 52) && !ports.is_empty()).then(|| {
        format!(
            "Following container port(s) have an empty list of port-bindings: {}. Such bindings will be discarded in a future version.",
            ports.join(", ")
        )
    })
}

/// Read-only bind mounts are recursive since 1.44.
pub fn has_writable_submounts(version: ApiVersion) -> bool {
    version < ApiVersion(1, 44)
}

fn default_to(mode: &mut String, default: &str) {
    if mode.is_empty() {
        default.clone_into(mode);
    }
}

fn adjust_mount(version: ApiVersion, mount: &mut Mount) -> Result<()> {
    let kind = mount.kind.clone();
    let needs = |what: &str, since: &str| {
        Err(ApiError::invalid(format!(
            "{what} needs API v{since} or newer"
        )))
    };
    if let Some(bind) = &mut mount.bind_options {
        bind.non_recursive &= version >= ApiVersion(1, 40);
        bind.create_mountpoint &= version >= ApiVersion(1, 42);
        if version < ApiVersion(1, 44) && kind == "bind" && bind.read_only_force_recursive {
            return needs("BindOptions.ReadOnlyForceRecursive", "1.44");
        }
    }
    if version < ApiVersion(1, 42) {
        // Options for another type of mount were ignored.
        mount.volume_options.take_if(|_| kind != "volume");
        mount.tmpfs_options.take_if(|_| kind != "tmpfs");
    }
    let has_subpath = |mount: &Mount| {
        let options = mount.volume_options.as_ref();
        options.is_some_and(|options| !options.subpath.is_empty())
    };
    if version < ApiVersion(1, 45) && has_subpath(mount) {
        return needs("VolumeOptions.Subpath", "1.45");
    }
    if version < ApiVersion(1, 46)
        && let Some(tmpfs) = &mut mount.tmpfs_options
    {
        tmpfs.options = None;
    }
    if version < ApiVersion(1, 48) && kind == "image" {
        return needs("Mount type \"Image\"", "1.48");
    }
    Ok(())
}

/// Before 1.44 a container was made on one network, and connected to others afterwards.
fn endpoints(version: ApiVersion, networking: &mut NetworkingConfig) -> Result<()> {
    let Some(wanted) = &mut networking.endpoints_config else {
        return Ok(());
    };
    if wanted.len() > 1 && version < ApiVersion(1, 44) {
        let names: Vec<&str> = wanted.keys().map(String::as_str).collect();
        return Err(ApiError::invalid(format!(
            "Container cannot be created with multiple network endpoints: {}",
            names.join(", ")
        )));
    }
    for settings in wanted.values_mut().flatten() {
        endpoint(version, settings);
    }
    Ok(())
}

fn endpoint(version: ApiVersion, settings: &mut EndpointSettings) {
    if version < ApiVersion(1, 44) {
        settings.mac_address.clear();
    }
    if version < ApiVersion(1, 48) {
        settings.gw_priority = 0;
    }
}

/// `POST /networks/{id}/connect`.
pub fn connect(version: ApiVersion, settings: Option<&mut EndpointSettings>) {
    if let Some(settings) = settings {
        endpoint(version, settings);
    }
}

/// A container had one MAC address once: it is that of its main network.
fn mac_address(
    version: ApiVersion,
    config: &Config,
    host: &HostConfig,
    networking: &mut NetworkingConfig,
) -> Result<Vec<String>> {
    let address = &config.mac_address;
    let mode = match host.network_mode.as_str() {
        "" => "default",
        mode => mode,
    };
    if address.is_empty() || matches!(mode, "host" | "none") || mode.starts_with("container:") {
        return Ok(Vec::new());
    }
    let wanted = networking.endpoints_config.get_or_insert_default();
    let name = if version < ApiVersion(1, 44) || wanted.is_empty() {
        // There is one at most, whatever it is called.
        wanted.keys().next().map_or(mode, String::as_str).to_owned()
    } else {
        let is_main = |name: &&String| *name == mode || (mode == "default" && *name == "bridge");
        // A copy of an inspected container has names as keys, also if its network mode is an id.
        let by_id = wanted.iter().find_map(|(name, settings)| {
            let has_id = settings.as_ref()?.network_id.starts_with(mode);
            has_id.then_some(name)
        });
        let main = wanted.keys().find(is_main).or(by_id).cloned();
        main.ok_or_else(|| ApiError::invalid(NO_MAIN_NETWORK))?
    };
    let settings = wanted.entry(name).or_default().get_or_insert_default();
    if settings.mac_address.is_empty() {
        settings.mac_address.clone_from(address);
    } else if !settings.mac_address.eq_ignore_ascii_case(address) {
        return Err(ApiError::invalid(
            "the container-wide MAC address must match the endpoint-specific MAC address for the main network, or be left empty",
        ));
    }
    let warning = "The container-wide MacAddress field is now deprecated. It should be specified in EndpointsConfig instead.";
    let warns = version >= ApiVersion(1, 44);
    Ok(warns.then(|| warning.to_owned()).into_iter().collect())
}

/// Older command lines gave this warning themselves.
fn volume_driver(version: ApiVersion, host: &HostConfig) -> Option<String> {
    let has_none = |mount: &Mount| {
        let options = mount.volume_options.as_ref();
        let driver = options.and_then(|options| options.driver_config.as_ref());
        mount.kind == "volume" && driver.is_none_or(|driver| driver.name.is_empty())
    };
    let is_ignored = !host.volume_driver.is_empty()
        && version >= ApiVersion(1, 48)
        && host.mounts.iter().flatten().any(has_none);
    is_ignored.then(|| {
        "WARNING: --volume-driver does not apply to --mount, which has its own option volume-driver".to_owned()
    })
}

/// `POST /containers/{id}/update`.
pub fn update(version: ApiVersion, update: &mut UpdateConfig) {
    if version < ApiVersion(1, 40) {
        update.pids_limit = None;
    }
    if version < ApiVersion(1, 55) {
        update.blkio_weight_device = None;
        update.blkio_device_read_bps = None;
        update.blkio_device_write_bps = None;
        update.blkio_device_read_iops = None;
        update.blkio_device_write_iops = None;
    }
}

/// `POST /containers/{id}/exec`.
pub fn exec(version: ApiVersion, exec: &mut ExecCreate) {
    if version < ApiVersion(1, 42) {
        exec.console_size = None;
    }
}

/// `GET /containers/{id}/attach/ws`: all streams, whichever were named.
pub fn attach_websocket(version: ApiVersion, options: &mut AttachOptions) {
    if version < ApiVersion(1, 42) {
        (options.stdin, options.stdout, options.stderr) = (true, true, true);
    }
}

/// `POST /networks/create`.
pub fn network(version: ApiVersion, network: &mut NetworkCreate) {
    if version < ApiVersion(1, 48) {
        network.enable_ipv4 = None;
    }
}
