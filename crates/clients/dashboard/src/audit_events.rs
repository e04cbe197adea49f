//! Describes engine requests for the audit log: "changed the image of site to nginx:2".

use http::Method;
use serde_json::Value;
use skep_objects::api::route::{AuditInput, RoutePolicy};

use crate::request_path::engine_path;

/// Object kinds: the path segment, and the noun for the log.
const KINDS: &[(&str, &str)] = &[
    ("services", "service"),
    ("containers", "container"),
    ("networks", "network"),
    ("volumes", "volume"),
    ("secrets", "secret"),
    ("configs", "config"),
    ("images", "image"),
    ("nodes", "node"),
    ("certificates", "certificate"),
];

/// Last words of paths, and what was done to the object before them.
const VERBS: &[(&str, &str)] = &[
    ("start", "started"),
    ("stop", "stopped"),
    ("restart", "restarted"),
    ("kill", "killed"),
    ("pause", "paused"),
    ("unpause", "resumed"),
    ("wait", "waited for"),
    ("rename", "renamed"),
    ("archive", "copied files into"),
    ("exec", "ran a command in"),
    ("attach", "attached to"),
    ("forward", "connected to a port of"),
    ("connect", "connected a container to"),
    ("disconnect", "disconnected a container from"),
    ("rebalance", "rebalanced"),
    ("push", "pushed"),
    ("tag", "tagged"),
    ("update", "changed"),
];

const IMAGE: &str = "/TaskTemplate/ContainerSpec/Image";
const REPLICAS: &str = "/Mode/Replicated/Replicas";

/// Other parts of a service's spec, and their names in the log.
const SETTINGS: &[(&str, &str)] = &[
    ("/TaskTemplate/ContainerSpec/Env", "variables"),
    ("/TaskTemplate/ContainerSpec/Command", "command"),
    ("/TaskTemplate/ContainerSpec/Args", "command"),
    ("/TaskTemplate/ContainerSpec/Mounts", "volumes"),
    ("/TaskTemplate/ContainerSpec/Secrets", "secrets"),
    ("/TaskTemplate/ContainerSpec/Configs", "configs"),
    ("/TaskTemplate/ContainerSpec/Healthcheck", "health check"),
    ("/TaskTemplate/ContainerSpec/Labels", "labels"),
    ("/TaskTemplate/Resources", "limits"),
    ("/TaskTemplate/Placement", "placement"),
    ("/TaskTemplate/Networks", "networks"),
    ("/TaskTemplate/RestartPolicy", "restart policy"),
    ("/EndpointSpec", "ports"),
    ("/UpdateConfig", "update settings"),
    ("/Labels", "labels"),
];

/// The path of the object that a request is about, to be asked for its name before it changes.
pub(crate) fn object_path(path: &str) -> Option<String> {
    let asked = engine_path(path);
    if asked.starts_with("system/") {
        return Some(format!("/{}", path.split_once("/engine/")?.0));
    }
    let mut parts = asked.split('/');
    let (kind, id) = (parts.next()?, parts.next()?);
    let is_named = matches!(kind, "volumes" | "images");
    let is_known = KINDS.iter().any(|(known, _)| *known == kind);
    let json = if kind == "containers" { "/json" } else { "" };
    let engine = path.strip_suffix(asked).unwrap_or_default();
    (is_known && !is_named).then(|| format!("/{engine}{kind}/{id}{json}"))
}

/// Describes a request in the past tense. `before` is the object before the change, `body` the request body.
pub(crate) fn describe(
    policy: Option<&RoutePolicy>,
    method: &Method,
    path: &str,
    query: &str,
    before: &Value,
    body: &Value,
) -> String {
    let asked = engine_path(path);
    if let Some(text) = policy.and_then(|it| it.audit) {
        let is_about_node = asked.starts_with("system/");
        let id = if is_about_node { path } else { asked }.split('/').nth(1);
        let name = &name_of(before, id.as_slice());
        let query = &Vec::from_iter(url::form_urlencoded::parse(query.as_bytes()).into_owned());
        let what = text(&AuditInput {
            request: &format!("{method} {asked}"),
            name,
            query,
            body,
        });
        return match is_about_node && asked != path {
            true => format!("{what} on the node {name}"),
            false => what,
        };
    }
    let parts: Vec<&str> = asked.split('/').collect();
    let (kind, rest) = parts.split_first().unwrap_or((&"", &[]));
    let Some((_, noun)) = KINDS.iter().find(|(known, _)| known == kind) else {
        return other(method, asked);
    };
    let field = |name: &str| parameter(query, name);
    match rest {
        _ if method == Method::DELETE => format!("removed the {noun} {}", name_of(before, rest)),
        ["create"] if *kind == "images" => {
            let tag = Some(field("tag")).filter(|tag| !tag.is_empty());
            let tag = tag.map_or_else(String::new, |tag| format!(":{tag}"));
            format!("pulled the image {}{tag}", field("fromImage"))
        }
        ["create"] => {
            let name = body.get("Name").and_then(Value::as_str).map(str::to_owned);
            let name = name.unwrap_or_else(|| field("name"));
            format!("created the {noun} {name}").trim_end().to_owned()
        }
        ["prune"] => format!("pruned unused {noun}s"),
        [name @ .., "archive"] if method == Method::GET => {
            format!("copied files from the {noun} {}", name_of(before, name))
        }
        ["load"] => "loaded images".to_owned(),
        [id, "update"] if *kind == "services" => {
            service_change(&name_of(before, &[id]), &before["Spec"], body, query)
        }
        [id, "update"] if *kind == "nodes" => node_change(&name_of(before, &[id]), before, body),
        [name @ .., verb] => match VERBS.iter().find(|(known, _)| known == verb) {
            Some((_, done)) => format!("{done} the {noun} {}", name_of(before, name)),
            None => other(method, asked),
        },
        [] => other(method, asked),
    }
}

/// Describes a request that the user's role does not allow.
pub(crate) fn denied(policy: Option<&RoutePolicy>, method: &Method, path: &str) -> String {
    let own = policy.map_or("", |it| it.operation);
    let operation = match engine_path(path).split('/').collect::<Vec<_>>()[..] {
        [_, name, ..] if !own.is_empty() => own.replace("{}", name),
        ["services", name, "forward"] => format!("port forwarding to {name}"),
        ["containers", name, "exec"] => format!("a command in {name}"),
        ["containers", name, "archive"] => format!("copying files of {name}"),
        _ => return format!("{method} {path}"),
    };
    format!("{operation} ({method} {path})")
}

/// The first value of a query parameter, decoded as the engine does.
fn parameter(query: &str, name: &str) -> String {
    let mut pairs = url::form_urlencoded::parse(query.as_bytes());
    let found = pairs.find(|(known, _)| known == name);
    found
        .map(|(_, value)| value.into_owned())
        .unwrap_or_default()
}

/// Requests that are about no object.
fn other(method: &Method, path: &str) -> String {
    match path {
        "swarm/init" => "created a swarm".to_owned(),
        "swarm/leave" => "made the node leave its swarm".to_owned(),
        "swarm/update" => "changed the settings of the swarm".to_owned(),
        "build" => "started a build".to_owned(),
        "grpc" => "connected to the builder".to_owned(),
        "session" => "opened a build session".to_owned(),
        "auth" => "tested registry credentials".to_owned(),
        _ if path.starts_with("exec/") => "ran a command in a container".to_owned(),
        _ => format!("requested {method} {path}"),
    }
}

/// The name of an object, or what the path has for it.
fn name_of(object: &Value, rest: &[&str]) -> String {
    let places = ["/Spec/Name", "/Description/Hostname", "/Name", "/Domains/0"];
    let mut names = places
        .iter()
        .filter_map(|place| object.pointer(place)?.as_str())
        .filter(|name| !name.is_empty());
    match names.next() {
        Some(name) => name.trim_start_matches('/').to_owned(),
        // Names of images have slashes.
        None => rest.join("/"),
    }
}

fn service_change(name: &str, before: &Value, after: &Value, query: &str) -> String {
    if parameter(query, "rollback") == "previous" {
        return format!("rolled back {name}");
    }
    let differs = |place: &str| {
        let value = |spec: &Value| {
            spec.pointer(place)
                .filter(|value| !is_empty(value))
                .cloned()
        };
        value(before) != value(after)
    };
    let mut said = Vec::new();
    if differs(IMAGE) {
        let image = after
            .pointer(IMAGE)
            .and_then(Value::as_str)
            .unwrap_or_default();
        let image = image.split('@').next().unwrap_or_default();
        said.push(format!("changed the image of {name} to {image}"));
    }
    if differs(REPLICAS) {
        let count = |spec: &Value| spec.pointer(REPLICAS).and_then(Value::as_u64).unwrap_or(0);
        said.push(format!(
            "scaled {name} from {} to {}",
            count(before),
            count(after)
        ));
    }
    let mut settings: Vec<&str> = Vec::new();
    for (place, word) in SETTINGS {
        if differs(place) && !settings.contains(word) {
            settings.push(word);
        }
    }
    if !settings.is_empty() {
        said.push(format!("changed {} of {name}", settings.join(", ")));
    }
    if said.is_empty() && differs("/TaskTemplate/ForceUpdate") {
        said.push(format!("restarted {name}"));
    }
    match said.is_empty() {
        true => format!("changed the service {name}"),
        false => said.join(", "),
    }
}

/// What Go leaves out, or writes as nothing.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(all) => all.is_empty(),
        Value::Object(all) => all.values().all(is_empty),
        Value::Bool(value) => !value,
        Value::Number(value) => value.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
    }
}

fn node_change(name: &str, before: &Value, after: &Value) -> String {
    let before = &before["Spec"];
    if before["Availability"] != after["Availability"] {
        return match after["Availability"].as_str() {
            Some("drain") => format!("drained the node {name}"),
            Some("pause") => format!("paused the node {name}"),
            _ => format!("activated the node {name}"),
        };
    }
    match after["Role"].as_str() {
        Some(role) if before["Role"] != after["Role"] => format!("made the node {name} a {role}"),
        _ => format!("changed the labels of the node {name}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn said(method: Method, target: &str, before: &Value, body: &Value) -> String {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        describe(None, &method, path, query, before, body)
    }

    fn by_feature(path: &str, before: &Value) -> String {
        let policy = RoutePolicy {
            name: "",
            role: skep_objects::api::role::Role::Admin,
            audit: Some(|it| format!("did {} with {}", it.get("digest"), it.name)),
            audits_body: false,
            operation: "",
        };
        describe(
            Some(&policy),
            &Method::POST,
            path,
            "digest=%34c",
            before,
            &Value::Null,
        )
    }

    #[test]
    fn requests_are_described_in_plain_words() {
        let site = |image: &str, replicas: u64, force: u64| {
            json!({
                "Name": "site",
                "Mode": {"Replicated": {"Replicas": replicas}},
                "TaskTemplate": {"ContainerSpec": {"Image": image}, "ForceUpdate": force},
            })
        };
        let before = json!({"ID": "x", "Spec": site("nginx:1@sha256:0", 2, 0)});
        for (target, body, expect) in [
            (
                "services/x/update?version=1",
                site("nginx:2", 2, 0),
                "changed the image of site to nginx:2",
            ),
            (
                "services/x/update?x=rollback=previous",
                site("nginx:1@sha256:0", 4, 0),
                "scaled site from 2 to 4",
            ),
            (
                "services/x/update",
                site("nginx:1@sha256:0", 2, 1),
                "restarted site",
            ),
            (
                "services/x/update?%72ollback=previous",
                site("a", 2, 1),
                "rolled back site",
            ),
            (
                "services/create",
                json!({"Name": "new"}),
                "created the service new",
            ),
            (
                "services/x/rebalance",
                Value::Null,
                "rebalanced the service site",
            ),
            (
                "images/create?fromImage=a%2Fb&tag=1",
                Value::Null,
                "pulled the image a/b:1",
            ),
            ("containers/prune", Value::Null, "pruned unused containers"),
            ("swarm/init", Value::Null, "created a swarm"),
            ("somewhere/new", Value::Null, "requested POST somewhere/new"),
        ] {
            assert_eq!(said(Method::POST, target, &before, &body), expect);
        }
    }

    #[test]
    fn objects_are_named_by_their_state_or_their_path() {
        let container = json!({"Name": "/db"});
        let path = "nodes/n/engine/containers/c/restart";
        assert_eq!(
            said(Method::POST, path, &container, &Value::Null),
            "restarted the container db"
        );
        assert_eq!(
            object_path(path).as_deref(),
            Some("/nodes/n/engine/containers/c/json")
        );
        assert_eq!(
            said(Method::DELETE, "images/a/b:1", &Value::Null, &Value::Null),
            "removed the image a/b:1"
        );
        assert_eq!(
            by_feature("services/gone/run", &Value::Null),
            "did 4c with gone"
        );
    }

    #[test]
    fn nodes_are_named_by_their_hosts() {
        let node = json!({"Description": {"Hostname": "h1"}, "Spec": {"Availability": "active", "Role": "worker"}});
        let drained = json!({"Availability": "drain", "Role": "worker"});
        assert_eq!(
            said(Method::POST, "nodes/n/update", &node, &drained),
            "drained the node h1"
        );
        assert_eq!(object_path("nodes/n/update").as_deref(), Some("/nodes/n"));
        let install = "nodes/n/engine/system/upgrade/install";
        assert_eq!(object_path(install).as_deref(), Some("/nodes/n"));
        assert_eq!(by_feature(install, &node), "did 4c with h1 on the node h1");
        assert_eq!(object_path("volumes/v"), None);
    }
}
