//! `GET /info`.

use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};

use skep_engine::{Engine, EngineConfig, OWN_RUNTIME};
use skep_objects::ENGINE_VERSION;
use skep_objects::api::{encode, system as api};
use skep_plugin::Capability;
use skep_runtime::cgroup::Controllers;

use super::limits;
use crate::http::Api;
use crate::observe::{ContainerCounts, Facts, mask_password};
use crate::settings::Config;

/// Network drivers.
const NETWORK_DRIVERS: [&str; 6] = ["bridge", "host", "ipvlan", "macvlan", "null", "overlay"];

/// Devices that containers may ask for by name.
fn devices(dirs: &[std::path::PathBuf]) -> Vec<api::DeviceInfo> {
    let device = |id| api::DeviceInfo {
        source: "cdi".to_owned(),
        id,
    };
    let names = skep_engine::cdi_devices(dirs);
    names.into_iter().map(device).collect()
}

/// The security options, in Docker's order.
fn security_options(engine: &EngineConfig, v2: bool) -> Vec<String> {
    let seccomp = match engine.seccomp_profile.as_str() {
        "" => "name=seccomp,profile=builtin",
        "unconfined" => "name=seccomp,profile=unconfined",
        _ => "name=seccomp,profile=custom",
    };
    let cgroupns = match engine.default_cgroupns_mode.as_str() {
        "" => v2,
        mode => mode == "private",
    };
    let options = [
        (skep_engine::has_apparmor(), "name=apparmor"),
        (true, seccomp),
        (
            engine.selinux && skep_engine::labels_containers(),
            "name=selinux",
        ),
        (engine.remap.is_some(), "name=userns"),
        (cgroupns, "name=cgroupns"),
        (engine.no_new_privileges, "name=no-new-privileges"),
    ];
    let options = options.into_iter().filter(|(is_on, _)| *is_on);
    options.map(|(_, name)| name.to_owned()).collect()
}

fn strings(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// The drivers that skep has, and those of plugins that were used.
fn plugins(engine: &Engine, authorization: &[String]) -> api::Plugins {
    let known = engine.plugins().known();
    let with = |own: &[&str], capability: Capability| {
        let others = known
            .iter()
            .filter(|it| it.capabilities().contains(&capability));
        let others = others.map(|plugin| plugin.name().to_owned());
        strings(own).into_iter().chain(others).collect()
    };
    api::Plugins {
        volume: with(&["local", "skep"], Capability::Volume),
        network: with(&NETWORK_DRIVERS, Capability::Network),
        authorization: Some(authorization.to_vec()).filter(|names| !names.is_empty()),
        log: with(&skep_engine::log_drivers(), Capability::Log),
    }
}

/// `GET /info`.
pub async fn info(api: &Api) -> api::Info {
    let begun = Instant::now();
    let facts = &api.facts;
    let config = facts.config();
    let engine = &config.engine;
    let count = ContainerCounts::read(&api.engine).await;
    let swarm = api.swarm.info().await;
    let v2 = skep_engine::cgroup_v2();
    let mut warnings = swarm.warnings.clone();
    let of_networks = api.engine.networks().warnings().await.into_iter();
    warnings.extend(of_networks.map(|warning| format!("WARNING: {warning}")));
    warnings.extend(limits::warnings(Controllers::of_host()));
    warnings.extend(clear_addresses(&config));
    let info = api::Info {
        containers: count.running + count.paused + count.stopped,
        containers_running: count.running,
        containers_paused: count.paused,
        containers_stopped: count.stopped,
        images: api.count_images().await,
        driver: "overlay2".to_owned(),
        driver_status: driver_status(),
        plugins: plugins(&api.engine, &config.authorization_plugins),
        oom_kill_disable: !v2,
        ipv4_forwarding: sysctl_is_on("/proc/sys/net/ipv4/ip_forward"),
        debug: config.debug,
        n_fd: std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count),
        n_goroutines: tokio::runtime::Handle::current()
            .metrics()
            .num_alive_tasks(),
        logging_driver: engine.log_driver.clone(),
        cgroup_driver: match engine.systemd_cgroups {
            true => "systemd".to_owned(),
            false => "cgroupfs".to_owned(),
        },
        cgroup_version: if v2 { "2" } else { "1" }.to_owned(),
        n_events_listener: api.engine.events().listeners(),
        index_server_address: "https://index.docker.io/v1/".to_owned(),
        registry_config: registries(&engine.registries.insecure, &engine.registries.mirrors),
        generic_resources: generic_resources(&config.node_generic_resources),
        docker_root_dir: engine.data_root.display().to_string(),
        http_proxy: mask_password(&engine.registries.proxies.http),
        https_proxy: mask_password(&engine.registries.proxies.https),
        no_proxy: engine.registries.proxies.none_for.clone(),
        labels: engine.labels.clone(),
        server_version: ENGINE_VERSION.to_owned(),
        runtimes: runtimes(facts),
        default_runtime: engine.default_runtime.clone(),
        swarm,
        live_restore_enabled: !config.stop_containers,
        init_binary: "skep".to_owned(),
        security_options: security_options(engine, v2),
        firewall_backend: Some(api::FirewallInfo {
            driver: "nftables".to_owned(),
            info: Vec::new(),
        }),
        cdi_spec_dirs: engine
            .cdi_spec_dirs
            .iter()
            .map(|dir| dir.display().to_string())
            .collect(),
        discovered_devices: devices(&engine.cdi_spec_dirs),
        default_address_pools: engine
            .default_address_pools
            .iter()
            .map(|pool| api::AddressPool {
                base: pool.base.clone(),
                size: u32::from(pool.size),
            })
            .collect(),
        warnings: Some(warnings).filter(|warnings| !warnings.is_empty()),
        ..host(facts)
    };
    api.engine.metrics().system_info.since(begun);
    info
}

/// What is known of the machine.
fn host(facts: &Facts) -> api::Info {
    api::Info {
        id: facts.id().to_owned(),
        name: facts.host_name(),
        kernel_version: facts.kernel.clone(),
        operating_system: facts.operating_system.clone(),
        os_version: facts.os_version.clone(),
        os_type: "linux".to_owned(),
        architecture: std::env::consts::ARCH.to_owned(),
        ncpu: facts.cpus,
        mem_total: facts.memory,
        system_time: now(),
        ..limits::fields(Controllers::of_host())
    }
}

/// API addresses that accept any client without authentication.
fn clear_addresses(config: &Config) -> Vec<String> {
    if config.tls.enabled != Some(false) {
        return Vec::new();
    }
    let addresses = config
        .hosts
        .iter()
        .filter_map(|host| host.strip_prefix("tcp://"));
    addresses
        .map(|address| {
            format!(
                "WARNING: API is accessible on http://{address} without encryption. Any client that reaches it \
                 has root access to the host."
            )
        })
        .collect()
}

fn driver_status() -> Vec<[String; 2]> {
    let has_user_attributes = skep_files::in_user_namespace().to_string();
    [
        ("Supports d_type", "true"),
        ("Using metacopy", "false"),
        ("Native Overlay Diff", "true"),
        ("userxattr", &has_user_attributes),
    ]
    .map(|(key, value)| [key.to_owned(), value.to_owned()])
    .to_vec()
}

fn sysctl_is_on(path: &str) -> bool {
    std::fs::read_to_string(path).is_ok_and(|text| text.trim() == "1")
}

fn now() -> String {
    encode::rfc3339_nano(SystemTime::now().into())
}

fn runtimes(facts: &Facts) -> BTreeMap<String, api::Runtime> {
    let config = facts.config();
    let own = api::Runtime {
        path: "skep".to_owned(),
        ..api::Runtime::default()
    };
    let named = OWN_RUNTIME.map(|name| (name.to_owned(), own.clone()));
    let others = config.engine.runtimes.iter().map(|(name, runtime)| {
        let shown = api::Runtime {
            path: runtime.path.display().to_string(),
            runtime_args: runtime.args.clone(),
            status: None,
        };
        let is_own = shown.path.is_empty();
        (name.clone(), if is_own { own.clone() } else { shown })
    });
    named.into_iter().chain(others).collect()
}

/// Registries that need no verified TLS, and Docker Hub with its mirrors.
fn registries(insecure: &[String], mirrors: &[String]) -> api::RegistryConfig {
    let mirrors = mirrors
        .iter()
        .map(|url| format!("{}/", url.trim_end_matches('/')));
    let mirrors: Vec<String> = mirrors.collect();
    let hub = api::IndexInfo {
        mirrors: mirrors.clone(),
        name: "docker.io".to_owned(),
        official: true,
        secure: true,
    };
    let mut indexes = BTreeMap::from([("docker.io".to_owned(), hub)]);
    let mut networks = strings(&["::1/128", "127.0.0.0/8"]);
    for registry in insecure {
        if registry.contains('/') {
            networks.push(registry.clone());
            continue;
        }
        let index = api::IndexInfo {
            name: registry.clone(),
            ..api::IndexInfo::default()
        };
        indexes.insert(registry.clone(), index);
    }
    api::RegistryConfig {
        index_configs: indexes,
        insecure_registry_cidrs: networks,
        mirrors: Some(mirrors).filter(|mirrors| !mirrors.is_empty()),
        ..api::RegistryConfig::default()
    }
}

/// `--node-generic-resource` as the API shows it: numbers are counts, words are names.
fn generic_resources(
    resources: &[String],
) -> Option<Vec<skep_objects::api::service::GenericResource>> {
    use skep_objects::api::service::{
        DiscreteGenericResource, GenericResource, NamedGenericResource,
    };
    let convert = |pair: &String| {
        let (kind, value) = pair.split_once('=')?;
        let kind = kind.to_owned();
        Some(match value.parse() {
            Ok(value) => GenericResource {
                discrete_resource_spec: Some(DiscreteGenericResource { kind, value }),
                named_resource_spec: None,
            },
            Err(_) => GenericResource {
                named_resource_spec: Some(NamedGenericResource {
                    kind,
                    value: value.to_owned(),
                }),
                discrete_resource_spec: None,
            },
        })
    };
    let resources: Vec<_> = resources.iter().filter_map(convert).collect();
    Some(resources).filter(|resources| !resources.is_empty())
}
