//! What managers answer, row by row: status codes, error texts, filters, versions, and what is
//! never shown. The services have images that nobody has, so that nothing runs.

mod labels;
mod secrets;
mod services;
mod tasks;

use serde_json::{Value, json};
use skep_testkit::{Cluster, Host, eventually};

use secrets::{configs, secrets, what_needs_a_plugin};
use services::{credentials, services};
use tasks::{events, logs, rebalancing, tasks};

/// The answer's status and its text.
fn call(host: &Host, method: &str, path: &str, body: Option<&Value>) -> (u16, Value) {
    let answer = host.api(method, path, body).unwrap();
    let text = answer.text();
    let body = serde_json::from_str(&text).unwrap_or(Value::String(text));
    (answer.status, body)
}

fn get(host: &Host, path: &str) -> Value {
    let (status, body) = call(host, "GET", path, None);
    assert_eq!(status, 200, "{path}: {body}");
    body
}

fn made(host: &Host, path: &str, body: &Value) -> String {
    let (status, answer) = call(host, "POST", path, Some(body));
    assert_eq!(status, 201, "{path}: {answer}");
    let id = answer.get("ID").or(answer.get("Id")).unwrap();
    id.as_str().unwrap().to_owned()
}

fn refused(host: &Host, method: &str, path: &str, body: Option<&Value>, status: u16, text: &str) {
    let (code, answer) = call(host, method, path, body);
    let message = answer["message"].as_str().unwrap_or_default().to_owned();
    assert_eq!((code, message.as_str()), (status, text), "{method} {path}");
}

fn filters(filters: &Value) -> String {
    let text = filters.to_string();
    let hex = text.bytes().map(|byte| format!("%{byte:02x}"));
    format!("filters={}", hex.collect::<String>())
}

/// Names, or ids, of what a list shows.
fn listed(host: &Host, path: &str, wanted: &Value) -> Vec<String> {
    let rows = get(host, &format!("{path}?{}", filters(wanted)));
    let name = |row: &Value| {
        let name = row["Spec"]["Name"].as_str().or(row["ID"].as_str());
        name.unwrap().to_owned()
    };
    let mut names: Vec<String> = rows.as_array().unwrap().iter().map(name).collect();
    names.sort();
    names
}

fn service(name: &str) -> Value {
    json!({
        "Name": name,
        "Labels": {"tier": name},
        "TaskTemplate": {"ContainerSpec": {"Image": "registry.invalid/none:1"},
            "Placement": {"Constraints": ["node.labels.none==1"]}},
        "Mode": {"Replicated": {"Replicas": 2}},
    })
}

fn version(host: &Host, path: &str) -> u64 {
    get(host, path)["Version"]["Index"].as_u64().unwrap()
}

/// Replaces a spec; the leader's loops may change the object between the look and the write.
fn updated(host: &Host, path: &str, query: &str, spec: &Value) -> Value {
    eventually(path, || {
        let now = version(host, path);
        let update = format!("{path}/update?version={now}{query}");
        match call(host, "POST", &update, Some(spec)) {
            (200, answer) => Ok(answer),
            (_, refusal) => Err(refusal.to_string()),
        }
    })
}

#[test]
fn managers_answer_as_docker_s_do() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let host = &cluster.hosts[0];
    services(host);
    credentials(host);
    tasks(host);
    secrets(host);
    configs(host);
    what_needs_a_plugin(host);
    logs(host);
    events(host);
    rebalancing(host);
    labels::misspelt_labels_are_refused(host);
}

#[test]
fn the_only_manager_answers_about_nodes_as_docker_s_does() {
    // Not the standard cluster: it checks that the last manager can be neither demoted nor removed.
    let cluster = Cluster::managers(1)
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let host = &cluster.hosts[0];
    let id = get(host, "/nodes")[0]["ID"].as_str().unwrap().to_owned();
    refused(host, "GET", "/nodes/none", None, 404, "node none not found");
    for path in ["nodes", "services", "tasks", "secrets", "configs"] {
        let path = format!("/{path}?{}", filters(&json!({"color": ["red"]})));
        refused(host, "GET", &path, None, 400, "invalid filter 'color'");
    }
    let path = format!("/nodes?{}", filters(&json!({"role": ["chief"]})));
    refused(
        host,
        "GET",
        &path,
        None,
        400,
        "Invalid role filter: 'chief'",
    );
    let this = [id.clone()];
    for (wanted, expect) in [
        (json!({"id": [&id[..5]]}), &this[..]),
        (json!({"role": {"manager": true}}), &this[..]),
        (json!({"role": ["worker"]}), &[][..]),
        (json!({"membership": ["accepted"]}), &this[..]),
        (json!({"node.label": ["zone"]}), &[][..]),
    ] {
        let rows = get(host, &format!("/nodes?{}", filters(&wanted)));
        let ids: Vec<_> = rows
            .as_array()
            .unwrap()
            .iter()
            .map(|n| n["ID"].clone())
            .collect();
        assert_eq!(ids, expect, "{wanted}");
    }
    let mut spec = get(host, &format!("/nodes/{id}"))["Spec"].clone();
    let update = format!("/nodes/{id}/update");
    let stale = format!("{update}?version=1");
    refused(
        host,
        "POST",
        &stale,
        Some(&spec),
        500,
        "rpc error: code = Unknown desc = update out of sequence",
    );
    spec["Role"] = "worker".into();
    let now = version(host, &format!("/nodes/{id}"));
    refused(
        host,
        "POST",
        &format!("{update}?version={now}"),
        Some(&spec),
        400,
        "rpc error: code = FailedPrecondition desc = attempting to demote the last manager of the swarm",
    );
    refused(
        host,
        "DELETE",
        &format!("/nodes/{id}?force=1"),
        None,
        400,
        &format!(
            "rpc error: code = FailedPrecondition desc = node {id} is a cluster manager and is \
            a member of the raft cluster. Demote it first"
        ),
    );
}
