//! The table's JSON passes between processes of different releases, so its names must not change.

use serde_json::{Value, json};

use super::{Middleware, Route};

#[test]
fn a_route_keeps_its_released_form() {
    let released = json!({
        "name": "a", "port": 443, "has_tls": true, "rule": {"host": "a.example"}, "priority": 1,
        "steps": [{"retry": 2}], "target": "closed",
    });
    let route: Route = serde_json::from_value(released.clone()).unwrap();
    assert_eq!(json!(route), released);
}

#[test]
fn middlewares_keep_their_released_form() {
    let released: Value = serde_json::from_str(
        r#"[
        {"to_scheme": {"scheme": "https", "port": null, "redirect": "moved"}},
        {"to_address": {"pattern": "a", "replacement": "b", "redirect": "found"}},
        {"password": {"users": ["a:b"], "realm": "r", "is_removed": true, "user_header": "X-User"}},
        {"headers": {"request": [], "answer": [{"name": "a", "value": "b"}], "strict_transport": null}},
        {"cors": {"origins": ["*"], "origin_patterns": [], "methods": [], "headers": [], "exposed": [],
                  "with_credentials": true, "max_age_seconds": 1}},
        {"ask_about": {"address": "a", "copied": [], "copied_pattern": null, "shown": [], "trusts_forwarded": true}},
        {"strip_prefix": ["/a"]},
        {"strip_pattern": ["/a"]},
        {"add_prefix": "/a"},
        {"replace_path": "/a"},
        {"replace_path_pattern": {"pattern": "a", "replacement": "b"}},
        {"compress": {"min_bytes": 1, "excluded": []}},
        {"allow_from": {"ranges": ["192.0.2.0/24"], "depth": 0}},
        {"rate_limit": {"average": 1, "period_ms": 2, "burst": 3}},
        {"at_once": 1},
        {"body_limit": 1},
        {"error_pages": {"codes": [[500, 599]], "service": "a", "query": "/"}},
        {"retry": 2}
    ]"#,
    )
    .unwrap();
    let middlewares: Vec<Middleware> = serde_json::from_value(released.clone()).unwrap();
    assert_eq!(json!(middlewares), released);
}

#[test]
fn a_route_with_a_newer_middleware_is_disabled_for_older_nodes() {
    let route = Route {
        name: "a".to_owned(),
        port: 443,
        has_tls: true,
        rule: super::Rule::Host("a.example".to_owned()),
        priority: 1,
        middlewares: vec![Middleware::ClientCertificate(String::new())],
        target: super::Target::Service("a".to_owned()),
    };
    let sent = json!(route);
    assert_eq!(
        (&sent["steps"], &sent["target"]),
        (&json!([]), &json!("closed"))
    );
    assert_eq!(serde_json::from_value::<Route>(sent).unwrap(), route);
}

#[test]
fn older_nodes_get_the_backend_of_a_forward_auth_in_its_address() {
    for (backend, address) in [
        ("web:80", json!("http://web:80/ok")),
        ("web:80/auth", Value::Null),
    ] {
        let auth = json!({
            "address": "http://web/ok", "copied": [], "shown": [], "trusts_forwarded": true, "options": {"backend": backend},
        });
        let route = json!({
            "name": "a", "port": 80, "has_tls": false, "rule": {"host": "a.example"}, "priority": 1,
            "steps": [{"ask_about": auth}], "target": "closed",
        });
        let route: Route = serde_json::from_value(route).unwrap();
        let sent = json!(route);
        assert_eq!(sent["steps"][0]["ask_about"]["address"], address);
        assert_eq!(serde_json::from_value::<Route>(sent).unwrap(), route);
    }
}
