//! The table of all dockerd flags, and their effect in skep.

use super::Kind::{Bool, List, Value};
use super::flag::{Flag, applied, ignored, refused};

/// Every flag that is accepted.
pub const FLAGS: &[Flag] = &[
    applied(
        "add-runtime",
        List,
        "Another OCI runtime that containers may choose, as NAME=PATH",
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
    applied(
        "backup-keep-manual",
        Value,
        "Hours to keep manual volume backups in addition to the retention (default 48)",
    ),
    applied("backup-to", Value, "Default destination for volume backups"),
    applied("bip", Value, "Address and subnet of the default bridge"),
    applied("bridge", Value, "Name of the default bridge").short('b'),
    applied(
        "cgroup-parent",
        Value,
        "Create the cgroups of containers under this one",
    ),
    applied(
        "config-file",
        Value,
        "JSON file with these settings (default \"/etc/skep/daemon.json\", or else Docker's)",
    ),
    applied(
        "data-root",
        Value,
        "Where images, containers and volumes are stored (default \"/var/lib/skep\")",
    ),
    applied("debug", Bool, "Log at the debug level").short('D'),
    applied(
        "default-stop-timeout",
        Value,
        "Default stop timeout for containers, in seconds (default 10)",
    ),
    applied(
        "default-address-pool",
        List,
        "Range from which local networks get subnets, as base=CIDR,size=BITS",
    )
    .key("default-address-pools"),
    applied(
        "default-runtime",
        Value,
        "Runtime of containers that choose none",
    ),
    applied(
        "default-shm-size",
        Value,
        "Capacity of /dev/shm, unless a container sets it (default 64MiB)",
    ),
    applied(
        "default-ulimit",
        List,
        "Process resource limit, unless a container sets it, as NAME=SOFT[:HARD]",
    )
    .key("default-ulimits"),
    applied("dns", List, "Name server for containers"),
    applied("dns-opt", List, "Resolver option for containers").key("dns-opts"),
    applied(
        "dns-search",
        List,
        "Domain in which containers look up short names",
    ),
    applied(
        "exec-root",
        Value,
        "Where state that ends with a reboot is stored (default \"/run/skep\")",
    ),
    applied(
        "group",
        Value,
        "Group whose members may use the API socket (default \"docker\")",
    )
    .short('G'),
    applied("help", Bool, "Show this help").short('h'),
    applied("host", List, "Address to serve the API on")
        .short('H')
        .key("hosts"),
    applied(
        "insecure-registry",
        List,
        "Registry to access without TLS verification",
    )
    .key("insecure-registries"),
    applied("label", List, "Engine label, as KEY=VALUE").key("labels"),
    applied(
        "log-driver",
        Value,
        "Log driver of containers that choose none (default \"json-file\")",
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
    applied("cdi-spec-dir", List, "Where to look for CDI device files").key("cdi-spec-dirs"),
    applied("log-opt", List, "Setting for --log-driver, as KEY=VALUE").key("log-opts"),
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
    applied(
        "dashboard-domain",
        Value,
        "Domain at which the reverse proxy serves the dashboard, with an automatic certificate",
    ),
    applied("dashboard-key", Value, "The key of --dashboard-cert"),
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
        "Where Prometheus can scrape metrics, as IP:PORT",
    ),
    applied("mtu", Value, "MTU of the default bridge (default 1500)"),
    applied(
        "node-generic-resource",
        List,
        "Custom resource that this node offers to tasks, as NAME=VALUE",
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
        "image-gc",
        Bool,
        "Remove images that tasks no longer need, and superseded build cache (default true)",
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
        "Value of --advertise-addr when swarm init or join has none",
    ),
    applied(
        "tls",
        Bool,
        "Encrypt the API on TCP; --tls=false serves it unencrypted",
    ),
    applied(
        "tlscacert",
        Value,
        "CA that must have issued the certificates of clients",
    ),
    applied("tlscert", Value, "The API's certificate"),
    applied("tlskey", Value, "The key of that certificate"),
    applied(
        "tlsverify",
        Bool,
        "Encrypt the API on TCP, and require a client certificate",
    ),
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
        "Let containers on the default bridge reach each other (default true)",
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
        "Keep setuid programs in containers from gaining privileges",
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
        "Map container users to the subordinate IDs of \"default\", user or user:group",
    ),
    applied("validate", Bool, "Only check the settings; do not start"),
    applied("version", Bool, "Show this program's version").short('v'),
    applied(
        "userland-proxy",
        Bool,
        "Relay published ports that the kernel cannot translate: ::1, and [::] without IPv6",
    ),
    applied(
        "allow-direct-routing",
        Bool,
        "Let other hosts reach a published port at the container's own address",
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
        "Cgroup driver, as native.cgroupdriver=NAME",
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
        "Apply source NAT to traffic that leaves the default bridge (default true)",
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
        "Plugin that must approve each API request",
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
