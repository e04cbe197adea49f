//! Secrets, configs, and what would need a plugin.

use std::collections::BTreeMap;

use serde_json::json;
use skep_testkit::{Host, eventually};

use crate::swarm_api::{call, filters, get, listed, made, refused, service, version};

pub fn secrets(host: &Host) {
    let secret = json!({"Name": "pass", "Labels": {"a": "b"}, "Data": "aGVsbG8="});
    let id = made(host, "/secrets/create", &secret);
    refused(
        host,
        "POST",
        "/secrets/create",
        Some(&secret),
        409,
        "rpc error: code = AlreadyExists desc = secret pass already exists",
    );
    let shown = get(host, "/secrets/pass");
    assert_eq!(shown["Spec"], json!({"Name": "pass", "Labels": {"a": "b"}}));
    assert_eq!(
        listed(host, "/secrets", &json!({"name": ["pa"], "label": ["a"]})),
        ["pass"]
    );
    assert!(listed(host, "/secrets", &json!({"names": ["pa"]})).is_empty());
    let path = format!(
        "/secrets/pass/update?version={}",
        version(host, "/secrets/pass")
    );
    let other = json!({"Name": "pass", "Data": "b3RoZXI="});
    refused(
        host,
        "POST",
        &path,
        Some(&other),
        400,
        "rpc error: code = InvalidArgument desc = only updates to Labels are allowed",
    );
    let labels = json!({"Name": "pass", "Labels": {"c": "d"}});
    assert_eq!(call(host, "POST", &path, Some(&labels)).0, 200);
    assert_eq!(
        get(host, &format!("/secrets/{id}"))["Spec"]["Labels"],
        json!({"c": "d"})
    );
    let mut user = service("user");
    let target = json!({"Name": "pass", "UID": "0", "GID": "0", "Mode": 292});
    user["TaskTemplate"]["ContainerSpec"]["Secrets"] =
        json!([{"File": target, "SecretID": id, "SecretName": "pass"}]);
    made(host, "/services/create", &user);
    refused(
        host,
        "DELETE",
        "/secrets/pass",
        None,
        400,
        "rpc error: code = InvalidArgument desc = secret 'pass' is in use by the following service: user",
    );
    user["Name"] = "other".into();
    user["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["SecretID"] = "gone".into();
    refused(
        host,
        "POST",
        "/services/create",
        Some(&user),
        400,
        "rpc error: code = InvalidArgument desc = secret not found: pass",
    );
    assert_eq!(
        call(host, "DELETE", "/services/user", None),
        (200, "".into())
    );
    assert_eq!(
        call(host, "DELETE", "/secrets/pass", None),
        (204, "".into())
    );
    refused(
        host,
        "DELETE",
        "/secrets/pass",
        None,
        404,
        "secret pass not found",
    );
}

pub fn configs(host: &Host) {
    let config = |name: &str| json!({"Name": name, "Data": "aGVsbG8="});
    let mut beginnings: BTreeMap<String, usize> = BTreeMap::new();
    for number in 0..40 {
        let id = made(host, "/configs/create", &config(&format!("c{number}")));
        *beginnings.entry(id[..1].to_owned()).or_default() += 1;
    }
    assert_eq!(get(host, "/configs/c7")["Spec"]["Data"], "aGVsbG8=");
    // More ids than letters to begin with.
    let (letter, count) = beginnings.iter().find(|(_, count)| **count > 1).unwrap();
    refused(
        host,
        "GET",
        &format!("/configs/{letter}"),
        None,
        400,
        &format!("config {letter} is ambiguous ({count} matches found)"),
    );
    refused(
        host,
        "POST",
        "/configs/create",
        Some(&json!({"Name": "empty"})),
        400,
        "rpc error: code = InvalidArgument desc = config data must be larger than 0 and less than 1024000 bytes",
    );
    refused(
        host,
        "POST",
        "/configs/create",
        Some(&config("-bad-")),
        400,
        "rpc error: code = InvalidArgument desc = invalid name, only 64 [a-zA-Z0-9-_.] characters \
         allowed, and the start and end character must be [a-zA-Z0-9]",
    );
    assert_eq!(call(host, "DELETE", "/configs/c7", None), (204, "".into()));
}

/// Tasks without a node have no logs, and the stream says so.
/// Refused by name, with what to do instead, and nothing is made.
pub fn what_needs_a_plugin(host: &Host) {
    let volume = "a cluster volume needs a storage driver (CSI): name one with --driver";
    let said = host
        .docker(&["volume", "create", "--type", "block", "v"])
        .refused();
    assert!(said.contains(volume), "{said}");
    assert_eq!(get(host, "/volumes")["Volumes"], json!([]));

    let mut user = service("clustered");
    let mount = json!({"Type": "cluster", "Source": "group:g", "Target": "/d"});
    user["TaskTemplate"]["ContainerSpec"]["Mounts"] = json!([mount]);
    user["TaskTemplate"]["Placement"] = json!({});
    made(host, "/services/create", &user);
    eventually("its tasks say what they wait for", || {
        let tasks = get(
            host,
            &format!("/tasks?{}", filters(&json!({"service": ["clustered"]}))),
        );
        let said = tasks[0]["Status"]["Err"].as_str().unwrap_or_default();
        if said.contains("cannot fulfill requested CSI volume mounts") {
            Ok(())
        } else {
            Err(tasks.to_string())
        }
    });
    assert_eq!(call(host, "DELETE", "/services/clustered", None).0, 200);
}
