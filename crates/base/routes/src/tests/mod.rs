mod combinations;
mod restrictions;

use skep_middleware::table::{Middleware, Redirect, Rule, Target};

use super::*;

fn service(name: &str, labels: &[(&str, &str)]) -> ServiceInfo {
    let labels = labels
        .iter()
        .map(|(label, value)| ((*label).to_owned(), (*value).to_owned()));
    ServiceInfo {
        id: format!("id-{name}"),
        name: name.to_owned(),
        labels: labels.collect(),
        exposed_port: Some(80),
        ..ServiceInfo::default()
    }
}

fn sites(services: &[ServiceInfo]) -> Routing {
    let settings = Settings {
        reads_traefik: true,
        reads_caddy: true,
        files: vec![
            "http: {middlewares: {team: {headers: {customRequestHeaders: {X-Team: a}}}}}"
                .to_owned(),
        ],
        ..Settings::default()
    };
    read(services, &settings)
}

/// Port, with TLS or without, middlewares and the backend's port of each route.
fn routes(sites: &Routing) -> Vec<(u16, bool, usize, Option<Option<u16>>)> {
    let backend = |target: &Target| match target {
        Target::Service(name) => Some(sites.backends[name].port),
        Target::Disabled => None,
    };
    let routes = sites.table.routes.iter();
    let routes = routes.map(|it| {
        (
            it.port,
            it.has_tls,
            it.middlewares.len(),
            backend(&it.target),
        )
    });
    routes.collect()
}

fn problems(sites: &Routing) -> Vec<String> {
    let problems = sites.problems.iter();
    problems
        .map(|it| format!("{}: {}", it.label, it.text))
        .collect()
}

#[test]
fn a_domain_is_served_over_https_and_http_redirects_to_it() {
    let sites = sites(&[service("shop", &[("skep.http", "shop.example.com")])]);
    assert_eq!(
        routes(&sites),
        [
            (443, true, 0, Some(Some(80))),
            (80, false, 1, Some(Some(80)))
        ]
    );
    assert_eq!(problems(&sites), [""; 0]);
    let wanted = CertificateRequest {
        names: vec!["shop.example.com".to_owned()],
        from: Issuer::Acme,
    };
    assert_eq!(sites.certificates, BTreeSet::from([wanted]));
}

#[test]
fn the_addresses_of_a_service_are_listed() {
    let labels = [
        ("skep.http", "a.example.com/shop,*.example.org"),
        ("skep.tls", "db.example.com:993:5432"),
    ];
    let addresses = sites(&[service("a", &labels)]).addresses();
    let urls: Vec<&str> = addresses.iter().map(|it| it.url.as_str()).collect();
    let expected = [
        "db.example.com:993",
        "https://*.example.org",
        "https://a.example.com/shop",
    ];
    assert_eq!(urls, expected);
}

#[test]
fn an_invalid_rule_disables_its_domains() {
    let open = ("traefik.http.routers.a.rule", "Host(`a.example`)");
    let guard = (
        "traefik.http.routers.b.rule",
        "Host(`a.example`) && PathPrefx(`/admin`)",
    );
    let sites = sites(&[service("a", &[open, guard])]);
    let disabled = sites
        .table
        .routes
        .iter()
        .filter(|route| route.target == Target::Disabled);
    let disabled: Vec<_> = disabled.map(|route| (route.port, route.priority)).collect();
    assert_eq!(disabled, [(80, u64::MAX), (443, u64::MAX)]);
    let text = "unknown matcher \"PathPrefx\": the route is disabled";
    assert!(
        problems(&sites)[0].ends_with(text),
        "{:?}",
        problems(&sites)
    );
}

#[test]
fn tcp_routers_are_selected_by_sni() {
    let sites = sites(&[service(
        "db",
        &[
            ("traefik.tcp.routers.db.rule", "HostSNI(`db.example.com`)"),
            ("traefik.tcp.routers.db.entrypoints", "websecure"),
            ("traefik.tcp.routers.db.tls.passthrough", "true"),
            ("traefik.tcp.services.db.loadbalancer.server.port", "5432"),
        ],
    )]);
    assert_eq!(problems(&sites), [""; 0]);
    let stream = &sites.table.streams[0];
    assert_eq!(
        (stream.port, stream.host.as_deref(), stream.ends_tls),
        (443, Some("db.example.com"), false)
    );
    assert_eq!(sites.backends["db@traefik/tcp"].port, Some(5432));
    assert_eq!(sites.certificates, BTreeSet::new());
}

#[test]
fn labels_of_traefik_mean_what_they_meant() {
    let sites = sites(&[service(
        "safe",
        &[
            ("traefik.enable", "true"),
            ("traefik.http.routers.safe.rule", "Host(`safe.example.com`)"),
            ("traefik.http.routers.safe.entryPoints", "websecure"),
            ("traefik.http.routers.safe.tls.certResolver", "le"),
            ("traefik.http.routers.safe.middlewares", "chain, team@file"),
            (
                "traefik.http.middlewares.chain.chain.middlewares",
                "cut@docker,auth",
            ),
            ("traefik.http.middlewares.cut.stripPrefix.prefixes", "/a,/b"),
            (
                "traefik.http.middlewares.auth.basicauth.users",
                "eve:$$apr1$$a$$b",
            ),
            (
                "traefik.http.services.safe.loadbalancer.server.port",
                "8080",
            ),
        ],
    )]);
    assert_eq!(problems(&sites), [""; 0]);
    assert_eq!(routes(&sites), [(443, true, 3, Some(Some(8080)))]);
    let middlewares = &sites.table.routes[0].middlewares;
    assert_eq!(
        middlewares[0],
        Middleware::StripPrefix(vec!["/a".to_owned(), "/b".to_owned()])
    );
    let Middleware::BasicAuth { users, .. } = &middlewares[1] else {
        panic!("{middlewares:?}");
    };
    assert_eq!(users, &["eve:$apr1$a$b"]);
    assert!(
        matches!(&middlewares[2], Middleware::Headers { request, .. } if request[0].value == "a")
    );
}

#[test]
fn an_unsupported_label_disables_its_route() {
    let rule = ("traefik.http.routers.a.rule", "Host(`a.example`)");
    let web = ("traefik.http.routers.a.entrypoints", "web");
    for (label, value, problem) in [
        (
            "traefik.http.routers.a.midlewares",
            "login",
            "\"midlewares\" is not supported: the route is disabled",
        ),
        (
            "traefik.http.routers.a.middlewares",
            "login@file",
            "middleware \"login@file\" not found: the route is disabled",
        ),
        (
            "traefik.http.routers.a.middlewares",
            "odd",
            "middleware \"odd\": basicauth.userz is not supported: the route is disabled",
        ),
    ] {
        let odd = ("traefik.http.middlewares.odd.basicauth.userz", "x");
        let users = ("traefik.http.middlewares.odd.basicauth.users", "a:b");
        let sites = sites(&[service("a", &[rule, web, odd, users, (label, value)])]);
        assert_eq!(routes(&sites), [(80, false, 0, None)], "{label}");
        let problems = problems(&sites);
        assert!(problems[0].ends_with(problem), "{problems:?}");
    }
    // A service without a router label is not exposed.
    let database = service("db", &[("traefik.docker.network", "front")]);
    assert_eq!(routes(&sites(&[database])), []);
    let enabled = service("a", &[rule, ("traefik.enable", "yes")]);
    assert_eq!(routes(&sites(&[enabled])), []);
}

#[test]
fn conflicting_definitions_disable_a_middleware() {
    let router = |name: &str, prefix: &str| {
        let rule = format!("Host(`{name}`)");
        service(
            name,
            &[
                (&format!("traefik.http.routers.{name}.rule"), &rule),
                (&format!("traefik.http.routers.{name}.entrypoints"), "web"),
                (&format!("traefik.http.routers.{name}.middlewares"), "cut"),
                ("traefik.http.middlewares.cut.stripprefix.prefixes", prefix),
            ],
        )
    };
    let same = sites(&[router("a", "/x"), router("b", "/x")]);
    assert_eq!(routes(&same), [(80, false, 1, Some(Some(80))); 2]);
    let different = sites(&[router("a", "/x"), router("b", "/y")]);
    assert_eq!(routes(&different), [(80, false, 0, None); 2]);
}

#[test]
fn the_arguments_of_a_traefik_in_the_swarm_count() {
    let mut traefik = service("proxy", &[]);
    traefik.arguments = [
        "--entryPoints.web.address=:80",
        "--entryPoints.web.http.redirections.entryPoint.to=secure",
        "--entrypoints.secure.address=:8443",
        "--entrypoints.secure.http.tls.certresolver=le",
        "--providers.docker.exposedByDefault=false",
        "--certificatesResolvers.le.acme.email=me@example.com",
        "--entrypoints.inside.address=:9000",
    ]
    .map(str::to_owned)
    .into();
    traefik.published = BTreeMap::from([(80, 80), (8443, 443)]);
    let labels = [
        ("traefik.enable", "true"),
        ("traefik.http.routers.a.rule", "Host(`a.example.com`)"),
        ("traefik.http.routers.a.entrypoints", "secure"),
    ];
    let sites = sites(&[traefik, service("a", &labels), service("b", &labels[1..])]);
    assert_eq!(routes(&sites), [(443, true, 0, Some(Some(80)))]);
    let to_https = sites.table.entries[&80].to_https.unwrap();
    assert_eq!((to_https.port, to_https.redirect), (443, Redirect::Moved));
    assert_eq!(sites.account.email.as_deref(), Some("me@example.com"));
}

#[test]
fn older_labels_and_caddy_s_are_read_too() {
    let old = service(
        "museum",
        &[
            ("traefik.port", "9000"),
            ("traefik.frontend.entryPoints", "http,https"),
            (
                "traefik.frontend.rule",
                "Host:museum.example.net;PathPrefixStrip:/x",
            ),
        ],
    );
    let sites = sites(&[old]);
    let port = Some(Some(9000));
    assert_eq!(routes(&sites), [(80, false, 1, port), (443, true, 1, port)]);
    let caddy = service(
        "salt",
        &[
            ("caddy", "salt.example.org"),
            ("caddy.reverse_proxy", "{{upstreams 9000}}"),
        ],
    );
    let sites = super::tests::sites(&[caddy]);
    assert_eq!(routes(&sites), [(443, true, 0, port), (80, false, 1, port)]);
    assert_eq!(
        sites.table.routes[0].rule,
        Rule::Host("salt.example.org".to_owned())
    );
    let guarded = service(
        "salt",
        &[("caddy", "a.example.org"), ("caddy.basic_auth", "x")],
    );
    let sites = super::tests::sites(&[guarded]);
    assert!(routes(&sites).iter().all(|route| route.3.is_none()));
    assert_eq!(
        problems(&sites),
        ["caddy.basic_auth: unsupported directive: the site is disabled"]
    );
}

#[test]
fn no_label_causes_a_panic() {
    for seed in fuzz::seeds() {
        for length in 0..=seed.len() {
            fuzz::sites(&seed[..length]);
            fuzz::sites(&seed[length..]);
        }
    }
}

#[test]
fn caddy_settings_that_restrict_nothing_leave_a_site_enabled() {
    for (label, value, errors) in [
        ("caddy.reverse_proxy.stream_close_delay", "5m", 0),
        ("caddy.reverse_proxy.health_uri", "/up", 0),
        ("caddy.reverse_proxy.lb_policy", "least_conn", 0),
        ("caddy.reverse_proxy.transport.read_timeout", "1m", 0),
        ("caddy.log.output", "stdout", 0),
        ("caddy.reverse_proxy.lb_policy", "cookie", 1),
        ("caddy.reverse_proxy.unhealthy_request_count", "10", 1),
        ("caddy.reverse_proxy.transport.tls", "", 1),
        ("caddy.reverse_proxy.transport", "fastcgi", 1),
        ("caddy.request_body.max_size", "1MB", 1),
    ] {
        let labels = [
            ("caddy", "a.test"),
            ("caddy.reverse_proxy", "{{upstreams 80}}"),
            ("caddy.reverse_proxy.transport", "http"),
            (label, value),
        ];
        let found = problems(&sites(&[service("a", &labels)]));
        assert_eq!(found.len(), errors, "{label}={value}: {found:?}");
    }
}
