//! Tests that the documentation describes the effect of every daemon.json setting of dockerd.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

use super::*;
use crate::settings::file::FILE_ONLY;
use crate::settings::flags::{Effect, FLAGS};

const PAGE: &str = include_str!("../../../../../docs/manual/daemon.md");

/// Flags that dockerd has not, or not in its file.
const NOT_IN_FILE: &[&str] = &[
    "backup-credentials",
    "backup-keep-manual",
    "backup-to",
    "config-file",
    "dashboard",
    "dashboard-cert",
    "dashboard-domain",
    "dashboard-key",
    "dashboard-oidc-client",
    "dashboard-oidc-issuer",
    "dashboard-oidc-secret",
    "dashboard-proxy",
    "help",
    "image-gc",
    "registry",
    "registry-cert",
    "registry-copies",
    "registry-key",
    "service-extras",
    "remote-upgrade",
    "stop-containers",
    "tear-down",
    "validate",
    "version",
];

/// Keys with what the page says of them.
fn rows() -> BTreeMap<&'static str, &'static str> {
    let (_, table) = PAGE.split_once("\n## daemon.json\n").expect("the table");
    let rows = table.lines().filter_map(|line| {
        let (key, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        Some((key, rest.trim_end_matches(" |")))
    });
    rows.collect()
}

fn load(text: &Value) -> Result<Config, ConfigError> {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("daemon.json");
    std::fs::write(&path, text.to_string()).expect("written");
    let flags = ["--config-file".to_owned(), path.display().to_string()];
    Config::load(&FlagValues::parse(&flags).expect("good flags"))
}

/// Docker's example of all settings, with values that users have.
const DOCUMENTED: &str = r#"{
    "allow-direct-routing": false, "authorization-plugins": [], "bip": "", "bip6": "",
    "bridge": "", "builder": {"gc": {"enabled": true, "defaultKeepStorage": "10GB"}},
    "cgroup-parent": "", "containerd": "/run/containerd/containerd.sock",
    "containerd-namespace": "docker", "containerd-plugins-namespace": "docker-plugins",
    "data-root": "", "debug": true,
    "default-address-pools": [{"base": "172.30.0.0/16", "size": 24}],
    "default-cgroupns-mode": "private", "default-gateway": "", "default-gateway-v6": "",
    "default-network-opts": {}, "default-runtime": "runc", "default-shm-size": "64M",
    "default-ulimits": {"nofile": {"Hard": 64000, "Name": "nofile", "Soft": 64000}},
    "dns": [], "dns-opts": [], "dns-search": [], "exec-opts": ["native.cgroupdriver=systemd"],
    "exec-root": "", "experimental": false,
    "features": {"cdi": true, "containerd-snapshotter": true, "buildkit": true},
    "fixed-cidr": "", "fixed-cidr-v6": "", "group": "", "host-gateway-ip": "", "hosts": [],
    "proxies": {"http-proxy": "http://proxy.example.com:80", "no-proxy": "*.example.org"},
    "icc": false, "init": false, "init-path": "/usr/libexec/docker-init",
    "insecure-registries": [], "ip": "0.0.0.0", "ip-forward": false, "ip-masq": false,
    "iptables": false, "ip6tables": false, "ipv6": false, "labels": [], "live-restore": true,
    "log-driver": "json-file", "log-format": "text", "log-level": "",
    "log-opts": {"max-file": "5", "max-size": "10m", "labels": "somelabel", "env": "os"},
    "max-concurrent-downloads": 3, "max-concurrent-uploads": 5, "max-download-attempts": 5,
    "min-api-version": "1.24", "mtu": 0, "no-new-privileges": false, "node-generic-resources": ["GPU=UUID1", "GPU=UUID2"],
    "pidfile": "", "raw-logs": false, "registry-mirrors": [],
    "runtimes": {"custom": {"path": "/usr/local/bin/runc", "runtimeArgs": ["--debug"]}},
    "seccomp-profile": "", "selinux-enabled": false, "shutdown-timeout": 15,
    "storage-driver": "overlay2", "storage-opts": [], "swarm-default-advertise-addr": "",
    "tls": true, "tlscacert": "", "tlscert": "", "tlskey": "", "tlsverify": true,
    "userland-proxy": false, "userland-proxy-path": "/usr/libexec/docker-proxy",
    "userns-remap": ""
}"#;

#[test]
fn the_page_says_of_each_key_what_becomes_of_it() {
    let mut rows = rows();
    for flag in FLAGS
        .iter()
        .filter(|flag| !NOT_IN_FILE.contains(&flag.name))
    {
        if flag.name.ends_with("-proxy") && flag.name != "userland-proxy" {
            continue;
        }
        let key = flag.json_key();
        let row = rows
            .remove(key)
            .unwrap_or_else(|| panic!("{key} is not on the page"));
        let is_documented = match flag.effect {
            Effect::Applied => row.starts_with("supported"),
            Effect::Ignored => row == "ignored",
            Effect::Refused(_, reason) => row.starts_with("refused") && row.ends_with(reason),
        };
        assert!(is_documented, "{key}: {row}");
    }
    for key in FILE_ONLY {
        assert_eq!(rows.remove(key), Some("ignored"), "{key}");
    }
    let left: Vec<&str> = rows.into_keys().collect();
    assert_eq!(left, ["host-gateway-ip", "proxies", "storage-opt"]);
}

#[test]
fn what_docker_documents_starts_the_daemon() {
    let all: Value = serde_json::from_str(DOCUMENTED).expect("JSON");
    let rows = rows();
    let keys = all.as_object().expect("an object");
    for key in keys.keys() {
        assert!(rows.contains_key(key.as_str()), "{key} is not on the page");
    }
    let config = load(&all).expect("good");
    assert!(config.debug && config.engine.data_root == Path::new("/var/lib/skep"));
    // Where systemd runs the host it makes the cgroups.
    let mut ignored = config.ignored;
    ignored.retain(|told| told != "flag --exec-opt native.cgroupdriver=systemd");
    assert_eq!(
        ignored,
        [
            "flag --containerd",
            "flag --containerd-namespace",
            "flag --containerd-plugins-namespace",
            "flag --init-path",
            "flag --userland-proxy-path",
            "setting builder",
        ]
    );
}

#[test]
fn a_refusal_names_file_key_and_reason() {
    let text = load(&json!({"storage-opts": ["x"]}))
        .expect_err("refused")
        .to_string();
    assert!(
        text.starts_with("unable to configure the daemon with file /"),
        "{text}"
    );
    let end = "invalid value for --storage-opt: x: overlay2 has no options here";
    assert!(text.ends_with(end), "{text}");
}
