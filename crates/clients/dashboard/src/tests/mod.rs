//! Every route for every role, against an engine that records what reaches it.

mod engine_source;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Body;
use axum::response::IntoResponse as _;
use http::{Request, header};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::{Value, json};
use skep_client::{Client, Dialer, Endpoint};
use skep_objects::api::role::Role::{self, Admin, Operator, Viewer};
use skep_objects::api::route::RoutePolicy;

use crate::routes::PAGE_ROUTES;
use crate::users::{self, User};
use crate::{Dashboard, Login, Team, TrustedProxies, api_keys, engine_routes};

const ROLES: [Role; 3] = [Viewer, Operator, Admin];

/// A dashboard with an API key for each role. The key is the name of the role.
struct Fixture {
    dashboard: Dashboard,
    /// The requests that had the query `filters=probe`, as `METHOD path`.
    received: Arc<Mutex<Vec<String>>>,
}

fn engine_answer(path: &str) -> Value {
    let machine = |role: Role| {
        let machine = User {
            name: role.to_string(),
            ended_sessions: users::EndedSessions::default(),
            role,
            password: None,
            key: Some(api_keys::hash(&role.to_string())),
            stack: None,
        };
        json!({"ID": "x", "Spec": users::spec("x", "person", &json!(machine).to_string())})
    };
    let labels = json!({"skep.registry": "registry.example", "com.docker.stack.namespace": "base"});
    let account = json!({"Spec": {"Name": "create", "Labels": labels}});
    match path {
        "dashboard/configs" => ROLES.map(machine).into_iter().collect(),
        "secrets" => json!([account]),
        "secrets/create" => account,
        _ => json!({}),
    }
}

impl Fixture {
    fn new() -> Self {
        let names = ["GET feature/**/json", "POST feature/*", "PUT feature"];
        let policy = |(name, role)| RoutePolicy {
            name,
            role,
            audit: None,
            audits_body: false,
            operation: "",
        };
        crate::set_feature_routes(names.into_iter().zip(ROLES).map(policy));
        let received: Arc<Mutex<Vec<String>>> = Arc::default();
        let log = received.clone();
        let engine = hyper::service::service_fn(move |request: Request<Incoming>| {
            let path = request
                .uri()
                .path()
                .strip_prefix("/v1.43/")
                .unwrap()
                .to_owned();
            if request
                .uri()
                .query()
                .is_some_and(|it| it.ends_with("filters=probe"))
            {
                log.lock().push(format!("{} {path}", request.method()));
            }
            async move {
                let query = request.uri().query().map(str::to_owned);
                let body = axum::body::to_bytes(Body::new(request.into_body()), usize::MAX).await?;
                let answer = match path.as_str() {
                    "containers/echo/json" => json!([query, body.len()]),
                    path => engine_answer(path),
                };
                Ok::<_, axum::Error>(axum::Json(answer).into_response())
            }
        });
        let dialer = Dialer::new(move || {
            let (ours, theirs) = tokio::io::duplex(64 << 10);
            let server = hyper::server::conn::http1::Builder::new();
            skep_async::spawn(server.serve_connection(TokioIo::new(theirs), engine.clone()));
            ours
        });
        let client = Client::new(
            Ok(Endpoint::Inside(dialer)),
            Some("1.43".to_owned()),
            Vec::new(),
        );
        let team = Arc::new(Team::new(client));
        let dashboard = Dashboard::of_team(team, Login::default(), None, TrustedProxies::default());
        Self {
            dashboard,
            received,
        }
    }

    /// The status of the answer, and what has reached the engine.
    async fn send(&self, key: &str, method: &str, path: &str, body: &Value) -> (u16, Vec<String>) {
        let request = Request::builder()
            .method(method)
            .uri(format!("{path}?filters=probe"))
            .header(header::AUTHORIZATION, format!("Bearer {key}"))
            .body(Body::from(body.to_string()));
        let answer = self
            .dashboard
            .clone()
            .answer([127, 0, 0, 1].into(), request.unwrap());
        let status = answer.await.status().as_u16();
        (status, std::mem::take(&mut *self.received.lock()))
    }
}

/// Spellings of a path that the engine takes for the same.
fn spellings(path: &str) -> [String; 5] {
    let encode = |is_chosen: fn(usize) -> bool| {
        let letters = path.chars().enumerate();
        let letter = |(at, letter): (usize, char)| match letter != '/' && is_chosen(at) {
            true => format!("%{:02x}", u32::from(letter)),
            false => letter.to_string(),
        };
        letters.map(letter).collect()
    };
    [
        path.to_owned(),
        encode(|_| true),
        encode(|at| at % 2 == 0),
        path.replace('/', "//"),
        format!("{path}/"),
    ]
}

/// A method and a path that match a route.
fn example(route: &str) -> (&str, String) {
    let (method, path) = route.split_once(' ').unwrap();
    let method = if method == "*" { "POST" } else { method };
    (method, path.replace("**", "a/b").replace('*', "a"))
}

#[test]
fn every_route_of_the_engine_has_a_role() {
    let (routes, first_segments) = engine_source::routes();
    let listed = engine_routes::all()
        .map(|(route, _)| route)
        .filter(|route| !route.contains(" feature"))
        .chain([engine_routes::OTHER_NODE]);
    let listed: BTreeSet<String> = listed.map(|route| route.replace("**", "*")).collect();
    let missing: Vec<_> = routes.difference(&listed).collect();
    assert!(missing.is_empty(), "add to engine_routes.rs: {missing:?}");
    let stale: Vec<_> = listed.difference(&routes).collect();
    assert!(stale.is_empty(), "the engine does not have: {stale:?}");
    assert!(first_segments.len() > 20, "{first_segments:?}");
    for segment in first_segments {
        let begins = |route: &String| route.split([' ', '/']).nth(1) == Some(&segment);
        assert!(
            listed.iter().any(begins),
            "add to engine_routes.rs: {segment}"
        );
    }
}

/// The status for a role that may not use a route.
fn refusal(route: &str) -> u16 {
    if route == "GET plugins/**/json" {
        404
    } else {
        403
    }
}

#[tokio::test]
async fn a_request_reaches_the_engine_only_with_its_role_and_in_one_spelling() {
    let fixture = Fixture::new();
    let unknown = [("GET new", None), ("POST services/*/new", None)];
    for (route, needed) in engine_routes::all().chain(unknown) {
        let (method, path) = example(route);
        let is_guarded = path.starts_with("configs") || path.starts_with("secrets");
        let remote = needed.map(|role| if is_guarded { Admin } else { role });
        for (prefix, path, needed) in [
            ("api", path.clone(), needed),
            ("v1.43", path.clone(), needed),
            ("api", format!("nodes/n/engine/{path}"), remote),
        ] {
            for sent in spellings(&format!("/{prefix}/{path}")) {
                for role in ROLES {
                    // This manager masks the logs of services and tasks.
                    let is_masked = role == Viewer
                        && matches!(route, "GET services/*/logs" | "GET tasks/*/logs");
                    let expected = match needed {
                        Some(_) if is_masked => (200, vec![format!("GET {}", example(route).1)]),
                        None if path.starts_with("dashboard/") => (403, vec![]),
                        None => (404, vec![]),
                        Some(needed) if role < needed => (refusal(route), vec![]),
                        Some(_) => (200, vec![format!("{method} {path}")]),
                    };
                    let got = fixture
                        .send(&role.to_string(), method, &sent, &json!({}))
                        .await;
                    assert_eq!(got, expected, "{role}: {method} {sent}");
                }
                let got = fixture.send("nobody", method, &sent, &json!({})).await;
                assert_eq!(got, (401, vec![]), "{method} {sent}");
            }
        }
    }
}

#[tokio::test]
async fn a_stream_needs_the_role_of_its_route_and_skips_no_filter() {
    let fixture = Fixture::new();
    for (route, needed) in engine_routes::all().filter(|(route, _)| route.starts_with("GET ")) {
        let (_, path) = example(route);
        for sent in spellings(&format!("/stream/{path}")) {
            for role in ROLES {
                let is_filtered = path == "info"
                    || path.starts_with("configs")
                    || role == Viewer && crate::viewer_secrets::filter(route).is_some();
                let expected = match needed.map(|role| if is_filtered { Admin } else { role }) {
                    None => 403,
                    Some(needed) if role < needed => refusal(route),
                    // The request is allowed, but is no websocket.
                    Some(_) => 400,
                };
                let (status, _) = fixture
                    .send(&role.to_string(), "GET", &sent, &json!({}))
                    .await;
                assert_eq!(status, expected, "{role}: {sent}");
            }
        }
    }
}

#[tokio::test]
async fn every_route_of_the_dashboard_needs_its_role() {
    let expected = [
        ("GET overview", Viewer),
        // Viewers may ask only about the images of services.
        ("GET newest/**", Operator),
        ("POST stack/check", Viewer),
        ("POST stack/plan", Viewer),
        ("POST stack/deploy", Operator),
        ("POST stack/remove", Operator),
        ("GET terminal", Operator),
        ("GET people", Admin),
        ("POST people", Admin),
        ("DELETE people", Admin),
        ("GET audit", Admin),
    ];
    let walked = ["* api/**", "GET stream/**"]
        .into_iter()
        .chain(expected.map(|(route, _)| route));
    let routes: Vec<_> = PAGE_ROUTES.iter().map(|route| route.0).collect();
    assert_eq!(routes, walked.collect::<Vec<_>>());
    let fixture = Fixture::new();
    for (route, needed) in expected {
        let (method, path) = example(route);
        for sent in spellings(&format!("/{path}")) {
            assert_eq!(
                fixture.send("nobody", method, &sent, &json!({})).await.0,
                401
            );
            for role in ROLES {
                let (status, _) = fixture
                    .send(&role.to_string(), method, &sent, &json!({}))
                    .await;
                assert_eq!(status == 403, role < needed, "{role}: {method} {sent}");
                assert!(status != 401 && status != 404, "{role}: {method} {sent}");
            }
        }
    }
}

#[tokio::test]
async fn an_operator_changes_neither_users_nor_registry_accounts() {
    let user = json!({"skep.dashboard": "person"});
    let account = json!({"skep.registry": "registry.example"});
    let replacing = "secrets: {a: {name: create, content: x}}";
    let fixture = Fixture::new();
    for (method, path, body) in [
        ("POST", "/api/configs/create", json!({"Labels": user})),
        (
            "POST",
            "/v1.43/configs/create",
            json!({"Labels": {}, "lABELS": user}),
        ),
        ("POST", "/api/configs/a/update", json!({"labels": user})),
        ("POST", "/api/secrets/create", json!({"LABELS": account})),
        // An account whose name is also the last word of a route.
        ("POST", "/api/secrets/create/update", json!({})),
        ("DELETE", "/api/secrets/create", json!({})),
        ("POST", "/stack/remove", json!({"name": "base", "text": ""})),
        (
            "POST",
            "/stack/deploy",
            json!({"name": "base", "text": "{}", "prune": true}),
        ),
        (
            "POST",
            "/stack/deploy",
            json!({"name": "other", "text": replacing}),
        ),
    ] {
        for sent in spellings(path) {
            let got = fixture.send("operator", method, &sent, &body).await;
            assert_eq!(got, (403, vec![]), "{method} {sent} {body}");
        }
    }
}

#[tokio::test]
async fn the_engine_gets_neither_a_body_nor_unreviewed_parameters_from_a_viewer() {
    for (role, expected) in [
        (Viewer, json!(["size=1", 0])),
        (Operator, json!(["size=1&new=1", 0])),
    ] {
        let request = Request::get("/api/containers/echo/json?size=1&new=1")
            .header(header::AUTHORIZATION, format!("Bearer {role}"))
            .header(header::CONTENT_LENGTH, "5")
            .body(Body::from("new=1"));
        let dashboard = Fixture::new().dashboard;
        let answer = dashboard.answer([127, 0, 0, 1].into(), request.unwrap());
        let body = axum::body::to_bytes(answer.await.into_body(), usize::MAX).await;
        let received: Value = serde_json::from_slice(&body.unwrap()).unwrap();
        assert_eq!(received, expected, "{role}");
    }
}

#[tokio::test]
async fn behind_a_proxy_that_drops_the_port_the_page_loads_and_gets_the_reason() {
    for (method, path, status, text) in [
        ("GET", "/main.js", 200, "loadSession"),
        ("POST", "/session", 403, "$http_host"),
        ("GET", "/stream/services/main.js", 403, "$http_host"),
    ] {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, "swarm.test")
            .header(header::ORIGIN, "https://swarm.test:9443")
            .body(Body::empty());
        let dashboard = Fixture::new().dashboard;
        let answer = dashboard
            .answer([127, 0, 0, 1].into(), request.unwrap())
            .await;
        assert_eq!(answer.status().as_u16(), status, "{path}");
        let body = axum::body::to_bytes(answer.into_body(), usize::MAX).await;
        assert!(String::from_utf8_lossy(&body.unwrap()).contains(text));
    }
}
