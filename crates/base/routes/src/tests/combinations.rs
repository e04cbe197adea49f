//! Several services, stacks and label syntaxes in one swarm.

use super::*;

#[test]
fn a_route_of_skep_does_not_hide_a_router_with_a_longer_path() {
    let admin = service(
        "admin",
        &[(
            "traefik.http.routers.a.rule",
            "Host(`a.test`) && PathPrefix(`/admin`)",
        )],
    );
    let sites = sites(&[admin, service("web", &[("skep.http", "a.test")])]);
    let own = format!("{:?}", sites.table.routes[0].rule);
    assert!(
        own.starts_with(r#"All([Host("a.test"), Not(All([Host("a.test"), PathPrefix("/admin")"#),
        "{own}"
    );
    assert_eq!(problems(&sites), [""; 0]);
}

#[test]
fn a_domain_stays_with_its_owner_in_any_label_syntax() {
    let labels = [
        ("skep.http", "a.test"),
        ("skep.tls", "a.test"),
        ("caddy", "a.test"),
        ("traefik.http.routers.a.rule", "Host(`a.test`)"),
    ];
    for (old, new) in labels
        .iter()
        .flat_map(|old| labels.iter().map(move |new| (*old, *new)))
        .take(15)
    {
        let settings = Settings {
            owners: sites(&[service("old", &[old])]).owners,
            ..Settings::reading_all()
        };
        let both = read(&[service("new", &[new]), service("old", &[old])], &settings);
        assert_eq!(
            problems(&both),
            [": a.test is in use by old, which keeps it"],
            "{old:?} {new:?}"
        );
    }
}

#[test]
fn each_stack_asks_its_own_auth_service() {
    let peer = |stack: &str| Peer {
        id: stack.to_owned(),
        name: format!("{stack}_auth"),
        aliases: vec!["auth".to_owned()],
    };
    let app = |stack: &str| {
        service(
            stack,
            &[
                ("skep.http", stack),
                ("skep.http.forward-auth", "http://auth:9/"),
                (skep_objects::labels::STACK, stack),
            ],
        )
    };
    let sites = read(
        &["a", "b", "c"].map(app),
        &Settings {
            peers: vec![peer("a"), peer("b")],
            ..Settings::default()
        },
    );
    for route in sites.table.routes.iter().filter(|it| it.name != "c") {
        let Some(Middleware::ForwardAuth { options, .. }) = route.middlewares.last() else {
            panic!("{route:?}")
        };
        assert!(
            sites.backends[options.backend.as_deref().unwrap_or("auth:9")]
                .service_ids
                .contains(&route.name)
        );
    }
    assert!(problems(&sites)[0].contains("auth service \"auth\" not found"));
}

#[test]
fn a_router_has_the_ca_of_its_own_resolver_or_none() {
    let mut proxy = service("proxy", &[]);
    proxy.arguments = [
        "--entrypoints.secure.address=:443",
        "--certificatesresolvers.a.acme.caserver=https://staging.test",
        "--certificatesresolvers.b.acme.caserver=https://ca.test",
    ]
    .map(str::to_owned)
    .into();
    for (key, value, from, ca) in [
        (
            "tls.certresolver",
            "a",
            Issuer::Acme,
            Some("https://staging.test"),
        ),
        (
            "tls.certresolver",
            "b",
            Issuer::Acme,
            Some("https://ca.test"),
        ),
        ("tls", "true", Issuer::RenewalOnly, None),
    ] {
        let sites = sites(&[
            proxy.clone(),
            service(
                "a",
                &[
                    ("traefik.http.routers.a.rule", "Host(`example.com`)"),
                    (&format!("traefik.http.routers.a.{key}"), value),
                ],
            ),
        ]);
        let request = sites.certificates.first().unwrap();
        assert_eq!(
            (
                &request.from,
                sites
                    .resolvers
                    .get(&request.names)
                    .and_then(|it| it.server.as_deref())
            ),
            (&from, ca)
        );
        assert_eq!(sites.account.server.as_deref(), Some("https://ca.test"));
    }
}

#[test]
fn a_misspelt_protection_is_refused() {
    for (label, is_refused) in [
        ("skep.http.alow", true),
        ("skep.http.Auth", true),
        ("skep.http.auht", true),
        ("skep.http.forwardauth", true),
        ("skep.http.port", false),
        ("skep.https", false),
    ] {
        assert_eq!(
            check_options(
                &service("a", &[("skep.http", "a.test"), (label, "a")]).labels,
                &BTreeMap::new()
            )
            .is_err(),
            is_refused,
            "{label}"
        );
    }
}

#[test]
fn a_second_label_syntax_removes_no_protection_of_a_service() {
    let router = [
        ("skep.http", "a.test"),
        (
            "traefik.http.middlewares.m.ipallowlist.sourcerange",
            "192.0.2.1",
        ),
    ];
    for (rule, protection, is_own_first) in [
        (
            "Host(`a.test`)",
            ("traefik.http.routers.a.middlewares", "m"),
            false,
        ),
        (
            "Host(`a.test`) && Path(`/x`)",
            ("skep.http.allow", "192.0.2.1"),
            true,
        ),
    ] {
        let sites = sites(&[service(
            "a",
            &[router, [("traefik.http.routers.a.rule", rule), protection]].concat(),
        )]);
        assert_eq!(
            sites.table.routes[0].rule == Rule::Host("a.test".to_owned()),
            is_own_first,
            "{rule}"
        );
    }
}

#[test]
fn only_a_resolver_that_exists_and_can_issue_for_the_domain_is_asked() {
    let mut proxy = service("proxy", &[]);
    proxy.arguments = [
"--entrypoints.secure.address=:443",
"--certificatesresolvers.ownCA.acme.caserver=https://ca.test",
"--certificatesresolvers.public.acme.caserver=https://acme-staging-v02.api.letsencrypt.org/directory",
].map(str::to_owned).into();
    for (resolver, rule, from) in [
        ("ownCA", "Host(`a.internal`)", Issuer::Acme),
        ("ownca", "Host(`example.com`)", Issuer::RenewalOnly),
        ("public", "Host(`a.internal`)", Issuer::Private),
        ("typo", "Host(`example.com`)", Issuer::RenewalOnly),
    ] {
        let labels = [
            ("traefik.http.routers.a.rule", rule),
            ("traefik.http.routers.a.tls.certresolver", resolver),
        ];
        let sites = sites(&[proxy.clone(), service("a", &labels)]);
        assert_eq!(sites.certificates.first().unwrap().from, from);
        assert_eq!(
            problems(&sites).concat().contains("not found"),
            from == Issuer::RenewalOnly
        );
    }
}

#[test]
fn a_site_that_only_redirects_has_an_address() {
    let labels = [
        ("caddy", "www.a.test"),
        ("caddy.redir", "https://a.test{uri}"),
    ];
    let addresses = sites(&[service("a", &labels)]).addresses();
    assert_eq!(
        addresses
            .iter()
            .map(|it| (it.url.as_str(), it.service_ids.len()))
            .collect::<Vec<_>>(),
        [("https://www.a.test", 1)]
    );
}

#[test]
fn caddys_usual_websocket_matcher_and_real_ip_header_are_accepted() {
    for (second, errors) in [("Upgrade websocket", 0), ("connection close", 1)] {
        let labels = [
            ("caddy", "a.test"),
            ("caddy.@ws.0_header", "Connection *Upgrade*"),
            ("caddy.@ws.1_header", second),
            ("caddy.reverse_proxy", "@ws {{upstreams 80}}"),
            ("caddy.reverse_proxy.header_up", "X-Real-IP {remote_host}"),
        ];
        assert_eq!(problems(&sites(&[service("a", &labels)])).len(), errors);
    }
}

#[test]
fn a_caddy_matcher_for_a_changed_header_disables_the_site() {
    for (matcher, change, errors) in [
        ("header X-Team r*", "@m x-team blue", 1),
        ("not header X-Team red", "-X-Team", 1),
        ("host a.test", "Host b.test", 1),
        ("header X-Team r*", "@m X-Other blue", 0),
    ] {
        let labels = [
            ("caddy", "a.test"),
            ("caddy.@m", matcher),
            ("caddy.request_header", change),
            ("caddy.respond", "@m 403"),
            ("caddy.reverse_proxy", "{{upstreams 80}}"),
        ];
        assert_eq!(
            problems(&sites(&[service("a", &labels)])).len(),
            errors,
            "{change}"
        );
    }
}

#[test]
fn omitted_entry_points_and_negative_intervals_get_traefik_s_defaults() {
    let labels = [
        ("traefik.tcp.routers.db.rule", "HostSNI(`*`)"),
        ("traefik.tcp.routers.new.rule", "HostSNI(`*`)"),
        ("traefik.tcp.routers.new.priority", "100"),
        ("traefik.tcp.services.db.loadbalancer.server.port", "5432"),
        ("traefik.http.routers.a.rule", "Host(`a.test`)"),
        ("traefik.http.services.a.loadbalancer.healthcheck.path", "/"),
        (
            "traefik.http.services.a.loadbalancer.healthcheck.interval",
            "-5s",
        ),
        (
            "traefik.http.services.a.loadbalancer.healthcheck.timeout",
            "0",
        ),
    ];
    let mut proxy = service("proxy", &[]);
    proxy.published = [(80, 80), (5432, 5432)].into();
    proxy.arguments = ["web.address=:80", "db.address=:5432", "db.asDefault=true"]
        .map(|it| format!("--entrypoints.{it}"))
        .into();
    let table = sites(&[proxy, service("a", &labels)]).table;
    assert_eq!(
        Vec::from_iter(table.streams.iter().map(|it| (it.name.as_str(), it.port))),
        [("new@traefik", 5432), ("db@traefik", 5432)]
    );
    let check = table
        .services
        .values()
        .find_map(|it| it.check.as_ref())
        .unwrap();
    assert_eq!((check.interval_ms, check.timeout_ms), (30_000, 5_000));
}

#[test]
fn resolvers_have_the_names_that_traefik_gives_them() {
    let file = "certificatesResolvers: {le.prod: {acme: {email: a}}, Tw: {acme: {email: b}}, tw: {acme: {email: c}}}";
    let mut proxy = service("proxy", &[]);
    proxy
        .files
        .insert("/traefik.yml".to_owned(), file.to_owned());
    proxy.arguments = [
        "--entrypoints.secure.address=:443",
        "--certificatesresolvers.myLE.acme.email=d",
        "--certificatesResolvers.myle.acme.tlschallenge",
    ]
    .map(str::to_owned)
    .into();
    for (name, email) in [
        ("le.prod", Some("a")),
        ("Tw", Some("b")),
        ("tw", Some("c")),
        ("myle", Some("d")),
        ("myLE", None),
        ("le", None),
    ] {
        let labels = [
            ("traefik.http.routers.a.rule", "Host(`example.com`)"),
            ("traefik.http.routers.a.tls.certresolver", name),
        ];
        let sites = sites(&[proxy.clone(), service("a", &labels)]);
        assert_eq!(
            sites.resolvers.values().find_map(|it| it.email.as_deref()),
            email,
            "{name}"
        );
    }
}

#[test]
fn a_tcp_router_does_not_take_port_80_from_other_label_syntaxes() {
    let labels = [
        ("traefik.tcp.routers.db.rule", "HostSNI(`*`)"),
        ("traefik.tcp.routers.db.entrypoints", "web"),
    ];
    let sites = sites(&[
        service("db", &labels),
        service("shop", &[("skep.http", "shop.test:80")]),
    ]);
    assert_eq!(sites.table.streams, []);
    assert!(
        problems(&sites)
            .concat()
            .contains("route shop: it is disabled on port 80")
    );
}
