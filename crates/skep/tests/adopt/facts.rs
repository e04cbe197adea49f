//! Everything that an engine reports about a host, except the differences that the manual names: file paths, and what
//! belongs to one run.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::adopt::docker_host::{DockerHost, output};

/// Fields that are not expected to survive a migration.
const OWN: [&str; 22] = [
    // Places of files.
    "GraphDriver",
    "HostnamePath",
    "HostsPath",
    "LogPath",
    "Mountpoint",
    "ResolvConfPath",
    "SandboxID",
    "SandboxKey",
    // One run.
    "EndpointID",
    "FinishedAt",
    "Health",
    "Pid",
    "StartedAt",
    "Status",
    // Storage drivers count differently, and images do not know of which step they came.
    "Size",
    "VirtualSize",
    "Parent",
    "ParentId",
    // Fields that came to the API after release 20.10, or went from it.
    "DNSNames",
    "GwPriority",
    "KernelMemory",
    "KernelMemoryTCP",
];
/// Addresses that an engine chose, by the order of starts.
const CHOSEN: [&str; 3] = ["IPAddress", "MacAddress", "IPv4Address"];
/// The only network where an address was asked for.
const FIXED: &str = "back";

pub type Facts = BTreeMap<String, Value>;

/// What a host has. The containers are named, everything else is found.
pub fn everything(host: &DockerHost, of_skep: bool, names: &[&str]) -> Facts {
    let mut all = Facts::new();
    let list = host.ask(of_skep, "/v1.41/containers/json?all=1");
    for name in names {
        let mut container = plain(&host.ask(of_skep, &format!("/v1.41/containers/{name}/json")));
        forget_chosen(&mut container["NetworkSettings"]);
        // That of its files.
        container["Driver"].take();
        all.insert(format!("container {name}"), container);
        let mut listed = list.as_array().unwrap().iter();
        let called = json!(format!("/{name}"));
        let listed = listed.find(|it| it["Names"].as_array().unwrap().contains(&called));
        let listed = listed.unwrap();
        let fields = ["Id", "Image", "ImageID", "Command", "Created", "Ports"];
        let fields = [&fields[..], &["Labels", "State"]].concat();
        all.insert(
            format!("{name} in the list"),
            plain(&picked(listed, &fields)),
        );
        if listed["Names"] != json!(["/quiet"]) {
            all.insert(format!("logs of {name}"), logs(host, of_skep, name));
        }
    }
    for network in host.ask(of_skep, "/v1.41/networks").as_array().unwrap() {
        let mut fields = vec!["Name", "Driver", "Labels", "Internal", "Scope", "Options"];
        // dockerd re-creates the default bridge at each start.
        if network["Name"] != "bridge" {
            fields.extend(["Id", "Created"]);
        }
        let mut about = picked(network, &fields);
        about["IPAM"] = network["IPAM"].clone();
        for subnet in about["IPAM"]["Config"].as_array_mut().into_iter().flatten() {
            // Until its next start dockerd does not show those that it chose.
            subnet["Gateway"].take();
        }
        all.insert(format!("network {}", network["Name"]), plain(&about));
    }
    let volumes = host.ask(of_skep, "/v1.41/volumes")["Volumes"].take();
    for volume in volumes.as_array().into_iter().flatten() {
        let about = plain(&picked(volume, &["Name", "Driver", "Options"]));
        all.insert(format!("volume {}", volume["Name"]), about);
    }
    for image in host.ask(of_skep, "/v1.41/images/json").as_array().unwrap() {
        all.insert(format!("image {}", image["RepoTags"]), plain(image));
    }
    all
}

fn logs(host: &DockerHost, of_skep: bool, name: &str) -> Value {
    let logs = ["logs", "-t", name];
    let logs = match of_skep {
        true => host.host().docker(&logs).ok(),
        false => output(host.command("docker", &logs)),
    };
    json!(logs.trim_end())
}

fn picked(value: &Value, fields: &[&str]) -> Value {
    let fields = fields
        .iter()
        .map(|key| ((*key).to_owned(), value[*key].clone()));
    Value::Object(fields.collect())
}

/// Without what is one engine's own, and without fields that say nothing: some leave them out.
fn plain(value: &Value) -> Value {
    let Value::Object(fields) = value else {
        return match value {
            Value::Array(list) => list.iter().map(plain).collect(),
            other => other.clone(),
        };
    };
    let fields = fields
        .iter()
        .filter(|(name, _)| !OWN.contains(&name.as_str()));
    let fields = fields.map(|(name, value)| (name.clone(), plain(value)));
    let mut fields: Map<String, Value> = fields.filter(|(_, value)| !is_empty(value)).collect();
    if fields.get("Type") == Some(&json!("volume")) {
        fields.remove("Source");
    }
    // Two names of one network.
    if fields.get("NetworkMode") == Some(&json!("default")) {
        fields["NetworkMode"] = json!("bridge");
    }
    for unordered in ["Mounts", "Aliases", "Ports", "RepoTags"] {
        if let Some(Value::Array(list)) = fields.get_mut(unordered) {
            list.sort_by_key(Value::to_string);
        }
    }
    Value::Object(fields)
}

fn is_empty(value: &Value) -> bool {
    let empty = [json!(null), json!(""), json!([]), json!({}), json!(0)];
    empty.contains(value) || value == &json!(false)
}

fn forget_chosen(settings: &mut Value) {
    let forget =
        |fields: &mut Map<String, Value>| fields.retain(|name, _| !CHOSEN.contains(&name.as_str()));
    let networks = settings["Networks"].as_object_mut();
    for (name, endpoint) in networks.into_iter().flatten() {
        let endpoint = endpoint.as_object_mut().unwrap();
        if name != FIXED {
            forget(endpoint);
        }
        if name == "bridge" {
            endpoint.remove("NetworkID");
        }
    }
    forget(settings.as_object_mut().unwrap());
}

pub fn assert_same(before: &Facts, after: &Facts) {
    let keys: Vec<_> = before.keys().collect();
    assert_eq!(keys, after.keys().collect::<Vec<_>>());
    for (what, value) in before {
        assert_eq!(value, &after[what], "{what}");
    }
}
