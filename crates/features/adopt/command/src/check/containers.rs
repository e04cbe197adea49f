//! Records an inspected container, also that of a task.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use skep_objects::reference::is_hex_id;

use super::probes;
use super::record::Record;
use super::tasks::{is_recent, task_of_container};
use crate::fact::{Property, Subject};
use crate::json::{each, entries, name, text};

const CONFIG: [&str; 10] = [
    "Cmd",
    "Entrypoint",
    "Env",
    "Healthcheck",
    "Labels",
    "StopSignal",
    "StopTimeout",
    "Tty",
    "User",
    "WorkingDir",
];
const HOST_CONFIG: [&str; 17] = [
    "CapAdd",
    "CapDrop",
    "CpuShares",
    "Devices",
    "Dns",
    "ExtraHosts",
    "GroupAdd",
    "LogConfig",
    "Memory",
    "NanoCpus",
    "PidsLimit",
    "PortBindings",
    "Privileged",
    "ReadonlyRootfs",
    "SecurityOpt",
    "Sysctls",
    "Tmpfs",
];
pub(super) const SHORT_ID: usize = 12;
/// The networks on which containers have no names.
const WITHOUT_NAMES: [&str; 4] = ["bridge", "host", "none", "ingress"];

impl Record {
    pub(super) fn add_container(&mut self, container: &Value) {
        let subject = &Subject::Container(name(container).to_owned());
        let path = Path::new("containers").join(text(container, "Id"));
        self.paths.insert(subject.to_string(), path);
        self.add(subject, Property::Exists);
        self.add(
            subject,
            Property::ImageId(text(container, "Image").to_owned()),
        );
        let host = &container["HostConfig"];
        for key in CONFIG {
            self.add(subject, setting(key, &container["Config"][key]));
        }
        for key in HOST_CONFIG {
            self.add(subject, setting(key, &host[key]));
        }
        let policy = host["RestartPolicy"]["Name"]
            .as_str()
            .filter(|name| *name != "no");
        self.add(subject, setting("RestartPolicy", &json!(policy)));
        for mount in each(&container["Mounts"]).filter(|mount| mount["Type"] != "tmpfs") {
            let source = if mount["Type"] == "volume" {
                "Name"
            } else {
                "Source"
            };
            let mount = Property::Mount {
                target: text(mount, "Destination").to_owned(),
                source: text(mount, source).to_owned(),
                is_writable: mount["RW"] == true,
            };
            self.add(subject, mount);
        }
        let state = &container["State"];
        if container["RestartCount"].as_u64() > Some(0) && is_recent(text(state, "FinishedAt")) {
            self.unstable.insert(subject.clone());
        }
        if is_running(container) {
            self.add(subject, Property::Runs);
            self.add_connections(subject, container);
            self.add_ports(subject, container);
        } else if state["Status"] != "restarting" && !text(state, "Error").is_empty() {
            self.unstarted.insert(subject.clone());
        } else if state["Status"] == "exited" && state["ExitCode"] == 0 {
            self.ended.insert(subject.clone());
        }
    }

    /// The rest of a task is in its service's spec, which the migration does not touch.
    pub(super) fn add_task_container(&mut self, task: &Subject, container: &Value) {
        let state = &container["State"];
        if is_running(container) {
            self.add(task, Property::RunsHere);
            self.add(task, Property::ImageId(text(container, "Image").to_owned()));
            self.add_ports(task, container);
        } else if !self.has_swarm() && is_recent(text(state, "FinishedAt")) {
            let outcome = if state["ExitCode"] == 0 {
                &mut self.ended
            } else {
                &mut self.unstable
            };
            outcome.insert(task.clone());
        }
    }

    fn add_connections(&mut self, subject: &Subject, container: &Value) {
        for (network, endpoint) in entries(&container["NetworkSettings"]["Networks"]) {
            self.add(
                subject,
                Property::Connected {
                    network: network.clone(),
                },
            );
            // On a swarm's network, dockerd shows an assigned address as if the user had chosen it.
            if !is_hex_id(text(endpoint, "NetworkID")) {
                continue;
            }
            for (chosen, actual) in [
                ("IPv4Address", "IPAddress"),
                ("IPv6Address", "GlobalIPv6Address"),
            ] {
                if !text(&endpoint["IPAMConfig"], chosen).is_empty() {
                    let address = Property::StaticAddress {
                        network: network.clone(),
                        address: text(endpoint, actual).to_owned(),
                    };
                    self.add(subject, address);
                }
            }
        }
    }

    fn add_ports(&mut self, subject: &Subject, container: &Value) {
        for (port, bindings) in entries(&container["NetworkSettings"]["Ports"]) {
            // Some releases do not show it.
            for binding in each(bindings).filter(|binding| binding["HostIp"] != "::") {
                let mut configured = each(&container["HostConfig"]["PortBindings"][port]);
                let is_configured =
                    configured.any(|wanted| wanted["HostPort"] == binding["HostPort"]);
                let host_port = if is_configured {
                    text(binding, "HostPort")
                } else {
                    ""
                };
                let published = format!("{}:{host_port}->{port}", text(binding, "HostIp"));
                self.add(subject, Property::Publishes(published));
            }
        }
        for port in probes::listening(container) {
            self.add(subject, Property::Listens(port));
        }
    }

    pub(super) fn add_names(&mut self, containers: &[Value]) {
        let running = containers.iter().filter(|container| is_running(container));
        let questions = Vec::from_iter(running.map(|container| (container, names_of(container))));
        for ((container, _), resolved) in questions.iter().zip(probes::resolve_all(&questions)) {
            let subject = task_of_container(container)
                .unwrap_or_else(|| Subject::Container(name(container).to_owned()));
            for name in resolved {
                self.add(&subject, Property::Name(name));
            }
        }
    }
}

fn is_running(container: &Value) -> bool {
    matches!(text(&container["State"], "Status"), "running" | "paused")
}

/// The names by which others should reach a container: its own and its aliases, or those of its service.
fn names_of(container: &Value) -> Vec<String> {
    let networks = entries(&container["NetworkSettings"]["Networks"]);
    let mut names = Vec::new();
    for (_, endpoint) in networks.filter(|(network, _)| !WITHOUT_NAMES.contains(&network.as_str()))
    {
        match crate::json::service(container) {
            Some(service) => names.push(service),
            None => {
                names.push(name(container));
                names.extend(each(&endpoint["Aliases"]).filter_map(Value::as_str));
            }
        }
    }
    // The engine adds the beginning of the ID.
    names.retain(|name| name.len() != SHORT_ID || !text(container, "Id").starts_with(name));
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(str::to_owned).collect()
}

pub(super) fn setting(name: &str, value: &Value) -> Property {
    let digest = Sha256::digest(plain(value).to_string());
    Property::Setting {
        name: name.to_owned(),
        digest: hex::encode(&digest[..8]),
    }
}

/// Null for all zero values, which some releases leave out, and with the keys of objects in order.
fn plain(value: &Value) -> Value {
    let plain = match value {
        Value::Array(list) => list.iter().map(plain).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, field)| (key, plain(field)));
            json!(BTreeMap::from_iter(
                fields.filter(|(_, field)| !field.is_null())
            ))
        }
        other => other.clone(),
    };
    if [json!(""), json!(0), json!(false), json!([]), json!({})].contains(&plain) {
        Value::Null
    } else {
        plain
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fact::Fact;

    #[test]
    fn only_what_was_configured_is_compared_and_no_setting_is_shown() {
        let db = json!({
            "Name": "/db",
            "State": {"Status": "running"},
            "Config": {"Env": ["PASSWORD=old"], "Labels": null},
            "HostConfig": {"PortBindings": {"80/tcp": [{"HostPort": "8080"}], "81/tcp": [{"HostPort": ""}]}},
            "Mounts": [{"Type": "volume", "Name": "data", "Source": "/old", "Destination": "/d"}],
            "NetworkSettings": {
                "Ports": {
                    "80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "8080"}],
                    "81/tcp": [{"HostIp": "0.0.0.0", "HostPort": "32768"}],
                },
                "Networks": {
                    "fixed": {"NetworkID": "1".repeat(64), "IPAMConfig": {"IPv4Address": "10.0.0.9"}, "IPAddress": "10.0.0.9"},
                    "free": {"NetworkID": "2".repeat(64), "IPAddress": "10.1.0.2"},
                },
            },
        });
        let record = |container: &Value| {
            let mut record = Record::default();
            record.add_container(container);
            record
        };
        for (pointer, value, expected) in [
            ("/Config/Labels", json!({}), ""),
            ("/Mounts/0/Source", json!("/new"), ""),
            (
                "/NetworkSettings/Ports/81~1tcp/0/HostPort",
                json!("32769"),
                "",
            ),
            (
                "/NetworkSettings/Networks/free/IPAddress",
                json!("10.1.0.3"),
                "",
            ),
            ("/State", json!({"Status": "exited", "ExitCode": 0}), ""),
            (
                "/State",
                json!({"Status": "exited", "ExitCode": 1}),
                "does not run",
            ),
            ("/Config/Env", json!([]), "has another value of Env"),
            (
                "/Mounts/0/Name",
                json!("empty"),
                "has lost its mount data:/d:ro",
            ),
            (
                "/NetworkSettings/Ports/80~1tcp/0/HostIp",
                json!("0.0.0.0"),
                "does not publish 127.0.0.1:8080->80/tcp",
            ),
            (
                "/NetworkSettings/Networks/fixed/IPAddress",
                json!("10.0.0.2"),
                "has lost its address 10.0.0.9 on fixed",
            ),
        ] {
            let mut after = db.clone();
            *after.pointer_mut(pointer).unwrap() = value;
            let differences = record(&db).differences(&record(&after));
            let text: String = differences.iter().map(Fact::as_difference).collect();
            assert_eq!(text.trim_start_matches("The container db "), expected);
        }
    }
}
