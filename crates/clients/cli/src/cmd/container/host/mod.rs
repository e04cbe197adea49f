//! `HostConfig`: limits, devices, namespaces, security.

mod resources;

use serde_json::{Map, Value, json};

use self::resources::resources;
use super::body::or_null;
use super::checks;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::{mount, pairs_to_object};

const TEXTS: [(&str, &str); 12] = [
    ("cgroup-parent", "CgroupParent"),
    ("cgroupns", "CgroupnsMode"),
    ("cidfile", "ContainerIDFile"),
    ("cpuset-cpus", "CpusetCpus"),
    ("cpuset-mems", "CpusetMems"),
    ("ipc", "IpcMode"),
    ("pid", "PidMode"),
    ("runtime", "Runtime"),
    ("userns", "UsernsMode"),
    ("uts", "UTSMode"),
    ("volume-driver", "VolumeDriver"),
    ("isolation", "Isolation"),
];

const SWITCHES: [(&str, &str); 5] = [
    ("oom-kill-disable", "OomKillDisable"),
    ("privileged", "Privileged"),
    ("publish-all", "PublishAllPorts"),
    ("read-only", "ReadonlyRootfs"),
    ("rm", "AutoRemove"),
];

/// Lists that go as they are; empty ones are null.
const LISTS: [(&str, &str); 4] = [
    ("device-cgroup-rule", "DeviceCgroupRules"),
    ("group-add", "GroupAdd"),
    ("link", "Links"),
    ("volumes-from", "VolumesFrom"),
];

const DNS: [(&str, &str); 3] = [
    ("dns", "Dns"),
    ("dns-option", "DnsOptions"),
    ("dns-search", "DnsSearch"),
];

/// Everything but network mode, port bindings and binds.
pub(super) fn host_config(matches: &Matches) -> Result<Value, CliError> {
    let mut host = resources(matches)?;
    for (flag, field) in TEXTS {
        if !matches.text(flag).is_empty() || !matches!(flag, "runtime") {
            host[field] = matches.text(flag).into();
        }
    }
    for (flag, field) in SWITCHES {
        host[field] = matches.flag(flag).into();
    }
    for (flag, field) in LISTS {
        host[field] = or_null(matches.list(flag).to_vec());
    }
    checks::flags(matches)?;
    host["ExtraHosts"] = or_null(checks::extra_hosts(matches.list("add-host"))?);
    for (flag, field) in [("cap-add", "CapAdd"), ("cap-drop", "CapDrop")] {
        host[field] = or_null(checks::capabilities(matches.list(flag)));
    }
    for (flag, field) in DNS {
        host[field] = matches.list(flag).into();
    }
    let maps = [
        ("annotation", "Annotations"),
        ("storage-opt", "StorageOpt"),
        ("sysctl", "Sysctls"),
    ];
    for (flag, field) in maps {
        if matches.given(flag) {
            host[field] = Value::Object(pairs_to_object(matches.list(flag)));
        }
    }
    if matches.given("init") {
        host["Init"] = matches.flag("init").into();
    }
    if matches.given("tmpfs") {
        let pairs = matches.list("tmpfs").iter().map(|text| {
            let (path, options) = text.split_once(':').unwrap_or((text, ""));
            (path.to_owned(), Value::from(options))
        });
        host["Tmpfs"] = Value::Object(pairs.collect());
    }
    if matches.given("mount") {
        let mounts: Result<Vec<_>, _> = matches
            .list("mount")
            .iter()
            .map(|text| mount(text))
            .collect();
        host["Mounts"] = mounts?.into();
    }
    host["LogConfig"] = json!({
        "Type": matches.text("log-driver"), "Config": pairs_to_object(matches.list("log-opt")),
    });
    add_windows_fields(matches, &mut host);
    host["RestartPolicy"] = restart_policy(matches.text("restart"))?;
    if matches.flag("rm") && !matches!(matches.text("restart"), "" | "no") {
        return Err(refused(
            "conflicting options: cannot specify both --restart and --rm",
        ));
    }
    host["ConsoleSize"] = json!([0, 0]);
    security(matches, &mut host)?;
    Ok(host)
}

/// Docker sends them to daemons on Linux too.
fn add_windows_fields(matches: &Matches, host: &mut Value) {
    for (field, value) in [
        ("Cgroup", json!("")),
        ("CpuCount", json!(0)),
        ("CpuPercent", json!(0)),
        ("IOMaximumBandwidth", json!(0)),
        ("IOMaximumIOps", json!(0)),
    ] {
        host[field] = value;
    }
    for (flag, field) in [
        ("cpu-count", "CpuCount"),
        ("cpu-percent", "CpuPercent"),
        ("io-maxiops", "IOMaximumIOps"),
    ] {
        host[field] = matches.number(flag).unwrap_or(0).into();
    }
    host["IOMaximumBandwidth"] = matches.bytes("io-maxbandwidth").unwrap_or(0).into();
}

fn refused(why: &str) -> CliError {
    CliError::new(why).with_code(125)
}

/// `no`, `always`, `unless-stopped`, `on-failure[:times]`.
pub(super) fn restart_policy(text: &str) -> Result<Value, CliError> {
    let (name, count) = match text.split_once(':') {
        Some((name, count)) => (
            name,
            count.parse::<i64>().map_err(|_| {
                refused("invalid restart policy format: maximum retry count must be an integer")
            })?,
        ),
        None => (text, 0),
    };
    Ok(json!({"Name": name, "MaximumRetryCount": count}))
}

/// `--security-opt`: profiles of seccomp are files of ours, so their content goes to the daemon.
fn security(matches: &Matches, host: &mut Value) -> Result<(), CliError> {
    host["MaskedPaths"] = Value::Null;
    host["ReadonlyPaths"] = Value::Null;
    let mut options = Vec::new();
    for text in matches.list("security-opt") {
        let (name, value) = match text.split_once(['=', ':']) {
            Some(pair) => pair,
            None if text == "no-new-privileges" => (text.as_str(), ""),
            None => return Err(refused(&format!("Invalid --security-opt: {text:?}"))),
        };
        match (name, value) {
            ("systempaths", "unconfined") => {
                host["MaskedPaths"] = json!([]);
                host["ReadonlyPaths"] = json!([]);
            }
            ("seccomp", file) if !matches!(file, "unconfined" | "builtin") => {
                let profile: Map<String, Value> = std::fs::read(file)
                    .map_err(|error| {
                        refused(&format!(
                            "opening seccomp profile ({file}) failed: open {file}: {}",
                            crate::error::io_text(&error)
                        ))
                    })
                    .and_then(|bytes| {
                        serde_json::from_slice(&bytes).map_err(|error| {
                            refused(&format!(
                                "compacting json for seccomp profile ({file}) failed: {error}"
                            ))
                        })
                    })?;
                options.push(format!("seccomp={}", Value::Object(profile)));
            }
            _ => options.push(text.clone()),
        }
    }
    host["SecurityOpt"] = match matches.given("security-opt") {
        true => options.into(),
        false => Value::Null,
    };
    Ok(())
}
