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
fn a_route_of_0_3_0_gets_its_extended_content() {
    let sent = json!({
        "name": "a", "port": 443, "has_tls": true, "rule": {"host": "a.example"}, "priority": 1,
        "steps": [], "target": "closed", "extended": [[{"retry": 2}], {"service": "a"}],
    });
    let route: Route = serde_json::from_value(sent).unwrap();
    assert_eq!(json!(route.middlewares), json!([{"retry": 2}]));
    assert_eq!(route.target, super::Target::Service("a".to_owned()));
}
