//! Tests the HTTP providers against stand-ins that hold one RRset of the zone `a.test`.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use serde_json::{Value, json};

use super::{assert_fails, client, serve, without_dns};
use crate::{Provider, Records};

/// Answers a request line and a body, given the quoted values of the RRset. `None` is status 404.
type StandIn = fn(&str, &str, &mut Vec<String>) -> Option<String>;

const NAME: &str = "_acme-challenge.www.a.test";
const APIS: [(&str, &str, StandIn); 5] = [
    ("cloudflare", "Bearer hush", cloudflare),
    ("digitalocean", "Bearer hush", digitalocean),
    ("hetzner", "Bearer hush", hetzner),
    ("desec", "Token hush", desec),
    ("route53", "AWS4-HMAC-SHA256 Credential=AKID/", route53),
];

fn field(body: &str, pointer: &str) -> Option<String> {
    let body: Value = serde_json::from_str(body).ok()?;
    Some(body.pointer(pointer)?.as_str()?.to_owned())
}

fn cloudflare(line: &str, body: &str, values: &mut Vec<String>) -> Option<String> {
    let mut result = Vec::new();
    match line.split_once(" /zones/z/dns_records") {
        None if line == "GET /zones?name=a.test" => result.push(json!({ "id": "z" })),
        None => assert!(line.starts_with("GET /zones?name=")),
        Some(("POST", "")) if field(body, "/name")? == NAME => {
            values.push(field(body, "/content")?)
        }
        Some(("DELETE", id)) => values.retain(|it| hex::encode(it) != id[1..]),
        Some(("GET", query)) if query.contains(NAME) => {
            let record = |it| json!({ "id": hex::encode(it), "content": it });
            result.extend(values.iter().map(record));
        }
        Some(_) => return None,
    }
    Some(json!({ "success": true, "result": result }).to_string())
}

fn digitalocean(line: &str, body: &str, values: &mut Vec<String>) -> Option<String> {
    match line.split_once(" /domains/a.test")? {
        ("GET", query) => assert!(query.is_empty() || query.contains(NAME)),
        ("POST", "/records") if field(body, "/name")? == "_acme-challenge.www" => {
            values.push(format!("{:?}", field(body, "/data")?))
        }
        ("DELETE", path) => values.retain(|it| path != format!("/records/{}", it.len())),
        _ => return None,
    }
    let record = |it: &String| json!({ "id": it.len(), "data": it.trim_matches('"') });
    Some(json!({ "domain_records": Value::from_iter(values.iter().map(record)) }).to_string())
}

fn hetzner(line: &str, body: &str, values: &mut Vec<String>) -> Option<String> {
    let action = |status| Some(json!({ "action": { "id": 7, "status": status } }).to_string());
    if matches!(line, "GET /zones/a.test" | "GET /actions/7") {
        return action("success");
    }
    let value = field(body, "/records/0/value");
    match line.split_once(" /zones/a.test/rrsets/_acme-challenge.www/TXT")? {
        ("POST", "/actions/add_records") => values.push(value?),
        ("POST", "/actions/remove_records") => values.retain(|it| Some(it) != value.as_ref()),
        ("GET", "") if !values.is_empty() => {
            let records: Value = values.iter().map(|it| json!({ "value": it })).collect();
            return Some(json!({ "rrset": { "records": records } }).to_string());
        }
        _ => return None,
    }
    action("running")
}

fn desec(line: &str, body: &str, values: &mut Vec<String>) -> Option<String> {
    if let Some(name) = line.strip_prefix("GET /domains/?owns_qname=") {
        let domain = (name == NAME).then(|| json!({ "name": "a.test", "minimum_ttl": 3600 }));
        return Some(Value::from_iter(domain).to_string());
    }
    match line.split_once(" /domains/a.test/rrsets/")? {
        ("GET", "_acme-challenge.www/TXT/") if !values.is_empty() => {}
        ("PUT", "") if field(body, "/0/subname")? == "_acme-challenge.www" => {
            assert!(body.contains("\"ttl\":3600"));
            *values = (0..)
                .map_while(|it| field(body, &format!("/0/records/{it}")))
                .collect();
        }
        _ => return None,
    }
    Some(json!({ "ttl": 3600, "records": values }).to_string())
}

fn route53(line: &str, body: &str, values: &mut Vec<String>) -> Option<String> {
    let info = |it| format!("<ChangeInfo><Id>/change/C</Id><Status>{it}</Status></ChangeInfo>");
    let xml = match line.split('?').next()? {
        "GET /hostedzonesbyname" if line.contains("www") => "<HostedZones/>".to_owned(),
        "GET /hostedzonesbyname" => {
            let zones = [("P", true), ("Z", false)].map(|(id, is_private)| {
                format!(
                    "<HostedZone><Id>/hostedzone/{id}</Id><Name>a.test.</Name>\
                     <Config><PrivateZone>{is_private}</PrivateZone></Config></HostedZone>"
                )
            });
            format!("<HostedZones>{}</HostedZones>", zones.join("\n"))
        }
        "GET /hostedzone/Z/rrset" => {
            let (name, values) = match values.is_empty() {
                true => ("z.a.test", vec!["\"next\"".to_owned()]),
                false => (NAME, values.clone()),
            };
            let record = |it| format!("<ResourceRecord><Value>{it}</Value></ResourceRecord>");
            format!(
                "<ResourceRecordSets><ResourceRecordSet><Name>{name}.</Name><Type>TXT</Type><TTL>9</TTL>\
                 <ResourceRecords>{}</ResourceRecords></ResourceRecordSet></ResourceRecordSets>",
                values
                    .iter()
                    .map(record)
                    .collect::<String>()
                    .replace('"', "&quot;")
            )
        }
        "POST /hostedzone/Z/rrset/" => {
            for change in body.split("<Action>").skip(1) {
                let listed = change.split("<Value>").skip(1);
                let listed = listed.map(|it| it.split('<').next().unwrap().to_owned());
                if change.starts_with("DELETE") {
                    assert!(listed.eq(values.drain(..)) && change.contains("<TTL>9<"));
                } else {
                    assert!(values.is_empty() && change.contains(NAME));
                    values.extend(listed);
                }
            }
            info("PENDING")
        }
        "GET /change/C" => info("INSYNC"),
        _ => return None,
    };
    Some(format!(
        "<?xml version=\"1.0\"?>\n<Response>{xml}</Response>"
    ))
}

fn records(name: &str, url: &str) -> Records {
    let keys = match name {
        "route53" => "AWS_ACCESS_KEY_ID=AKID\nAWS_SECRET_ACCESS_KEY=hush",
        _ => "hush",
    };
    without_dns(Provider::new(name, &format!("{keys}\nAPI_URL={url}"), client()).unwrap())
}

async fn check(
    (name, authorization, stand_in): (&str, &'static str, StandIn),
    foreign: Vec<String>,
) {
    let values = Arc::new(Mutex::new(foreign.clone()));
    let state = values.clone();
    let handler = move |method: Method, uri: Uri, headers: HeaderMap, body: String| async move {
        let sent = headers["authorization"].to_str().unwrap();
        assert!(sent.starts_with(authorization));
        let line = format!("{method} {uri}");
        stand_in(&line, &body, &mut state.lock().unwrap()).ok_or(StatusCode::NOT_FOUND)
    };
    let url = serve(Router::new().fallback(handler)).await;
    let (mut first, mut second) = (records(name, &url), records(name, &url));
    tokio::try_join!(
        first.set("www.a.test", "x"),
        second.set("*.www.a.test", "yy")
    )
    .unwrap();
    first.set("WWW.a.test", "x").await.unwrap();
    assert_eq!(values.lock().unwrap().len(), foreign.len() + 2, "{name}");
    first.clear().await;
    let expected = [foreign.clone(), vec!["\"yy\"".to_owned()]].concat();
    assert_eq!(*values.lock().unwrap(), expected, "{name}");
    second.clear().await;
    assert_eq!(*values.lock().unwrap(), foreign, "{name}");
    assert_fails(records(name, &url), "b.test", "no zone").await;
    assert_fails(records(name, &url), "x/y.a.test", "unsupported").await;
}

#[tokio::test]
async fn concurrent_orders_change_only_their_own_values() {
    // Spawning also proves that the futures are `Send`.
    let mut checks = tokio::task::JoinSet::new();
    for api in APIS {
        checks.spawn(check(api, Vec::new()));
        checks.spawn(check(api, vec!["\"a &amp; b\" \"c\"".to_owned()]));
    }
    checks.join_all().await;
}

#[tokio::test]
async fn errors_have_the_reason_without_the_credentials() {
    for (name, body) in [
        ("cloudflare", r#"{"errors":[{"message":"bad hush"}]}"#),
        ("digitalocean", r#"{"message":"bad hush"}"#),
        ("hetzner", r#"{"error":{"message":"bad hush"}}"#),
        ("desec", r#"{"detail":"bad hush"}"#),
        ("route53", "<Error><Message>bad hush</Message></Error>"),
    ] {
        let url = serve(Router::new().fallback((StatusCode::FORBIDDEN, body))).await;
        assert_fails(records(name, &url), "a.test", "Forbidden: bad [redacted]").await;
        let url = serve(Router::new().fallback("<html>")).await;
        assert_fails(records(name, &url), "a.test", "unexpected response").await;
    }
}

#[tokio::test]
async fn retry_after_is_honoured_unless_it_exceeds_the_deadline() {
    let delays = Arc::new(Mutex::new(vec!["Fri, 01 Jan 2100 00:00:00 GMT", "1"]));
    let handler = move || async move {
        let delay = delays.lock().unwrap().pop().unwrap();
        (StatusCode::TOO_MANY_REQUESTS, [("retry-after", delay)])
    };
    let url = serve(Router::new().fallback(handler)).await;
    let start = Instant::now();
    assert_fails(records("desec", &url), "a.test", "429").await;
    assert!(start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn only_transient_errors_are_retried() {
    for (name, status, body, reason) in [
        ("hetzner", 409, r#"{"error":{"code":"conflict"}}"#, "401"),
        ("hetzner", 423, r#"{"error":{"code":"locked"}}"#, "401"),
        ("hetzner", 423, r#"{"error":{"code":"protected"}}"#, "423"),
        ("cloudflare", 502, "", "401"),
        ("route53", 400, "<Code>Throttling</Code>", "401"),
        ("route53", 400, "<Code>InvalidInput</Code>", "400"),
    ] {
        let first = Arc::new(Mutex::new(StatusCode::from_u16(status).ok()));
        let handler = move || async move {
            (
                first
                    .lock()
                    .unwrap()
                    .take()
                    .unwrap_or(StatusCode::UNAUTHORIZED),
                body,
            )
        };
        let url = serve(Router::new().fallback(handler)).await;
        assert_fails(records(name, &url), "a.test", reason).await;
    }
}
