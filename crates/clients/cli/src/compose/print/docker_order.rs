//! The keys of each map in the order of Docker's types.

/// The keys below a key, in their order. Others follow, sorted by name.
const ORDERS: [(&str, &[&str]); 17] = [
    (
        "",
        &[
            "version", "services", "networks", "volumes", "secrets", "configs",
        ],
    ),
    (
        "deploy",
        &[
            "mode",
            "replicas",
            "labels",
            "update_config",
            "rollback_config",
            "resources",
            "restart_policy",
            "placement",
            "endpoint_mode",
        ],
    ),
    (
        "build",
        &[
            "context",
            "dockerfile",
            "args",
            "labels",
            "cache_from",
            "extra_hosts",
            "network",
            "target",
        ],
    ),
    ("ipam", &["driver", "config"]),
    ("update_config", UPDATE),
    ("rollback_config", UPDATE),
    (
        "healthcheck",
        &[
            "test",
            "timeout",
            "interval",
            "retries",
            "start_period",
            "start_interval",
            "disable",
        ],
    ),
    ("ports", &["mode", "target", "published", "protocol"]),
    (
        "volumes.",
        &[
            "type",
            "source",
            "target",
            "read_only",
            "consistency",
            "bind",
            "volume",
            "tmpfs",
        ],
    ),
    ("files", &["source", "target", "uid", "gid", "mode"]),
    (
        "network",
        &[
            "name",
            "driver",
            "driver_opts",
            "ipam",
            "external",
            "internal",
            "attachable",
            "labels",
        ],
    ),
    (
        "volume",
        &["name", "driver", "driver_opts", "external", "labels"],
    ),
    (
        "secret",
        &[
            "name",
            "file",
            "external",
            "labels",
            "driver",
            "driver_opts",
            "template_driver",
        ],
    ),
    (
        "reservations",
        &["cpus", "memory", "generic_resources", "devices"],
    ),
    (
        "restart_policy",
        &["condition", "delay", "max_attempts", "window"],
    ),
    ("ulimit", &["soft", "hard"]),
    (
        "placement",
        &["constraints", "preferences", "max_replicas_per_node"],
    ),
];

const UPDATE: &[&str] = &[
    "parallelism",
    "delay",
    "failure_action",
    "monitor",
    "max_failure_ratio",
    "order",
];

/// Returns the order of the keys below a path.
pub(super) fn order(path: &[&str]) -> &'static [&'static str] {
    let name = match path {
        ["services", _, "ports"] => "ports",
        ["services", _, "volumes"] => "volumes.",
        ["services", _, "secrets" | "configs"] => "files",
        ["services", _, "ulimits", _] => "ulimit",
        ["networks", _, "ipam"] => "ipam",
        ["networks", _] => "network",
        ["volumes", _] => "volume",
        ["secrets" | "configs", _] => "secret",
        ["services", _, rest @ ..] => rest.last().copied().unwrap_or("service"),
        [] => "",
        _ => "other",
    };
    let found = ORDERS.iter().find(|(known, _)| *known == name);
    found.map_or(&[], |(_, order)| order)
}
