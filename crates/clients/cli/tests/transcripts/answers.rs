//! What the canned daemon answers.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

pub struct CannedAnswer {
    pub status: u16,
    pub headers: Vec<(&'static str, String)>,
    pub body: Vec<u8>,
}

impl CannedAnswer {
    fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        let json = ("Content-Type", "application/json".to_owned());
        Self {
            status,
            headers: vec![json],
            body: body.into(),
        }
    }

    fn error(status: u16, message: &str) -> Self {
        Self::new(status, serde_json::json!({"message": message}).to_string())
    }
}

/// A file of the answers, with `"@unix-60"` and `"@rfc-60"` as times before now.
fn file(answers: &Path, name: &str) -> CannedAnswer {
    let path: PathBuf = answers.join(name);
    let text = std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs();
    let mut told = String::new();
    for part in text.split_inclusive('"') {
        match part
            .strip_suffix('"')
            .and_then(|part| part.strip_prefix('@'))
            .and_then(|part| part.split_once('-'))
        {
            Some(("unix", ago)) => {
                told.pop();
                told += &(now - ago.parse::<u64>().unwrap()).to_string();
            }
            Some(("rfc", ago)) => {
                let then = i64::try_from(now - ago.parse::<u64>().unwrap()).unwrap();
                let then = OffsetDateTime::from_unix_timestamp(then).unwrap();
                told += &(then.format(&Rfc3339).unwrap() + "\"");
            }
            _ => told += part,
        }
    }
    CannedAnswer::new(200, told)
}

/// A frame of a multiplexed stream.
fn frame(kind: u8, text: &str) -> Vec<u8> {
    let length = u32::try_from(text.len()).unwrap().to_be_bytes();
    [&[kind, 0, 0, 0], &length[..], text.as_bytes()].concat()
}

/// An archive with one file and one folder.
fn archive() -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    let mut head = tar::Header::new_gnu();
    head.set_size(6);
    head.set_mode(0o644);
    head.set_cksum();
    builder
        .append_data(&mut head, "hello.txt", &b"hello\n"[..])
        .unwrap();
    builder.into_inner().unwrap()
}

/// The answer to a request. Names that contain `missing` are not there; `refused` is.
pub fn answer(method: &str, path: &str, query: &str, body: &[u8], answers: &Path) -> CannedAnswer {
    let parts: Vec<&str> = path.split('/').collect();
    let kind = parts[0].trim_end_matches('s');
    let name = parts.get(1).copied().unwrap_or_default();
    if path.contains("missing")
        || query.contains("missing") && !query.contains("condition") && method != "GET"
    {
        let text = match kind {
            "image" => "No such image: missing:latest".to_owned(),
            "container" => "No such container: missing".to_owned(),
            "network" => "network missing not found".to_owned(),
            "volume" => "get missing: no such volume".to_owned(),
            kind => format!("{kind} missing not found"),
        };
        return CannedAnswer::error(404, &text);
    }
    if name == "refused" {
        return CannedAnswer::error(409, "You cannot do that to refused: it is busy");
    }
    match (method, parts.as_slice()) {
        ("GET" | "HEAD", ["containers", ..]) => container(&parts, query, answers),
        ("GET" | "HEAD", _) => object(&parts, query, answers),
        _ => change(method, &parts, query, body, answers),
    }
}

fn container(parts: &[&str], query: &str, answers: &Path) -> CannedAnswer {
    match parts {
        ["containers", "json"] => file(answers, "containers.json"),
        ["containers", _, "export"] => CannedAnswer::new(200, "a tar"),
        ["containers", "stopped", "json"] => file(answers, "stopped.json"),
        ["containers", _, "json"] => file(answers, "container.json"),
        ["containers", id, "stats"] => {
            let mut answer = file(answers, "stats.json");
            let text = String::from_utf8(answer.body).unwrap().replace('\n', " ");
            let head = format!(
                "{{\"id\": \"{id:0<64}\", \"name\": \"/{}\",",
                &id[..id.len().min(6)]
            );
            answer.body = (text.replacen('{', &head, 1) + "\n").into_bytes();
            answer
        }
        ["containers", _, "top"] => file(answers, "top.json"),
        ["containers", _, "changes"] => file(answers, "changes.json"),
        ["containers", _, "logs"] => CannedAnswer {
            status: 200,
            headers: vec![(
                "Content-Type",
                "application/vnd.docker.multiplexed-stream".to_owned(),
            )],
            body: [frame(1, "out\n"), frame(2, "err\n")].concat(),
        },
        ["containers", _, "archive"] => {
            use base64::Engine as _;
            let is_dir = query.contains("dir");
            let mode = if is_dir { 2_147_484_141_u64 } else { 420 };
            let stat = serde_json::json!({"name": if is_dir { "dir" } else { "hello.txt" }, "size": 6, "mode": mode, "mtime": "2026-11-23T06:17:53Z", "linkTarget": ""});
            let stat = base64::engine::general_purpose::STANDARD.encode(stat.to_string());
            let mut answer = CannedAnswer::new(200, archive());
            answer.headers = vec![
                ("Content-Type", "application/x-tar".to_owned()),
                ("X-Docker-Container-Path-Stat", stat),
            ];
            answer
        }
        _ => CannedAnswer::error(404, "page not found"),
    }
}

/// What is asked of all else.
fn object(parts: &[&str], query: &str, answers: &Path) -> CannedAnswer {
    match parts {
        ["_ping"] => CannedAnswer::new(200, "OK"),
        ["version" | "info" | "swarm" | "networks" | "volumes"] => file(answers, &format!("{}.json", parts[0])),
        ["system", "df"] => file(answers, "df.json"),
        ["events"] if !query.contains("until") => CannedAnswer::new(200, ""),
        ["events"] => file(answers, "events.json"),
        ["nodes", id] => CannedAnswer::new(200, serde_json::json!({"ID": id, "Version": {"Index": 1},
            "CreatedAt": "2026-11-23T06:17:53Z", "UpdatedAt": "2026-11-23T06:17:53Z",
            "Spec": {"Labels": {"a": "<b&c>"}, "Role": "worker", "Availability": "active"},
            "Description": {"Hostname": id, "Platform": {}, "Resources": {}, "Engine": {}, "TLSInfo": {}}, "Status": {"State": "ready"}}).to_string()),
        ["tasks"] if query.contains("sick") => CannedAnswer::error(500, "the tasks cannot be told"),
        ["tasks"] if query.contains("idle") => CannedAnswer::new(200, "[]"),
        ["tasks"] => CannedAnswer::new(200, serde_json::json!([{"ID": "t1t1t1t1t1t1t1", "ServiceID": "s1", "NodeID": "busy", "Slot": 1,
            "Spec": {"ContainerSpec": {"Image": "nginx:1"}}, "DesiredState": "running",
            "Status": {"State": "running", "Timestamp": "2006-11-23T06:17:53Z"}}]).to_string()),
        ["services" | "secrets" | "configs"] => CannedAnswer::new(200, "[]"),
        ["services", id] => CannedAnswer::new(200, serde_json::json!({"ID": id, "Spec": {"Name": "web"}}).to_string()),
        ["images", "json"] => file(answers, "images.json"),
        ["images", "search"] => file(answers, "search.json"),
        ["images", "get"] | ["images", _, "get"] => CannedAnswer::new(200, "a tar"),
        ["images", .., "json"] => file(answers, "image.json"),
        ["images", .., "history"] => file(answers, "history.json"),
        ["networks", "ingress"] => file(answers, "network-ingress.json"),
        ["networks", _] if query.contains("verbose") => file(answers, "network-verbose.json"),
        ["networks" | "volumes", _] => file(answers, &format!("{}.json", parts[0].trim_end_matches('s'))),
        ["exec", _, "json"] => CannedAnswer::new(200, "{\"ID\":\"e1\",\"Running\":false,\"ExitCode\":5}"),
        ["distribution", ..] => CannedAnswer::error(401, "denied"),
        _ => CannedAnswer::error(404, "page not found"),
    }
}

/// The answer to a request that makes, changes or removes something.
fn change(method: &str, parts: &[&str], query: &str, body: &[u8], answers: &Path) -> CannedAnswer {
    let body_text = String::from_utf8_lossy(body);
    match (method, parts) {
        ("POST", ["containers", "create"]) if body_text.contains("\"Image\":\"missing") => CannedAnswer::error(404, "No such image: missing:latest"),
        ("POST", ["containers", "create"]) => CannedAnswer::new(201, serde_json::json!({"Id": "c0".repeat(32), "Warnings": if body_text.contains("warn") { vec!["something is odd"] } else { vec![] }}).to_string()),
        ("POST", ["containers", _, "attach"]) => CannedAnswer::new(101, [frame(1, "hello\n"), frame(2, "oops\n")].concat()),
        ("POST", ["containers", "slow", "wait"]) => CannedAnswer::new(200, "{\"StatusCode\":137}"),
        ("POST", ["containers", _, "wait"]) => CannedAnswer::new(200, "{\"StatusCode\":3}"),
        ("POST", ["containers", _, "exec"]) => CannedAnswer::new(201, "{\"Id\":\"e1\"}"),
        ("POST", ["exec", _, "start"]) => CannedAnswer::new(101, frame(1, "executed\n")),
        ("POST", ["containers", _, "update"]) => CannedAnswer::new(200, "{\"Warnings\":[\"a warning\"]}"),
        ("POST", ["commit"]) => CannedAnswer::new(201, format!("{{\"Id\":\"sha256:{}\"}}", "ab".repeat(32))),
        ("POST", ["containers", "prune"]) => CannedAnswer::new(200, "{\"ContainersDeleted\":[\"aaa\",\"bbb\"],\"SpaceReclaimed\":2048}"),
        ("POST", ["images", "prune"]) => CannedAnswer::new(200, "{\"ImagesDeleted\":[{\"Untagged\":\"a:1\"},{\"Deleted\":\"sha256:abcd\"}],\"SpaceReclaimed\":1000}"),
        ("POST", ["networks", "prune"]) => CannedAnswer::new(200, "{\"NetworksDeleted\":[\"n1\"]}"),
        ("POST", ["volumes", "prune"]) => CannedAnswer::new(200, "{\"VolumesDeleted\":[\"v1\"],\"SpaceReclaimed\":3000000}"),
        ("POST", ["build", "prune"]) => CannedAnswer::new(200, "{\"CachesDeleted\":[\"b1\"],\"SpaceReclaimed\":5}"),
        ("POST", ["auth"]) if body_text.contains("wrong") => CannedAnswer::error(401, "Get \"https://registry.example/v2/\": unauthorized: incorrect username or password"),
        ("POST", ["auth"]) => CannedAnswer::new(200, "{\"IdentityToken\":\"\",\"Status\":\"Login Succeeded\"}"),
        ("POST", ["services", "create"]) => CannedAnswer::new(201, "{\"ID\":\"0123456789abcdefghijklmno\"}"),
        ("POST", ["networks", "create"]) => CannedAnswer::new(201, "{\"Id\":\"0123456789abcdef\",\"Warning\":\"\"}"),
        ("POST", ["volumes", "create"]) => {
            let name = serde_json::from_slice::<serde_json::Value>(body).unwrap()["Name"].as_str().unwrap_or_default().to_owned();
            CannedAnswer::new(201, serde_json::json!({"Name": if name.is_empty() { "random".to_owned() } else { name }, "Driver": "local"}).to_string())
        }
        ("POST", ["images", "load"]) => CannedAnswer::new(200, "{\"stream\":\"Loaded image: a:1\\n\"}\n"),
        ("POST", ["images", "create"]) if query.contains("fromSrc") => CannedAnswer::new(200, "{\"status\":\"sha256:abcd\"}\n"),
        ("POST", ["images", "create"]) => file(answers, "pull.json"),
        ("POST", ["images", .., "push"]) => file(answers, "push.json"),
        ("POST", ["images", .., "tag"]) => CannedAnswer::new(201, ""),
        ("DELETE", ["images", ..]) => CannedAnswer::new(200, "[{\"Untagged\":\"a:1\"},{\"Untagged\":\"a@sha256:12\"},{\"Deleted\":\"sha256:abcd\"}]"),
        ("POST" | "PUT" | "DELETE", _) => CannedAnswer::new(204, ""),
        _ => CannedAnswer::error(404, "page not found"),
    }
}
