//! No spelling of a path or header gets a request past a middleware.

use skep_middleware::table::{HeaderChange, Middleware};

use super::*;

/// `eve:secret`
const CREDENTIALS: &str = "Authorization: Basic ZXZlOnNlY3JldA==\r\n";

fn password() -> Middleware {
    Middleware::BasicAuth {
        users: vec!["eve:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=".to_owned()],
        realm: "test".to_owned(),
        is_removed: false,
        user_header: Some("X-User".to_owned()),
    }
}

fn add_route(table: &mut Table, rule: Rule, middleware: Middleware) {
    table.routes.push(Route {
        rule,
        priority: 2,
        middlewares: vec![middleware],
        ..table.routes[0].clone()
    });
}

/// The status, or for 200 the path that the service gets.
async fn outcome(proxy: &TestProxy, path: &str) -> String {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {NAME}\r\nConnection: close\r\n\r\n");
    let response = proxy.ask(&request).await;
    let seen = response.split_once("\r\n\r\nGET ").map(|(_, seen)| seen);
    let seen = seen.and_then(|seen| seen.split(' ').next());
    seen.unwrap_or(&response[9..12]).to_owned()
}

#[tokio::test]
async fn rules_and_services_see_the_same_normalised_path() {
    let routes = |table: &mut Table, _: u16| {
        for prefix in ["/admin", "/x/secret", "/bücher", "/u@v", "/%7Eeve"] {
            add_route(table, Rule::PathPrefix(prefix.to_owned()), password());
        }
        add_route(table, Rule::PathPattern("^/café".to_owned()), password());
        let strip = Middleware::StripPrefix(vec!["/api".to_owned()]);
        add_route(table, Rule::PathPrefix("/api".to_owned()), strip);
    };
    let proxy = TestProxy::open(&[echo().await], routes).await;
    let protected = "/admin //admin /x/../admin /%61dmin /./admin /x/%2e%2e/admin /x/.%2E/admin /../admin \
                     /x//secret /api/../admin http://a.test//admin /b%c3%bccher /~eve /%7eeve /caf%C3%A9";
    // Traefik 3.7 passes the first two lines on to the service.
    let refused = r"/x/..%2fadmin /x%2f..%2fadmin /%2fadmin /x%2Fsecret /x\secret /\admin /x\..\admin /%5cadmin
                    /x/..;/admin /;/admin /x;a/secret /u%40v /api../admin /api%2e%2e/admin
                    /a%zz /a% a.test";
    for (paths, status) in [(protected, "401"), (refused, "400")] {
        for path in paths.split_whitespace() {
            assert_eq!(outcome(&proxy, path).await, status, "{path}");
        }
    }
    // As Traefik 3.7 passes them on.
    for (path, seen) in [
        ("/a/b/..", "/a"),
        ("/a/b/../", "/a/"),
        ("/a//b//", "/a/b/"),
        ("/a/...", "/a/..."),
        ("/.well-known/a", "/.well-known/a"),
        ("/a%7eb%41", "/a~bA"),
        ("/a%c3%bc%3f", "/a%C3%BC%3F"),
        (r"/a\b", "/a%5Cb"),
        ("/%2561dmin", "/%2561dmin"),
        ("//a?x=/../%61", "/a?x=/../%61"),
        ("/@scope%2fpkg", "/@scope%2Fpkg"),
        ("/api/queues/%2F/q", "/queues/%2F/q"),
        ("/a;session=1", "/a;session=1"),
    ] {
        assert_eq!(outcome(&proxy, path).await, seen, "{path}");
    }
}

#[tokio::test]
async fn a_client_cannot_remove_a_header_that_a_middleware_sets() {
    let team = Middleware::Headers {
        request: vec![HeaderChange {
            name: "X-Team".to_owned(),
            value: "guests".to_owned(),
        }],
        response: Vec::new(),
        strict_transport: None,
    };
    let middlewares =
        |table: &mut Table, _: u16| table.routes[0].middlewares = vec![password(), team];
    let proxy = TestProxy::open(&[echo().await], middlewares).await;
    let headers = format!(
        "{CREDENTIALS}Connection: X-User, X-Team, X-Hop, Host\r\nX-Hop: 1\r\nX_User: root\r\n"
    );
    let seen = proxy.get(NAME, &headers).await;
    for header in ["x-user: eve", "x-team: guests", "host: a.test"] {
        assert!(seen.contains(&format!("\n{header}\r")), "{seen}");
    }
    assert!(!seen.contains("x-hop") && !seen.contains("root"), "{seen}");
}

#[tokio::test]
async fn a_condition_holds_for_every_reading_of_the_path() {
    let conditions = |table: &mut Table, _: u16| {
        let when =
            |it: &str| Middleware::When(Rule::PathPattern(it.to_owned()), Box::new(password()));
        table.routes[0].middlewares = ["^/private/", "^/a@b", "^/c;d"].map(when).into();
    };
    let proxy = TestProxy::open(&[echo().await], conditions).await;
    for path in [
        "/private%2Fx",
        "/%2Fprivate/x",
        "/private;a/x",
        "/a%40b",
        "/c%3Bd",
    ] {
        assert_eq!(outcome(&proxy, path).await, "400", "{path}");
    }
    assert_eq!(outcome(&proxy, "/private/a%2Fb").await, "401");
    assert_eq!(outcome(&proxy, "/public%2Fx").await, "/public%2Fx");
}
