//! What bad input gets: Docker's status and text, and nothing half done.

use std::process::{Command, Stdio};

use serde_json::{Value, json};
use skep_testkit::{Host, upload};

use crate::hardship::{IMAGE, ask, hosts, import, one_host, run};

/// Expects a refusal with this status, whose text contains this.
#[track_caller]
fn refuses(host: &Host, method: &str, path: &str, body: &Value, status: u16, text: &str) {
    let body = Some(body).filter(|body| !body.is_null());
    let answer = host.api(method, path, body).unwrap();
    let message = answer.json()["message"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    assert!(
        answer.status == status && message.contains(text),
        "{method} {path}: wanted {status} {text:?}, got {} {}",
        answer.status,
        answer.text()
    );
}

#[test]
fn a_host_refuses_what_makes_no_sense_and_does_nothing_of_it() {
    let mut lab = one_host();
    let host = &lab.hosts[0];
    settings_that_cannot_be_are_refused(host);
    a_missing_network_is_found_at_the_start_at_the_latest(host);
    a_port_that_is_taken_is_refused_until_it_is_free(host);
    damaged_archives_leave_no_image(host);
    crate::hardship::assert_no_leaks(&mut lab);
}

const CREATE_BAD: &str = "/containers/create?name=bad";

/// A container with this host configuration.
fn container(host_config: Value) -> Value {
    json!({"Image": IMAGE, "Cmd": ["true"], "HostConfig": host_config})
}

fn settings_that_cannot_be_are_refused(host: &Host) {
    let nothing = json!({"Image": "nothing"});
    let text = "No such image: nothing:latest";
    refuses(host, "POST", CREATE_BAD, &nothing, 404, text);
    let bind = json!({"Mounts": [{"Type": "bind", "Source": "/not/here", "Target": "/x"}]});
    for (host_config, text) in [
        (
            bind,
            "invalid mount config for type \"bind\": bind source path does not exist: /not/here",
        ),
        (
            json!({"Binds": ["va:/x", "vb:/x"]}),
            "Duplicate mount point: /x",
        ),
        (
            json!({"RestartPolicy": {"Name": "sometimes"}}),
            "invalid restart policy: unknown policy 'sometimes'",
        ),
        (
            json!({"Runtime": "nothing"}),
            "unknown or invalid runtime name: nothing",
        ),
        (
            json!({"Memory": 1000}),
            "Minimum memory limit allowed is 6MB",
        ),
    ] {
        let body = container(host_config);
        refuses(host, "POST", CREATE_BAD, &body, 400, text);
    }
    ask(host, "GET", "/containers/bad/json", None, 404);
}

fn a_missing_network_is_found_at_the_start_at_the_latest(host: &Host) {
    let text = "network nowhere not found";
    let body = container(json!({"NetworkMode": "nowhere"}));
    let made = host.api("POST", CREATE_BAD, Some(&body)).unwrap();
    if made.status == 201 {
        let start = "/containers/bad/start";
        refuses(host, "POST", start, &Value::Null, 404, text);
        ask(host, "DELETE", "/containers/bad", None, 204);
    } else {
        assert_eq!(made.status, 404, "{}", made.text());
        assert!(made.text().contains(text), "{}", made.text());
    }
}

fn a_port_that_is_taken_is_refused_until_it_is_free(host: &Host) {
    let published = json!({"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}});
    run(host, "first", published.clone());
    let mut second = container(published);
    second["HostConfig"]["RestartPolicy"] = json!({"Name": "always"});
    let path = "/containers/create?name=second";
    ask(host, "POST", path, Some(second), 201);
    let start = "/containers/second/start";
    let text = "Bind for 0.0.0.0:8080 failed: port is already allocated";
    refuses(host, "POST", start, &Value::Null, 500, text);
    assert_eq!(crate::hardship::state(host, "second")["Status"], "created");
    ask(host, "POST", "/containers/first/stop?t=0", None, 204);
    ask(host, "POST", start, None, 204);
    for name in ["first", "second"] {
        let path = format!("/containers/{name}?force=1");
        ask(host, "DELETE", &path, None, 204);
    }
}

fn damaged_archives_leave_no_image(host: &Host) {
    let load = |body: &[u8]| {
        let answer = upload(&host.socket(), "/images/load", body).unwrap();
        format!("{} {}", answer.status, answer.text())
    };
    let save = format!("/images/{IMAGE}/get");
    let whole = host.api("GET", &save, None).unwrap().body;
    let middle = whole.len() / 2;
    let mut corrupt = whole.clone();
    corrupt[middle..middle + 64]
        .iter_mut()
        .for_each(|byte| *byte ^= 0xff);
    ask(host, "DELETE", &format!("/images/{IMAGE}"), None, 200);
    let text = load(&corrupt);
    assert!(text.contains("sha256:"), "{text}");
    for body in [&whole[..middle], b"no archive at all", b""] {
        let text = load(body);
        let is_refused = !text.starts_with("200") || text.contains("errorDetail");
        assert!(is_refused, "{text}");
    }
    ask(host, "GET", &format!("/images/{IMAGE}/json"), None, 404);
}

#[test]
fn bodies_that_are_no_json_or_of_the_wrong_type_are_refused_everywhere() {
    let lab = one_host();
    let host = &lab.hosts[0];
    run(host, "here", json!({}));
    let paths = [
        "/containers/create",
        "/containers/here/exec",
        "/containers/here/update",
        "/volumes/create",
        "/networks/create",
        "/networks/bridge/connect",
        "/networks/bridge/disconnect",
        "/swarm/init",
        "/swarm/join",
    ];
    for path in paths {
        for body in [
            &b"nonsense"[..],
            b"{\"half\":",
            b"[]",
            b"\"text\"",
            b"{} {}",
        ] {
            let answer = crate::hardship::daemon_flags::post_json(host, path, body);
            assert_eq!(
                answer.status,
                400,
                "{path} {}: {}",
                String::from_utf8_lossy(body),
                answer.text()
            );
        }
    }
    ask(host, "DELETE", "/containers/here?force=1", None, 204);
}

#[test]
fn a_swarm_refuses_strangers_and_a_host_a_second_swarm() {
    let mut lab = hosts(2);
    for host in &mut lab.hosts {
        host.start().unwrap();
    }
    import(&lab.hosts[0]);
    let (manager, other) = (&lab.hosts[0], &lab.hosts[1]);
    let address = manager.address.to_string();
    let init = json!({"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": address, "Spec": {}});
    ask(manager, "POST", "/swarm/init", Some(init.clone()), 200);
    let swarm = ask(manager, "GET", "/swarm", None, 200);
    let token = swarm["JoinTokens"]["Worker"].as_str().unwrap();
    who_has_no_token_does_not_join(other, token, &address);

    let join = join_request(other, token, &format!("{address}:2377"));
    ask(other, "POST", "/swarm/join", Some(join.clone()), 200);
    let again = "This node is already part of a swarm.";
    refuses(other, "POST", "/swarm/join", &join, 503, again);
    refuses(other, "POST", "/swarm/init", &init, 503, again);
    refuses(manager, "POST", "/swarm/init", &init, 503, again);
    services_that_cannot_be_are_refused(manager);

    let leave = "/swarm/leave";
    let text = "leaving deletes the swarm";
    refuses(manager, "POST", leave, &Value::Null, 503, text);
    ask(other, "POST", leave, None, 200);
    ask(manager, "POST", "/swarm/leave?force=1", None, 200);
    let text = "This node is not part of a swarm";
    refuses(manager, "POST", leave, &Value::Null, 503, text);
    let text = "This node is not a swarm manager.";
    refuses(manager, "GET", "/services", &Value::Null, 503, text);
}

fn join_request(host: &Host, token: &str, remote: &str) -> Value {
    json!({
        "ListenAddr": "0.0.0.0:2377",
        "AdvertiseAddr": host.address.to_string(),
        "RemoteAddrs": [remote],
        "JoinToken": token,
    })
}

fn who_has_no_token_does_not_join(host: &Host, token: &str, address: &str) {
    let parts: Vec<&str> = token.split('-').collect();
    let (digest, secret) = (parts[2], parts[3]);
    let wrong_secret = format!("SWMTKN-1-{digest}-{}", "0".repeat(secret.len()));
    let wrong_digest = format!("SWMTKN-1-{}-{secret}", "1".repeat(digest.len()));
    let remote = format!("{address}:2377");
    let nobody = format!("{address}:2399");
    let refused = format!(
        "rpc error: code = Unavailable desc = connection error: desc = \"transport: Error while \
         dialing: dial tcp {nobody}: connect: connection refused\""
    );
    for (token, remote, status, text) in [
        (
            wrong_secret.as_str(),
            &remote,
            400,
            "A valid join token is necessary to join this cluster",
        ),
        (
            wrong_digest.as_str(),
            &remote,
            500,
            "remote CA does not match fingerprint. Expected: ",
        ),
        ("nonsense", &remote, 400, "invalid join token"),
        (token, &nobody, 503, refused.as_str()),
    ] {
        let request = join_request(host, token, remote);
        refuses(host, "POST", "/swarm/join", &request, status, text);
    }
    let info = ask(host, "GET", "/info", None, 200);
    assert_eq!(info["Swarm"]["LocalNodeState"], "inactive");
}

fn services_that_cannot_be_are_refused(manager: &Host) {
    let create = "/services/create";
    let service = |more: Value| {
        let mut body = json!({"Name": "bad", "TaskTemplate": {"ContainerSpec": {"Image": IMAGE}}});
        for (key, value) in more.as_object().unwrap() {
            body["TaskTemplate"][key] = value.clone();
        }
        body
    };
    let constraint = json!({"Placement": {"Constraints": ["node.role=manager"]}});
    refuses(
        manager,
        "POST",
        create,
        &service(constraint),
        400,
        "constraint",
    );
    let network = json!({"Networks": [{"Target": "nowhere"}]});
    refuses(
        manager,
        "POST",
        create,
        &service(network),
        404,
        "network nowhere not found",
    );
    ask(
        manager,
        "POST",
        "/networks/create",
        Some(json!({"Name": "local1"})),
        201,
    );
    let local = json!({"Networks": [{"Target": "local1"}]});
    refuses(
        manager,
        "POST",
        create,
        &service(local),
        403,
        "cannot be used with services",
    );
    ask(manager, "DELETE", "/networks/local1", None, 204);
    let missing = json!({"ContainerSpec": {"Image": IMAGE, "Secrets": [{
        "SecretID": "none", "SecretName": "none", "File": {"Name": "x", "UID": "0", "GID": "0", "Mode": 292},
    }]}});
    refuses(
        manager,
        "POST",
        create,
        &service(missing),
        400,
        "secret not found: none",
    );
    refuses(
        manager,
        "POST",
        create,
        &service(json!({"ContainerSpec": {}})),
        400,
        "image",
    );
    refuses(
        manager,
        "POST",
        "/services/none/update?version=1",
        &service(json!({})),
        404,
        "service none not found",
    );
    let list = ask(manager, "GET", "/services", None, 200);
    assert_eq!(list, json!([]), "nothing half done");
}

#[test]
fn a_second_daemon_on_the_same_directory_is_refused() {
    let lab = one_host();
    let host = &lab.hosts[0];
    let mut second = Command::new(env!("CARGO_BIN_EXE_skep"));
    second
        .arg("daemon")
        .arg("--data-root")
        .arg(host.data_root());
    second.arg("--exec-root").arg(host.dir.join("other-run"));
    second.args([
        "--host",
        &format!("unix://{}", host.dir.join("other.sock").display()),
    ]);
    let output = second.stdin(Stdio::null()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{text}");
    let wanted = format!(
        "the directory {} is in use by another daemon (process ",
        host.data_root().display()
    );
    assert!(text.contains(&wanted), "{text}");
    ask(host, "GET", "/info", None, 200);
}
