//! A setting of Traefik that may restrict access is implemented, or disables what it covers and is reported.

use super::*;

const ENTRY_POINTS: &str = "--entrypoints.web.address=:80 --entrypoints.websecure.address=:443";
const PORT: (&str, &str) = ("traefik.http.services.a.loadbalancer.server.port", "80");
const CLIENT_AUTH: &str = "{clientAuth: {clientAuthType: RequireAndVerifyClientCert}}";

fn traefik(arguments: &str) -> ServiceInfo {
    let arguments = ENTRY_POINTS.split(' ').chain(arguments.split_whitespace());
    ServiceInfo {
        image: "traefik:v3.7".to_owned(),
        arguments: arguments.map(str::to_owned).collect(),
        ..service("proxy", &[])
    }
}

fn with_file(mut traefik: ServiceInfo, path: &str, text: &str) -> ServiceInfo {
    traefik.files.insert(path.to_owned(), text.to_owned());
    traefik
}

fn with_mount(mut traefik: ServiceInfo, path: &str) -> ServiceInfo {
    traefik.mounts.insert(path.to_owned());
    traefik
}

fn with_dynamic(arguments: &str, text: &str) -> ServiceInfo {
    let traefik = traefik(&format!(
        "--providers.file.filename=/dynamic.yml {arguments}"
    ));
    with_file(traefik, "dynamic.yml", text)
}

fn app(labels: &[(&str, &str)]) -> ServiceInfo {
    let rule = [("traefik.http.routers.a.rule", "Host(`a.example`)")];
    service("a", &[&rule, labels].concat())
}

/// `open` are the ports at which `app` is served; `reason` is part of its error, or empty if it has none.
#[track_caller]
fn check(proxies: &[ServiceInfo], app: ServiceInfo, open: &[u16], reason: &str) {
    let sites = sites(&[proxies, &[app]].concat());
    let routes = sites.table.routes.iter().map(|it| (it.port, &it.target));
    let streams = sites.table.streams.iter().map(|it| (it.port, &it.target));
    let served = routes
        .chain(streams)
        .filter(|(_, target)| **target != Target::Disabled);
    let served: BTreeSet<u16> = served.map(|(port, _)| port).collect();
    let reported = sites.problems.iter().filter(|it| it.service_id == "id-a");
    let reported: String = reported.map(|it| it.text.as_str()).collect();
    assert_eq!(Vec::from_iter(served), open, "{reported}");
    assert!(
        reported.contains(reason) && reported.is_empty() == reason.is_empty(),
        "{reason:?} in {reported:?}"
    );
}

#[test]
fn an_unknown_setting_disables_what_it_covers_wherever_it_is_written() {
    for (key, value, open) in [
        ("providers.redis.endpoints", "kv:6379", &[][..]),
        ("providers.swarm.constraints", "Tag(`a`)", &[]),
        ("providers.swarm.exposedbydefault", "no", &[]),
        ("providers.swarm.future", "1", &[]),
        ("entrypoints.web.future", "1", &[443]),
        (
            "entrypoints.websecure.http.encodedcharacters.allowencodedslash",
            "false",
            &[80],
        ),
    ] {
        let mut by_variable = traefik("");
        by_variable.environment = vec![format!(
            "TRAEFIK_{}={value}",
            key.to_uppercase().replace('.', "_")
        )];
        let yaml = key.rsplit('.').fold(format!("'{value}'"), |below, name| {
            format!("{{{name}: {below}}}")
        });
        for proxy in [
            traefik(&format!("--{key}={value}")),
            traefik(&format!("--{key} {value}")),
            by_variable,
            with_file(traefik(""), "/etc/traefik/traefik.yml", &yaml),
        ] {
            check(&[proxy], app(&[]), open, key);
        }
    }
    check(&[traefik("--future")], app(&[]), &[], "future");
    check(
        &[traefik("--entrypoints.web.address=127.0.0.1:80")],
        app(&[]),
        &[443],
        "address",
    );
    check(
        &[with_file(
            traefik(""),
            "/traefik.yml",
            "providers: {rest: {}}",
        )],
        app(&[]),
        &[],
        "rest",
    );
    check(
        &[with_dynamic("", "future: {a: b}")],
        app(&[]),
        &[],
        "future.a",
    );
    let mut version_1 = traefik("");
    version_1.arguments =
        vec!["--entryPoints=Name:https Address::443 WhiteList.SourceRange:192.0.2.0/24".to_owned()];
    check(&[version_1], app(&[]), &[80], "whitelist.sourcerange");
}

#[test]
fn a_configuration_that_cannot_be_read_disables_routes_of_all_label_syntaxes() {
    let started_by = |command: &[&str]| ServiceInfo {
        arguments: command.iter().map(|it| (*it).to_owned()).collect(),
        ..traefik("")
    };
    let directory = || traefik("--providers.file.directory=/conf.d/");
    let version_1 = service("a", &[("traefik.frontend.rule", "Host:a.example")]);
    let tcp = [
        ("traefik.tcp.routers.a.rule", "HostSNI(`a.example`)"),
        ("traefik.tcp.routers.a.entrypoints", "websecure"),
        ("traefik.tcp.routers.a.tls", "true"),
    ];
    for (proxy, reason) in [
        (
            with_file(traefik(""), "/etc/traefik/traefik.toml", "[api]"),
            "TOML",
        ),
        (
            with_file(traefik(""), "traefik.yml", "a: ["),
            "/traefik.yml",
        ),
        (
            with_mount(traefik(""), "/etc/traefik/"),
            "/etc/traefik/ is mounted",
        ),
        (
            with_mount(traefik(""), "/traefik.yml"),
            "/traefik.yml is mounted",
        ),
        (traefik("--configFile /in/image.yml"), "/in/image.yml"),
        (started_by(&[]), "its configuration is not in"),
        (
            started_by(&["sh", "-c", "exec traefik --api"]),
            "its command",
        ),
        (
            traefik("--providers.file.filename=/dynamic.yml"),
            "/dynamic.yml",
        ),
        (with_dynamic("", "[http.routers]\na = 1"), "cannot be read"),
        (directory(), "/conf.d"),
        (with_file(directory(), "/conf.d/a.toml", ""), "TOML"),
        (
            with_mount(with_file(directory(), "/conf.d/a.yml", ""), "/conf.d"),
            "/conf.d",
        ),
        (
            with_mount(with_file(directory(), "/conf.d/a.yml", ""), "/conf.d/b.yml"),
            "b.yml",
        ),
    ] {
        let proxy = [proxy];
        for app in [app(&[]), version_1.clone(), service("a", &tcp)] {
            check(&proxy, app, &[], reason);
        }
        check(
            &proxy,
            service("a", &[("skep.http", "a.example")]),
            &[80, 443],
            "",
        );
    }
}

#[test]
fn tls_options_that_ask_for_client_certificates_disable_their_routes() {
    let file =
        format!("tls: {{options: {{staff: {CLIENT_AUTH}, modern: {{minVersion: VersionTLS12}}}}}}");
    let using = |options: &str| app(&[("traefik.http.routers.a.tls.options", options)]);
    let proxy = [with_dynamic("", &file)];
    check(
        &proxy,
        using("staff@file"),
        &[],
        "tls.options.staff.clientauth",
    );
    check(&proxy, using("other@file"), &[], "unknown TLS options");
    check(&proxy, using("modern@file"), &[80, 443], "");
    check(&proxy, using("default"), &[80, 443], "");
    let at_entry_point = with_dynamic("--entrypoints.websecure.http.tls.options=staff@file", &file);
    check(
        &[at_entry_point],
        app(&[]),
        &[80],
        "tls.options.staff.clientauth",
    );
    let by_default = with_dynamic(
        "--entrypoints.websecure.http.tls",
        &file.replace("staff", "default"),
    );
    check(
        &[by_default],
        app(&[]),
        &[80],
        "tls.options.default.clientauth",
    );
}

#[test]
fn constraints_leave_services_out() {
    let zone = |zone: &str| app(&[("zone", zone), PORT]);
    let constrained =
        |constraints: &str| traefik(&format!("--providers.swarm.constraints={constraints}"));
    let mut outer = constrained("LabelRegex(`zone`,`^out`)&&!Label(`zone`,`outdated`)");
    for (name, open) in [("outer", &[80, 443][..]), ("outdated", &[]), ("inner", &[])] {
        check(std::slice::from_ref(&outer), zone(name), open, "");
    }
    let mut inner = constrained("Label(`zone`,`inner`)");
    check(
        &[outer.clone(), inner.clone()],
        zone("inner"),
        &[],
        "differ",
    );
    outer.published = BTreeMap::from([(80, 80), (443, 443)]);
    let both = [outer.clone(), inner.clone()];
    check(&both, zone("outer"), &[80, 443], "");
    check(&both, zone("inner"), &[], "");
    inner
        .arguments
        .splice(..2, ["--entrypoints.office.address=:80".to_owned()]);
    inner.published = BTreeMap::from([(80, 8080)]);
    let both = [outer, inner];
    check(&both, zone("outer"), &[80, 443], "");
    check(&both, zone("inner"), &[8080], "");
}

#[test]
fn a_router_of_a_file_keeps_its_requests_from_the_routes_of_labels() {
    let router =
        |keys: &str| with_dynamic("", &format!("http: {{routers: {{guard: {{{keys}}}}}}}"));
    let guard = [router(
        "rule: 'Host(`a.example`) && PathPrefix(`/admin`)', entryPoints: [websecure]",
    )];
    check(&guard, app(&[]), &[80, 443], "http.routers.guard");
    let table = sites(&[guard[0].clone(), app(&[])]).table;
    let first = table
        .routes
        .iter()
        .max_by_key(|route| route.priority)
        .unwrap();
    assert_eq!((first.port, &first.target), (443, &Target::Disabled));
    assert!(format!("{:?}", first.rule).contains("/admin"));
    check(
        &[router("rule: 'Host(`dashboard.example`)'")],
        app(&[]),
        &[80, 443],
        "",
    );
    check(
        &[router("rule: 'HostRegexp(`.+`)', priority: 1")],
        app(&[]),
        &[80, 443],
        "",
    );
    check(
        &[router("rule: 'Future(`a`)', entryPoints: [web]")],
        app(&[]),
        &[443],
        "guard",
    );
    let tcp = "tcp: {routers: {guard: {rule: 'HostSNI(`a.example`)', entryPoints: [websecure]}}}";
    check(
        &[with_dynamic("", tcp)],
        app(&[]),
        &[80],
        "tcp.routers.guard",
    );
}

#[test]
fn a_label_that_may_be_meant_to_restrict_access_is_not_ignored() {
    let misspelt = app(&[("traefik.http.router.a.middlewares", "login")]);
    check(&[], misspelt, &[], "traefik.http.router.a.middlewares");
    check(
        &[],
        app(&[("traefik.http.routers.a.priority", "high")]),
        &[],
        "priority",
    );
    let pattern = [(
        "traefik.http.routers.a.rule",
        "Host(`a.example`) && PathRegexp(`(`)",
    )];
    check(&[], service("a", &pattern), &[], "regular expression");
    let any_host = app(&[("traefik.http.routers.b.rule", "PathPrefx(`/admin`)")]);
    check(&[], any_host, &[], "traefik.http.routers.b.rule");
    let no_rule = service("a", &[("traefik.http.routers.a.entrypoints", "web")]);
    check(
        &[traefik(
            "--providers.swarm.defaultRule=ClientIP(`192.0.2.1`)",
        )],
        no_rule,
        &[],
        "defaultRule",
    );
    let repeated = "--entrypoints.web.http.middlewares=office@file --entrypoints.web.http.middlewares=team@file";
    check(&[traefik(repeated)], app(&[]), &[443], "office@file");
    let version_1 = service("a", &[("traefik.frontend.rule", "Host:a.example")]);
    check(
        &[traefik(
            "--entrypoints.http.address=:80 --entrypoints.web.http.middlewares=team@file",
        )],
        version_1,
        &[],
        "middlewares",
    );
}

#[test]
fn ordinary_settings_disable_nothing() {
    let mut proxy = traefik(
        "--providers.docker --providers.docker.swarmmode --providers.docker.exposedbydefault=false \
         --providers.docker.constraints=Label(`traefik.constraint-label`,`public`) --providers.swarm.network=public \
         --providers.swarm.endpoint=unix:///var/run/docker.sock --providers.file.directory=/etc/traefik/dynamic \
         --providers.file.watch=true --api --api.dashboard=true --accesslog --log.level INFO --ping \
         --metrics.prometheus=true --global.sendAnonymousUsage=false --serversTransport.insecureSkipVerify=true \
         --certificatesresolvers.le.acme.tlschallenge=true --entrypoints.websecure.http3 \
         --entrypoints.websecure.http.tls.domains[0].main=example.com --entrypoints.metrics.address=127.0.0.1:8082 \
         --entrypoints.websecure.transport.respondingTimeouts.readTimeout=600s",
    );
    proxy.arguments.insert(0, "traefik".to_owned());
    proxy.environment = vec!["TRAEFIK_DASHBOARD_CREDENTIALS=a:b".to_owned()];
    proxy.mounts = [
        "/var/run/docker.sock",
        "/etc/traefik/acme",
        "/etc/traefik/dynamic/a.key",
    ]
    .map(str::to_owned)
    .into();
    let tls =
        "tls: {certificates: [{certFile: a, keyFile: b}], options: {default: {sniStrict: true}}}";
    let proxy = with_file(proxy, "/etc/traefik/dynamic/tls.yml", tls);
    let companion = ServiceInfo {
        image: "traefik-forward-auth:2".to_owned(),
        arguments: vec!["--whitelist=eve@example.com".to_owned()],
        ..service("auth", &[])
    };
    let labels = [
        ("traefik.enable", "true"),
        ("traefik.constraint-label", "public"),
        PORT,
    ];
    check(&[proxy, companion], app(&labels), &[80, 443], "");
    let mut version_1 =
        traefik("--docker --docker.swarmMode --docker.domain=example.com --web --logLevel=INFO");
    version_1
        .arguments
        .splice(..2, ["--defaultEntryPoints=http,https".to_owned()]);
    version_1
        .arguments
        .push("--entryPoints=Name:https Address::443 TLS".to_owned());
    let frontend = service("a", &[("traefik.frontend.rule", "Host:a.example")]);
    check(&[version_1], frontend, &[80, 443], "");
}
