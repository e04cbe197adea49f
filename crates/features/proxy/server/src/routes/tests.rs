use http::{HeaderMap, Method};
use skep_middleware::table::{Middleware, Rule};

use super::*;

fn route(name: &str, priority: u64, rule: Rule) -> RouteSpec {
    RouteSpec {
        name: name.to_owned(),
        port: 80,
        has_tls: false,
        rule,
        priority,
        middlewares: Vec::new(),
        target: Target::Service(name.to_owned()),
    }
}

fn routes(specs: Vec<RouteSpec>) -> Routes {
    let table = Table {
        routes: specs,
        ..Table::default()
    };
    Routes::of_table(&table).remove(&(80, false)).unwrap()
}

fn host(name: &str) -> Rule {
    Rule::Host(name.to_owned())
}

#[track_caller]
fn check(routes: &Routes, address: &str, expected: Option<&str>) {
    let (host, rest) = address.split_at(address.find('/').unwrap());
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut headers = HeaderMap::new();
    headers.insert("x-kind", "b".parse().unwrap());
    let request = RequestInfo {
        host,
        path,
        query,
        method: &Method::GET,
        headers: &headers,
        sent_headers: &headers,
        client: "192.0.2.7".parse().unwrap(),
    };
    let found = routes.find(&request).map(|route| route.name.as_str());
    assert_eq!(found, expected, "{address}");
}

#[test]
fn the_route_with_the_highest_priority_is_taken() {
    let api = Rule::All(vec![host("a.example"), Rule::PathPrefix("/api".to_owned())]);
    let routes = routes(vec![
        route("all", 1, Rule::PathPrefix("/".to_owned())),
        route("site", 10, host("a.example")),
        route("api", 20, api),
        route("guard", 30, Rule::Path("/admin".to_owned())),
        route("below", 5, host("*.a.example")),
    ]);
    check(&routes, "a.example/", Some("site"));
    check(&routes, "a.example/apiary", Some("api"));
    check(&routes, "a.example/admin", Some("guard"));
    check(&routes, "x.a.example/", Some("below"));
    check(&routes, "y.x.a.example/", Some("all"));
    check(&routes, ".a.example/", Some("all"));
}

#[test]
fn rules_look_at_everything_that_they_name() {
    let pattern = |text: &str| text.to_owned();
    let query = |name: &str, value: Option<&str>| Rule::Query {
        name: name.to_owned(),
        value: value.map(str::to_owned),
    };
    let client = |range: &str| Rule::Client(vec![range.parse().unwrap()]);
    for (rule, address, matches) in [
        (Rule::HostPattern(pattern("^a[0-9]$")), "a1/", true),
        (Rule::PathPattern(pattern("^/v[0-9]/")), "a/v1/x", true),
        (Rule::PathPattern(pattern("^/v[0-9]/")), "a/vx/", false),
        (query("a b", Some("c&d")), "a/?x=1&a+b=c%26d", true),
        (query("a", None), "a/?a", true),
        (query("a", Some("2")), "a/?a=1", false),
        (Rule::Method("get".to_owned()), "a/", true),
        (Rule::Not(Box::new(host("a"))), "a/", false),
        (client("192.0.2.0/24"), "a/", true),
        (client("198.51.100.0/24"), "a/", false),
        (
            Rule::Header {
                name: "X-Kind".to_owned(),
                value: "b".to_owned(),
            },
            "a/",
            true,
        ),
    ] {
        let routes = routes(vec![route("one", 1, rule)]);
        check(&routes, address, matches.then_some("one"));
    }
}

#[test]
fn a_route_with_an_invalid_middleware_is_disabled() {
    let mut wrong = route("guarded", 9, host("a"));
    wrong.middlewares = vec![Middleware::StripPattern(vec!["(".to_owned()])];
    let routes = routes(vec![wrong, route("open", 1, host("a"))]);
    let headers = HeaderMap::new();
    let request = RequestInfo {
        host: "a",
        path: "/",
        query: "",
        method: &Method::GET,
        headers: &headers,
        sent_headers: &headers,
        client: "192.0.2.7".parse().unwrap(),
    };
    let found = routes.find(&request).unwrap();
    assert_eq!((found.name.as_str(), &found.service), ("guarded", &None));
}
