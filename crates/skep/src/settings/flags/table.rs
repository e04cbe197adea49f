//! The table of all dockerd flags, and their effect in skep.

use super::Kind::{Bool, List, Value};
use super::flag::{Flag, applied, ignored, refused};

/// Every flag that is accepted.
pub const FLAGS: &[Flag] = &[
    applied(
        "add-runtime",
        List,
        "Register an additional OCI compatible runtime",
    )
    .key("runtimes"),
    applied(
        "apparmor-profile",
        Value,
        "Default AppArmor profile for containers",
    ),
    applied(
        "backup-credentials",
        Value,
        "File with the password and credentials for volume backups",
    ),
    applied("backup-to", Value, "Default destination for volume backups"),
    applied("bip", Value, "Address and subnet of the default bridge"),
    applied("bridge", Value, "Name of the default bridge").short('b'),
    applied("cgroup-parent", Value, "Parent cgroup of all containers"),
    applied(
        "config-file",
        Value,
        "Daemon configuration file (default \"/etc/skep/daemon.json\", or else Docker's)",
    ),
    applied(
        "data-root",
        Value,
        "Root directory of persistent state (default \"/var/lib/skep\")",
    ),
    applied("debug", Bool, "Enable debug mode").short('D'),
    applied(
        "default-stop-timeout",
        Value,
        "Default stop timeout for containers, in seconds (default 10)",
    ),
    applied(
        "default-address-pool",
        List,
        "Default address pools for local networks",
    )
    .key("default-address-pools"),
    applied(
        "default-runtime",
        Value,
        "Default OCI runtime for containers",
    ),
    applied(
        "default-shm-size",
        Value,
        "Default shm size for containers (default 64MiB)",
    ),
    applied("default-ulimit", List, "Default ulimits for containers").key("default-ulimits"),
    applied("dns", List, "DNS server to use"),
    applied("dns-opt", List, "DNS options to use").key("dns-opts"),
    applied("dns-search", List, "DNS search domains to use"),
    applied(
        "exec-root",
        Value,
        "Root directory of execution state (default \"/run/skep\")",
    ),
    applied(
        "group",
        Value,
        "Group of the unix socket (default \"docker\")",
    )
    .short('G'),
    applied("help", Bool, "Print usage").short('h'),
    applied("host", List, "Daemon socket(s) to listen on")
        .short('H')
        .key("hosts"),
    applied(
        "insecure-registry",
        List,
        "Registry to access without TLS verification",
    )
    .key("insecure-registries"),
    applied("label", List, "Key=value labels of the daemon").key("labels"),
    applied(
        "log-driver",
        Value,
        "Default driver for container logs (default \"json-file\")",
    ),
    applied(
        "min-api-version",
        Value,
        "Minimum API version that clients may use",
    ),
    applied(
        "log-format",
        Value,
        "Format of the daemon's own log (\"text\"|\"json\")",
    ),
    applied(
        "log-level",
        Value,
        "Logging level (\"debug\"|\"info\"|\"warn\"|\"error\"|\"fatal\")",
    )
    .short('l'),
    applied("cdi-spec-dir", List, "CDI specification directories to use").key("cdi-spec-dirs"),
    applied("log-opt", List, "Default log driver options for containers").key("log-opts"),
    applied(
        "dashboard",
        Value,
        "Address and port to serve the dashboard on, for the users of 'skep dashboard user'",
    ),
    applied(
        "dashboard-cert",
        Value,
        "The dashboard's certificate (default: this node's own)",
    ),
    applied("dashboard-key", Value, "The key of that certificate"),
    applied(
        "dashboard-oidc-client",
        Value,
        "OpenID Connect client ID of the dashboard",
    ),
    applied(
        "dashboard-oidc-issuer",
        Value,
        "Issuer URL of an OpenID Connect provider for single sign-on",
    ),
    applied(
        "dashboard-oidc-secret",
        Value,
        "File with the dashboard's OpenID Connect client secret",
    ),
    applied(
        "dashboard-proxy",
        List,
        "Address of a trusted reverse proxy in front of the dashboard",
    )
    .key("dashboard-proxies"),
    applied(
        "metrics-addr",
        Value,
        "Address and port to serve the metrics on",
    ),
    applied("mtu", Value, "MTU of the default bridge (default 1500)"),
    applied(
        "node-generic-resource",
        List,
        "Advertise a user-defined resource",
    )
    .key("node-generic-resources"),
    applied(
        "pidfile",
        Value,
        "File with the daemon's process id (default \"<exec-root>/skep.pid\")",
    )
    .short('p'),
    applied(
        "registry",
        Value,
        "Address and port to serve a registry on, for the users of 'skep dashboard user'",
    ),
    applied(
        "registry-cert",
        Value,
        "The registry's certificate (default: this node's own)",
    ),
    applied(
        "registry-copies",
        Value,
        "Number of nodes that store each image pushed to the registry (default 2)",
    ),
    applied("registry-key", Value, "The key of that certificate"),
    applied(
        "registry-mirror",
        List,
        "Preferred mirror of Docker Hub, or as REGISTRY=URL of another registry",
    )
    .key("registry-mirrors"),
    applied(
        "shutdown-timeout",
        Value,
        "Seconds to wait when stopping containers (default 15)",
    ),
    applied(
        "remote-upgrade",
        Bool,
        "Allow swarm upgrade to replace this program (default true)",
    ),
    applied(
        "stop-containers",
        Bool,
        "Stop containers when the daemon exits, as dockerd does by default",
    ),
    applied(
        "swarm-default-advertise-addr",
        Value,
        "Default address or interface to advertise in a swarm",
    ),
    applied(
        "tls",
        Bool,
        "Use TLS; implied by --tlsverify; --tls=false serves unencrypted TCP",
    ),
    applied(
        "tlscacert",
        Value,
        "Trust certificates signed only by this CA",
    ),
    applied("tlscert", Value, "TLS certificate file"),
    applied("tlskey", Value, "TLS key file"),
    applied("tlsverify", Bool, "Use TLS and verify the client"),
    applied(
        "service-extras",
        Value,
        "Service options beyond Docker's API to allow on this node: all, none, or a list (default all)",
    ),
    applied(
        "default-cgroupns-mode",
        Value,
        "Default cgroup namespace of containers (\"host\"|\"private\")",
    ),
    applied(
        "default-ipc-mode",
        Value,
        "Default IPC mode of containers (\"shareable\"|\"private\")",
    ),
    applied(
        "icc",
        Bool,
        "Enable inter-container communication on the default bridge (default true)",
    ),
    applied("init", Bool, "Run an init process in containers by default"),
    applied(
        "ip",
        Value,
        "Address that ports are published on by default (default 0.0.0.0)",
    ),
    applied(
        "no-new-privileges",
        Bool,
        "Set no-new-privileges for containers by default",
    ),
    applied(
        "selinux-enabled",
        Bool,
        "Enable SELinux labels for containers",
    ),
    applied(
        "seccomp-profile",
        Value,
        "Default seccomp profile: a file, \"builtin\" or \"unconfined\"",
    ),
    applied(
        "tear-down",
        Bool,
        "Stop all containers, remove networks, firewall rules and mounts, and exit; data is kept",
    ),
    applied(
        "userns-remap",
        Value,
        "User and group for user namespaces: \"default\", user or user:group",
    ),
    applied("validate", Bool, "Validate the configuration and exit"),
    applied("version", Bool, "Print version information and quit").short('v'),
    applied(
        "userland-proxy",
        Bool,
        "Relay published ports that the kernel cannot translate: ::1, and [::] without IPv6",
    ),
    applied(
        "allow-direct-routing",
        Bool,
        "Allow direct access to published ports on container IP addresses",
    ),
    applied(
        "bip6",
        Value,
        "IPv6 address and subnet of the default bridge",
    ),
    applied(
        "default-gateway",
        Value,
        "Gateway of containers on the default bridge",
    ),
    applied(
        "default-gateway-v6",
        Value,
        "IPv6 gateway of containers on the default bridge",
    ),
    applied(
        "default-network-opt",
        List,
        "Default options of networks, driver=key=value",
    )
    .key("default-network-opts"),
    applied(
        "exec-opt",
        List,
        "Runtime execution options (native.cgroupdriver)",
    )
    .key("exec-opts"),
    applied(
        "experimental",
        Bool,
        "Report experimental features as enabled",
    ),
    applied("feature", List, "Enable a feature (cdi)").key("features"),
    applied(
        "fixed-cidr",
        Value,
        "Subnet of the addresses of containers on the default bridge",
    ),
    applied(
        "fixed-cidr-v6",
        Value,
        "IPv6 subnet of containers on the default bridge",
    ),
    applied(
        "host-gateway-ip",
        List,
        "IP address that host-gateway resolves to in --add-host",
    )
    .key("host-gateway-ips"),
    applied("http-proxy", Value, "Proxy for http requests to registries"),
    applied(
        "https-proxy",
        Value,
        "Proxy for https requests to registries",
    ),
    applied(
        "ip-forward",
        Bool,
        "Enable IP forwarding in the kernel (default true)",
    ),
    applied(
        "ip-forward-no-drop",
        Bool,
        "When the daemon enables forwarding, allow it for all traffic, not only that of containers",
    ),
    applied(
        "ip-masq",
        Bool,
        "Enable IP masquerading on the default bridge (default true)",
    ),
    applied(
        "ip6tables",
        Bool,
        "Write firewall rules for IPv6 (default true)",
    ),
    applied(
        "iptables",
        Bool,
        "Write firewall rules for IPv4 (default true)",
    ),
    applied("ipv6", Bool, "Enable IPv6 on the default bridge"),
    applied(
        "live-restore",
        Bool,
        "Leave containers running when the daemon exits (default true)",
    ),
    applied(
        "max-concurrent-downloads",
        Value,
        "Maximum concurrent layer downloads (default 3)",
    ),
    applied(
        "max-concurrent-uploads",
        Value,
        "Maximum concurrent layer uploads (default 5)",
    ),
    applied(
        "max-download-attempts",
        Value,
        "Maximum download attempts for each layer (default 5)",
    ),
    applied(
        "no-proxy",
        Value,
        "Hosts and subnets that are reached without proxy",
    ),
    applied(
        "oom-score-adjust",
        Value,
        "The daemon's oom_score_adj (-1000 to 1000)",
    ),
    applied(
        "authorization-plugin",
        List,
        "Authorization plugins to load",
    )
    .key("authorization-plugins"),
    applied("storage-driver", Value, "Storage driver (overlay2)").short('s'),
    // They request what skep does anyway, or configure something that it does not have.
    ignored("allow-nondistributable-artifacts", List).key("allow-nondistributable-artifacts"),
    ignored("containerd", Value),
    ignored("containerd-namespace", Value),
    ignored("containerd-plugins-namespace", Value),
    ignored("cri-containerd", Bool),
    ignored("api-cors-header", Value),
    ignored("init-path", Value),
    ignored("network-control-plane-mtu", Value),
    ignored("network-diagnostic-port", Value),
    ignored("raw-logs", Bool),
    ignored("swarm-raft-election-tick", Value),
    ignored("swarm-raft-heartbeat-tick", Value),
    ignored("userland-proxy-path", Value),
    // Rejected by name, except for values that change nothing: a user who sets them relies on them.
    refused(
        "bridge-accept-fwmark",
        Value,
        &[""],
        "accepting packets by firewall mark is not supported",
    ),
    refused(
        "cpu-rt-period",
        Value,
        &["0"],
        "skep does not configure the real-time scheduler",
    ),
    refused(
        "cpu-rt-runtime",
        Value,
        &["0"],
        "skep does not configure the real-time scheduler",
    ),
    refused(
        "firewall-backend",
        Value,
        &["", "nftables", "iptables"],
        "skep uses nftables; the iptables chain DOCKER-USER still applies",
    ),
    refused(
        "nri-opt",
        List,
        &["enable=false"],
        "plugins are not supported",
    )
    .key("nri-opts"),
    refused("rootless", Bool, &["false"], "the daemon needs root"),
    refused(
        "storage-opt",
        List,
        &["overlay2.override_kernel_check=true"],
        "overlay2 has no options here",
    )
    .key("storage-opts"),
];
