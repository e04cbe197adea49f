//! Services: filters, versions, updates, and credentials that are never shown.

use serde_json::json;
use skep_testkit::{Host, eventually};

use crate::swarm_api::{call, filters, get, listed, made, refused, service, updated, version};

pub fn services(host: &Host) {
    let web = made(host, "/services/create", &service("web"));
    made(host, "/services/create", &service("api"));
    refused(
        host,
        "POST",
        "/services/create",
        Some(&service("web")),
        409,
        "rpc error: code = AlreadyExists desc = name conflicts with an existing object: service web already exists",
    );
    refused(
        host,
        "GET",
        "/services/none",
        None,
        404,
        "service none not found",
    );
    for (wanted, expect) in [
        (json!({"name": ["w"]}), &["web"][..]),
        (json!({"name": ["w", "a"]}), &["api", "web"][..]),
        (json!({"label": ["tier"]}), &["api", "web"][..]),
        (json!({"label": ["tier=web"]}), &["web"][..]),
        (json!({"mode": ["global"]}), &[][..]),
        (json!({"mode": ["replicated"], "id": [&web]}), &["web"][..]),
        (json!({"runtime": ["plugin"]}), &[][..]),
    ] {
        assert_eq!(listed(host, "/services", &wanted), expect, "{wanted}");
    }
    let row = get(
        host,
        &format!("/services?status=1&{}", filters(&json!({"name": ["web"]}))),
    );
    let counts = json!({"RunningTasks": 0, "DesiredTasks": 2, "CompletedTasks": 0});
    assert_eq!(row[0]["ServiceStatus"], counts);
    let defaults = get(host, "/services/web?insertDefaults=true");
    assert_eq!(defaults["Spec"]["UpdateConfig"]["FailureAction"], "pause");

    updates_of_services(host, &web);
}

fn updates_of_services(host: &Host, web: &str) {
    let now = version(host, "/services/web");
    let path = format!("/services/web/update?version={now}");
    refused(
        host,
        "POST",
        &path,
        Some(&service("other")),
        501,
        "rpc error: code = Unimplemented desc = renaming services is not supported",
    );
    let mut global = service("web");
    global["Mode"] = json!({"Global": {}});
    refused(
        host,
        "POST",
        &path,
        Some(&global),
        501,
        "rpc error: code = Unimplemented desc = service mode change is not allowed",
    );
    let back = format!("{path}&rollback=previous");
    refused(
        host,
        "POST",
        &back,
        Some(&service("web")),
        400,
        &format!(
            "rpc error: code = FailedPrecondition desc = service {web} does not have a previous spec"
        ),
    );
    // Keys in any case, as Go reads them.
    let mut body = service("web");
    body["tasktemplate"] = body["TaskTemplate"].take();
    body.as_object_mut().unwrap().remove("TaskTemplate");
    body["MODE"] = json!({"replicated": {"replicas": 3}});
    body.as_object_mut().unwrap().remove("Mode");
    let answer = updated(host, "/services/web", "", &body);
    assert_eq!(answer, json!({"Warnings": null}));
    refused(
        host,
        "POST",
        &path,
        Some(&service("web")),
        500,
        "rpc error: code = Unknown desc = update out of sequence",
    );
    let after = get(host, "/services/web");
    assert_eq!(after["Spec"]["Mode"]["Replicated"]["Replicas"], 3);
    assert_eq!(after["PreviousSpec"]["Mode"]["Replicated"]["Replicas"], 2);
    updated(host, "/services/web", "&rollback=previous", &body);
    let after = get(host, "/services/web");
    assert_eq!(after["Spec"]["Mode"]["Replicated"]["Replicas"], 2);
    assert_eq!(after["PreviousSpec"]["Mode"]["Replicated"]["Replicas"], 3);
    eventually("the rollback is done", || {
        let status = get(host, "/services/web")["UpdateStatus"].clone();
        let done = status["State"] == "rollback_completed";
        done.then_some(()).ok_or_else(|| status.to_string())
    });
}

pub fn credentials(host: &Host) {
    let header = ("X-Registry-Auth", "eyJ1c2VybmFtZSI6Im1lIn0");
    let answer = host.api_with(
        "POST",
        "/services/create",
        header,
        Some(&service("private")),
    );
    assert_eq!(answer.unwrap().status, 201);
    let mut spec = service("private");
    spec["TaskTemplate"]["ForceUpdate"] = 1.into();
    updated(host, "/services/private", "", &spec);
    for path in [
        "/services",
        "/services/private",
        "/services/private?insertDefaults=1",
        "/tasks",
    ] {
        let shown = get(host, path).to_string();
        assert!(
            !shown.contains(header.1) && !shown.contains("RegistryAuth"),
            "{path}"
        );
    }
    let path = format!(
        "/services/private/update?version={}",
        version(host, "/services/private")
    );
    let path = format!("{path}&registryAuthFrom=somewhere");
    refused(
        host,
        "POST",
        &path,
        Some(&spec),
        500,
        "unsupported registryAuthFrom value",
    );
    assert_eq!(call(host, "DELETE", "/services/private", None).0, 200);
}
