//! How an engine is set up; composed by the daemon from flags and daemon.json.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use skep_image::RegistryConfig;
use skep_image::archive::OwnerMap;
use skep_plugin::PluginsConfig;

/// Where networks without a subnet get theirs from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressPool {
    /// For example `172.17.0.0/16`.
    pub base: String,
    /// Prefix length of each subnet.
    pub size: u8,
}

/// The network `bridge`, used by containers that specify no network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefaultBridge {
    /// Its interface; `none` disables this network.
    pub name: String,
    /// Its address and subnet; chosen when not given.
    pub address: Option<String>,
    /// The same in IPv6.
    pub address_v6: Option<String>,
    /// Whether it has IPv6.
    pub ipv6: bool,
    /// The part of the subnet that containers' addresses come from.
    pub range: Option<String>,
    /// The IPv6 subnet, or the part of it that containers' addresses come from.
    pub range_v6: Option<String>,
    /// The containers' default gateway, if it is not the bridge.
    pub gateway: Option<IpAddr>,
    /// The same in IPv6.
    pub gateway_v6: Option<IpAddr>,
    pub mtu: u32,
    /// Whether its containers reach each other.
    pub icc: bool,
    /// Whether outgoing traffic of its containers is masqueraded.
    pub masquerade: bool,
    /// The address that ports are published on by default. Without it they are published on every
    /// address.
    pub publish_address: Option<Ipv4Addr>,
}

impl Default for DefaultBridge {
    fn default() -> Self {
        Self {
            name: "docker0".to_owned(),
            address: None,
            address_v6: None,
            ipv6: false,
            range: None,
            range_v6: None,
            gateway: None,
            gateway_v6: None,
            mtu: 0,
            icc: true,
            masquerade: true,
            publish_address: None,
        }
    }
}

/// An OCI runtime.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Runtime {
    /// The program; empty for skep's own runtime.
    pub path: PathBuf,
    /// Arguments that precede the subcommand.
    pub args: Vec<String>,
}

/// Names of skep's own runtime. Docker's clients ask for `runc` or for the containerd shim that dockerd
/// has for it.
pub const OWN_RUNTIME: [&str; 3] = ["runc", "io.containerd.runc.v2", "skep"];

#[derive(Debug, Clone)]
pub struct EngineConfig {
    pub data_root: PathBuf,
    /// Directories of Docker's that a bind mount may name, and the directory that it gets instead.
    pub bind_aliases: Vec<(PathBuf, PathBuf)>,
    /// State that must not survive a reboot: sockets, pids, pinned namespaces.
    pub exec_root: PathBuf,
    /// The program whose argv role `shim` parents a container: skep itself.
    pub shim_program: PathBuf,
    /// Cgroup below which containers get theirs; when empty, one of this daemon's own.
    pub cgroup_parent: String,
    /// Whether systemd makes the cgroups of containers (`native.cgroupdriver=systemd`).
    pub systemd_cgroups: bool,
    /// Whether images that tasks no longer need, and superseded build cache, are removed.
    pub image_gc: bool,
    /// Pools for networks without a subnet; Docker's defaults when empty.
    pub default_address_pools: Vec<AddressPool>,
    /// The network of containers that name none.
    pub default_bridge: DefaultBridge,
    /// Default network options, by driver.
    pub default_network_opts: BTreeMap<String, BTreeMap<String, String>>,
    /// Whether the kernel is configured to forward between networks.
    pub ip_forward: bool,
    /// If forwarding was disabled before, it is allowed for containers only.
    pub forward_drop: bool,
    /// Whether firewall rules are written in the host's namespace, for IPv4 and for IPv6.
    pub firewall_rules: [bool; 2],
    /// Whether published ports are reached by the containers' own addresses too, from outside.
    pub allow_direct_routing: bool,
    /// Whether the daemon relays published ports that the kernel cannot translate.
    pub userland_proxy: bool,
    /// The address for `host-gateway`. When empty, it is the address of the default bridge.
    pub host_gateway_ips: Vec<IpAddr>,
    /// Name servers for containers that name none.
    pub dns: Vec<String>,
    /// Resolver options for containers that name none.
    pub dns_options: Vec<String>,
    /// Search domains for containers that name none.
    pub dns_search: Vec<String>,
    pub registries: RegistryConfig,
    /// OCI runtimes by name; they take precedence over [`OWN_RUNTIME`].
    pub runtimes: BTreeMap<String, Runtime>,
    /// Where CDI specifications are, later directories over earlier.
    pub cdi_spec_dirs: Vec<PathBuf>,
    /// Runtime of containers that name none.
    pub default_runtime: String,
    /// Log driver of containers that name none.
    pub log_driver: String,
    pub log_opts: BTreeMap<String, String>,
    /// The host's labels, shown in `info` and to the scheduler.
    pub labels: Vec<String>,
    /// `kind=value` that this node offers to the scheduler.
    pub generic_resources: Vec<String>,
    /// Ulimits of containers that set none, `name=soft[:hard]`.
    pub default_ulimits: BTreeMap<String, (i64, i64)>,
    /// Size of `/dev/shm` in bytes where a container names none.
    pub default_shm_size: i64,
    /// Whether containers get an init process by default.
    pub init: bool,
    /// The default of `no-new-privileges`: whether set-user-id programs gain no privileges.
    pub no_new_privileges: bool,
    /// Seccomp profile of containers that name none, as in `--security-opt seccomp=`: its JSON or
    /// `unconfined`; empty for the built-in one.
    pub seccomp_profile: String,
    /// AppArmor profile of containers that name none; empty for `docker-default`.
    pub apparmor_profile: String,
    /// Whether containers have SELinux labels of their own.
    pub selinux: bool,
    /// The host ids that container ids map to; none without a user namespace.
    pub remap: Option<OwnerMap>,
    /// The default IPC mode, `private` or `shareable`.
    pub default_ipc_mode: String,
    /// The default cgroup namespace mode, `private` or `host`. When empty, the cgroup version decides.
    pub default_cgroupns_mode: String,
    /// The default stop timeout of containers, in seconds.
    pub stop_timeout_seconds: i64,
    /// Seconds between the stop signal and SIGKILL when the daemon stops containers.
    pub shutdown_timeout_seconds: u64,
    /// Where plugins are looked for; before these directories comes `plugins` below `exec_root`.
    pub plugins: PluginsConfig,
    /// Whether the daemon stops its containers when it ends. After a crash, the next daemon stops those
    /// that are left.
    pub stop_containers: bool,
}

impl EngineConfig {
    /// This configuration with the reloadable settings of `new`: runtimes, defaults of new containers, registry
    /// settings and stop timeouts.
    #[must_use]
    pub fn reloadable(&self, new: &Self) -> Self {
        Self {
            registries: new.registries.clone(),
            labels: new.labels.clone(),
            runtimes: new.runtimes.clone(),
            default_runtime: new.default_runtime.clone(),
            default_ipc_mode: new.default_ipc_mode.clone(),
            default_shm_size: new.default_shm_size,
            shutdown_timeout_seconds: new.shutdown_timeout_seconds,
            ..self.clone()
        }
    }

    /// The program that runs containers with this runtime, if it is not skep.
    #[must_use]
    pub fn external_runtime(&self, name: &str) -> Option<&Runtime> {
        let runtime = self.runtimes.get(name);
        runtime.filter(|runtime| !runtime.path.as_os_str().is_empty())
    }

    /// How a shim calls the runtime of this name, unless that is skep's own.
    pub(crate) fn runtime_call(&self, name: &str) -> Option<skep_runtime::shim::ExternalRuntime> {
        let runtime = self.external_runtime(name)?;
        Some(skep_runtime::shim::ExternalRuntime {
            program: runtime.path.clone(),
            args: runtime.args.clone(),
            root: self.exec_root.join("runtimes").join(name),
        })
    }

    /// Whether there is a runtime of this name.
    #[must_use]
    pub fn knows_runtime(&self, name: &str) -> bool {
        OWN_RUNTIME.contains(&name) || self.runtimes.contains_key(name)
    }
}

impl Default for EngineConfig {
    fn default() -> Self {
        Self {
            data_root: PathBuf::from("/var/lib/skep"),
            bind_aliases: Vec::new(),
            exec_root: PathBuf::from("/run/skep"),
            shim_program: PathBuf::from("/proc/self/exe"),
            cgroup_parent: String::new(),
            systemd_cgroups: false,
            image_gc: true,
            default_address_pools: Vec::new(),
            default_bridge: DefaultBridge::default(),
            default_network_opts: BTreeMap::new(),
            ip_forward: true,
            forward_drop: true,
            firewall_rules: [true; 2],
            allow_direct_routing: false,
            userland_proxy: true,
            host_gateway_ips: Vec::new(),
            dns: Vec::new(),
            dns_options: Vec::new(),
            dns_search: Vec::new(),
            registries: RegistryConfig::default(),
            runtimes: BTreeMap::new(),
            cdi_spec_dirs: vec![PathBuf::from("/etc/cdi"), PathBuf::from("/var/run/cdi")],
            default_runtime: OWN_RUNTIME[0].to_owned(),
            log_driver: "json-file".to_owned(),
            log_opts: BTreeMap::new(),
            labels: Vec::new(),
            generic_resources: Vec::new(),
            default_ulimits: BTreeMap::new(),
            default_shm_size: 64 << 20,
            init: false,
            no_new_privileges: false,
            seccomp_profile: String::new(),
            apparmor_profile: String::new(),
            selinux: false,
            remap: None,
            default_ipc_mode: "private".to_owned(),
            default_cgroupns_mode: String::new(),
            stop_timeout_seconds: 10,
            shutdown_timeout_seconds: 15,
            plugins: PluginsConfig::default(),
            stop_containers: false,
        }
    }
}
