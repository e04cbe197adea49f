//! Tasks, their logs and events, and rebalancing.

use serde_json::{Value, json};
use skep_testkit::{Host, eventually};

use crate::swarm_api::{call, filters, get, made, refused, service};

pub fn tasks(host: &Host) {
    let why = "no suitable node (scheduling constraints not satisfied on 5 nodes)";
    let of_web = format!(
        "/tasks?{}",
        filters(&json!({"service": ["web"], "desired-state": ["running"]}))
    );
    eventually("tasks say why they wait", || {
        let answer = get(host, &of_web);
        let tasks = answer.as_array().unwrap();
        let all = tasks.iter().all(|task| task["Status"]["Err"] == why);
        (all && tasks.len() == 2)
            .then_some(())
            .ok_or_else(|| answer.to_string())
    });
    let tasks = get(host, &of_web);
    let first = tasks
        .as_array()
        .unwrap()
        .iter()
        .find(|task| task["Slot"] == 1)
        .unwrap();
    let id = first["ID"].as_str().unwrap();
    assert_eq!(first["Status"]["State"], "pending");
    assert_eq!(get(host, &format!("/tasks/{id}"))["ID"], id);
    assert_eq!(get(host, &format!("/tasks/web.1.{id}"))["ID"], id);
    for (wanted, expect) in [
        (json!({"name": ["web.1"], "desired-state": ["running"]}), 1),
        (json!({"id": [id]}), 1),
        (json!({"service": ["web"], "_up-to-date": ["true"]}), 2),
        (
            json!({"service": ["web", "api"], "desired-state": ["running"]}),
            4,
        ),
        (json!({"node": ["self"], "service": ["web"]}), 0),
        (json!({"label": ["none"]}), 0),
    ] {
        let wanted = wanted
            .to_string()
            .replace("\"self\"", &get(host, "/nodes")[0]["ID"].to_string());
        let wanted: Value = serde_json::from_str(&wanted).unwrap();
        let rows = get(host, &format!("/tasks?{}", filters(&wanted)));
        assert_eq!(rows.as_array().unwrap().len(), expect, "{wanted}");
    }
    let path = format!("/tasks?{}", filters(&json!({"desired-state": ["happy"]})));
    refused(
        host,
        "GET",
        &path,
        None,
        400,
        "Invalid desired_state filter: 'happy'",
    );
    refused(host, "GET", "/tasks/none", None, 404, "task none not found");
}

pub fn logs(host: &Host) {
    refused(
        host,
        "GET",
        "/services/web/logs",
        None,
        400,
        "Bad parameters: you must choose at least one stream",
    );
    let answer = host
        .api("GET", "/services/web/logs?stdout=1&stderr=1", None)
        .unwrap();
    assert_eq!(answer.status, 200);
    assert_eq!(
        answer.body.first(),
        Some(&3),
        "an error in the stream: {}",
        answer.text()
    );
    let text = answer.text();
    let says = "Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log \
                stream. some logs could not be retrieved for the following reasons: task ";
    assert!(
        text.contains(says) && text.contains(" has not been scheduled"),
        "{text}"
    );
}

pub fn events(host: &Host) {
    let path = format!(
        "/events?since=0&until=4000000000&{}",
        filters(&json!({"scope": ["swarm"]}))
    );
    // The stream ends a second from now: what happened in this one is in it.
    let until = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_secs()
        + 1;
    let path = path.replace("4000000000", &until.to_string());
    let told = host.api("GET", &path, None).unwrap().text();
    let told: Vec<Value> = told
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let has = |kind: &str, action: &str, name: &str, attribute: Option<(&str, &str)>| {
        told.iter().any(|event| {
            event["Type"] == kind
                && event["Action"] == action
                && event["Actor"]["Attributes"]["name"] == name
                && attribute.is_none_or(|(key, value)| event["Actor"]["Attributes"][key] == value)
        })
    };
    assert!(has("service", "create", "web", None), "{told:#?}");
    assert!(
        has("service", "update", "web", Some(("replicas.new", "3"))),
        "{told:#?}"
    );
    let rolled_back = Some(("updatestate.new", "rollback_completed"));
    assert!(has("service", "update", "web", rolled_back), "{told:#?}");
    assert!(has("service", "remove", "private", None), "{told:#?}");
    assert!(has("secret", "create", "pass", None) && has("secret", "remove", "pass", None));
    assert!(has("config", "create", "c7", None) && has("config", "remove", "c7", None));
    assert!(told.iter().all(|event| event["Type"] != "task"));
}

pub fn rebalancing(host: &Host) {
    let answer = call(host, "POST", "/services/web/rebalance", None);
    assert_eq!(answer, (200, json!({"Warnings": null})));
    assert_eq!(call(host, "POST", "/services/web/rebalance", None), answer);
    let mut global = service("everywhere");
    global["Mode"] = json!({"Global": {}});
    made(host, "/services/create", &global);
    refused(
        host,
        "POST",
        "/services/everywhere/rebalance",
        None,
        400,
        "service everywhere cannot be rebalanced: only replicated services have tasks that can move",
    );
    refused(
        host,
        "POST",
        "/services/none/rebalance",
        None,
        404,
        "service none not found",
    );
}
