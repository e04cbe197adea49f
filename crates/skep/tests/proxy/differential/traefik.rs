//! Routers, middlewares and services in Traefik's labels. Its swarm provider reads them at skep's socket.

use super::{BALANCER, Case, Generator, compare, start_peer};
use crate::proxy::requests::{Answer, Request};
use crate::proxy::setup::{self, HTPASSWD, backend, secret, skep};

const CASES: usize = 1_000;
const CASES_PER_SERVICE: usize = 250;

const MATCHERS: [&str; 17] = [
    "PathPrefix(`/admin`)",
    "PathPrefix(`/api/`)",
    "PathPrefix(`/bücher`)",
    "Path(`/admin`)",
    "!Path(`/`)",
    "PathRegexp(`^/a[a-z]+/\\w`)",
    "PathRegexp(`(?i)admin$`)",
    "Method(`POST`)",
    "Method(`get`)",
    "Header(`X-Team`, `red`)",
    "HeaderRegexp(`x-team`, `^r`)",
    "Header(`X-Forwarded-Proto`, `https`)",
    "Query(`a`, `1`)",
    "Query(`a`)",
    "QueryRegexp(`a`, `^\\d$`)",
    "ClientIP(`127.0.0.1`)",
    "ClientIP(`192.0.2.0/24`)",
];
const BAD_MATCHERS: [&str; 7] = [
    "PathPrefix(`/admin`, `/api`)",
    "Headers(`X-Team`, `red`)",
    "PathPrefix(`admin`)",
    "PathPrefix(``)",
    "PathRegexp(`(`)",
    "Pathh(`/`)",
    "ClientIP(`x`)",
];

/// The type, the options that it always has, and those that it may have.
const MIDDLEWARES: [(&str, &str, &str); 25] = [
    ("stripprefix", "prefixes=/admin,/api/", ""),
    ("stripprefix", "prefixes=/a,/bücher", ""),
    ("stripprefixregex", "regex=/a[a-z]+", ""),
    ("addprefix", "prefix=/v1", ""),
    ("addprefix", "prefix=v1/", ""),
    ("replacepath", "path=/index", ""),
    (
        "replacepathregex",
        "regex=^/api/(.*) replacement=/v2/$1",
        "",
    ),
    ("redirectscheme", "scheme=https", "permanent=true port=8443"),
    (
        "redirectregex",
        "regex=^http://([^/]+)/admin(.*) replacement=https://www.${1}${2}",
        "permanent=true",
    ),
    (
        "basicauth",
        "users=USERS",
        "realm=staff removeheader=true headerfield=X-User",
    ),
    (
        "basicauth",
        "usersfile=/run/secrets/users",
        "headerfield=X-User",
    ),
    ("digestauth", "users=ann:traefik:00", ""),
    (
        "ipallowlist",
        "sourcerange=127.0.0.1/32,192.0.2.7",
        "ipstrategy.depth=1",
    ),
    (
        "ipallowlist",
        "sourcerange=127.0.0.2,198.51.100.0/24",
        "ipstrategy.depth=2",
    ),
    (
        "headers",
        "customrequestheaders.X-Team=blue",
        "customrequestheaders.X-Forwarded-Host=other.test customrequestheaders.X-Forwarded-Port=1 customrequestheaders.X-Forwarded-Proto=https customrequestheaders.Cookie= customrequestheaders.Host=inner.test",
    ),
    (
        "headers",
        "customresponseheaders.X-Answer=1",
        "framedeny=true stsseconds=60 stspreload=true forcestsheader=true referrerpolicy=no-referrer hostsproxyheaders=X-Forwarded-Host",
    ),
    (
        "headers",
        "accesscontrolalloworiginlist=https://a.test",
        "accesscontrolallowmethods=GET,PUT accesscontrolallowcredentials=true accesscontrolmaxage=5 accesscontrolexposeheaders=X-A",
    ),
    (
        "forwardauth",
        "address=http://auth:9000/ trustforwardheader=true",
        "authresponseheaders=X-User maxresponsebodysize=4096 preserverequestmethod=true authrequestheaders=X-Pass",
    ),
    (
        "forwardauth",
        "address=http://tasks.auth:9000/ trustforwardheader=false",
        "authresponseheadersregex=^X-U addauthcookiestoresponse=session forwardbody=true maxbodysize=5",
    ),
    (
        "forwardauth",
        "address=http://auth:9000/redirect",
        "preservelocationheader=true maxresponsebodysize=4",
    ),
    ("buffering", "maxrequestbodybytes=5", ""),
    ("buffering", "maxresponsebodybytes=5000", ""),
    (
        "ratelimit",
        "average=1 period=1h burst=2",
        "sourcecriterion.requestheadername=X-Team",
    ),
    ("retry", "attempts=2", ""),
    ("compress", "minresponsebodybytes=10", ""),
];

const PATHS: [&str; 20] = [
    "/",
    "/",
    "/admin",
    "/admin/",
    "/admin/x?a=1",
    "/adminx",
    "/ADMIN",
    "//admin",
    "/x/../admin",
    "/%61dmin",
    "/admin%2Fx",
    "/admin;v=1",
    "/api",
    "/api/",
    "/api/a%20b?a=",
    "/api/admin?a=22&b",
    "/b%C3%BCcher/1",
    "/?a",
    "/?b=1&a=1",
    "/fail",
];
const REQUEST_HEADERS: [&str; 14] = [
    "X-Team: red",
    "X-Team: green",
    "X-User: root",
    "Connection: X-User",
    "Cookie: a=1",
    "Proxy-Authorization: Basic eDp5",
    "X-Forwarded-For: 198.51.100.1, 192.0.2.7",
    "X-Forwarded-For: 192.0.2.7, unknown",
    "X-Forwarded-Proto: https",
    "X-Forwarded-Host: outer.test",
    "Origin: https://a.test",
    "Origin: https://b.test",
    "Access-Control-Request-Method: PUT",
    "Host: HOST:8443",
];

#[test]
fn a_thousand_generated_cases_get_traefik_s_answers() {
    let cluster = setup::swarm();
    let host = &cluster.hosts[0];
    let mut generator = Generator::new();
    let cases: Vec<Case> = (0..CASES)
        .map(|number| case(&mut generator, number))
        .collect();
    secret(host, "users", HTPASSWD);
    let options = format!(
        "--secret users --mount type=bind,src={},dst=/var/run/docker.sock",
        host.socket().display()
    );
    start_peer(
        host,
        "traefik",
        &options,
        &format!(
            "--entrypoints.web.address=:80 --entrypoints.secure.address=:443 \
             --entrypoints.web.forwardedHeaders.trustedIPs={BALANCER} --global.checkNewVersion=false \
             --providers.swarm.refreshSeconds=3s --providers.swarm.exposedByDefault=false"
        ),
    );
    skep(host, "swarm update --http-labels traefik --acme-server off");
    let pem = setup::certificate(
        cluster.dir(),
        "all",
        "-addext subjectAltName=DNS:*.case.test",
    );
    skep(host, &format!("certificate import {pem}"));
    let mut ready = Vec::new();
    for (number, cases) in cases.chunks(CASES_PER_SERVICE).enumerate() {
        let own = [
            format!("services.a{number}.loadbalancer.server.port=80"),
            format!("services.b{number}.loadbalancer.server.port=8080"),
            format!("services.b{number}.loadbalancer.sticky.cookie.name=task"),
            format!("services.b{number}.loadbalancer.sticky.cookie.samesite=lax"),
            format!("services.b{number}.loadbalancer.sticky.cookie.maxage=60"),
            format!("routers.ready{number}.rule=Host(`ready{number}.test`)"),
            format!("routers.ready{number}.service=a{number}"),
            format!("routers.ready{number}.middlewares=ready"),
            "middlewares.ready.forwardauth.address=http://auth:9000/".to_owned(),
        ];
        let labels = own
            .iter()
            .chain(cases.iter().flat_map(|it| &it.labels))
            .map(|it| format!("traefik.http.{it}"));
        backend(
            host,
            &format!("web{number}"),
            &labels
                .chain(["traefik.enable=true".to_owned()])
                .collect::<Vec<_>>(),
        );
        ready
            .push(Request::new(&format!("http://ready{number}.test/")).with("header", "X-Pass: 1"));
    }
    backend(host, "auth", &[""; 0]);
    compare(host, &cases, &ready, normalize);
}

pub fn normalize(answer: &mut Answer) {
    // The proxies word their own pages differently.
    if !answer.body.contains("for=") {
        answer.body.clear();
    }
    if let Some(cookies) = answer.headers.get_mut("set-cookie") {
        let mut parts: Vec<&str> = cookies
            .split([';', ','])
            .map(str::trim)
            .map(|it| if it.starts_with("task=") { "task" } else { it })
            .collect();
        parts.sort_unstable();
        parts.dedup();
        *cookies = parts.join(" ");
    }
}

fn case(generator: &mut Generator, number: usize) -> Case {
    let (name, host) = (format!("c{number}-"), format!("c{number}.case.test"));
    let (mut labels, has_tls) = (Vec::new(), generator.one_in(4));
    for index in 0..generator.pick(&[1, 1, 2, 2, 3]) {
        let router = format!("{name}{index}");
        let mut rule = rule(generator, &host, index > 0);
        // Traefik's order among equal priorities is undefined.
        while rule.len() % 3 != index {
            rule.insert(rule.len() - 1, ' ');
        }
        let service = if generator.one_in(40) {
            generator.pick(&["missing", "noop@internal"]).to_owned()
        } else {
            format!("{}{}", ["a", "b", "a"][index], number / CASES_PER_SERVICE)
        };
        let mut keys = vec![format!("rule={rule}"), format!("service={service}")];
        keys.extend(
            generator
                .one_in(6)
                .then(|| format!("priority={}", generator.pick(&[3, 300]) + index)),
        );
        keys.extend((has_tls != generator.one_in(10)).then(|| "tls=true".to_owned()));
        keys.extend(generator.one_in(5).then(|| {
            format!(
                "entrypoints={}",
                generator.pick(&["web", "secure", "web,secure", "web,none", "websecure"])
            )
        }));
        let middlewares: Vec<String> = (0..generator.pick(&[0, 1, 1, 2, 3]))
            .map(|it| format!("{router}-{it}"))
            .collect();
        for middleware in &middlewares {
            let (kind, always, sometimes) = generator.pick(&MIDDLEWARES);
            let options = always
                .split(' ')
                .chain(sometimes.split_whitespace().filter(|_| generator.one_in(2)));
            labels.extend(options.map(|it| {
                format!(
                    "middlewares.{middleware}.{kind}.{}",
                    it.replace("USERS", HTPASSWD)
                )
            }));
        }
        keys.extend(
            (!middlewares.is_empty()).then(|| format!("middlewares={}", middlewares.join(","))),
        );
        labels.extend(keys.iter().map(|it| format!("routers.{router}.{it}")));
    }
    Case {
        labels,
        requests: (0..4).map(|_| request(generator, &host, has_tls)).collect(),
        name,
    }
}

fn rule(generator: &mut Generator, host: &str, is_narrow: bool) -> String {
    let domain = match generator.one_in(8) {
        true => format!("Host(`{}`)", host.to_uppercase()),
        false => format!("Host(`{host}`)"),
    };
    let (one, other) = (generator.pick(&MATCHERS), generator.pick(&MATCHERS));
    match () {
        () if !is_narrow && !generator.one_in(4) => domain,
        () if generator.one_in(30) => format!("{domain} && !{}", generator.pick(&BAD_MATCHERS)),
        () if generator.one_in(4) => format!(
            "{domain} && {}({one} || {other})",
            generator.pick(&["", "!"])
        ),
        () => format!("{domain} && {one}"),
    }
}

fn request(generator: &mut Generator, host: &str, has_tls: bool) -> Request {
    let has_tls = has_tls != generator.one_in(12);
    let mut request = Request::new(&format!(
        "{}://{host}{}",
        if has_tls { "https" } else { "http" },
        generator.pick(&PATHS)
    ));
    let is_http2 = has_tls && generator.one_in(2);
    let mut names = Vec::from_iter(is_http2.then_some("Connection"));
    for header in REQUEST_HEADERS {
        let name = header.split(':').next().unwrap();
        if generator.one_in(5) && !names.contains(&name) {
            request = request.with("header", &header.replace("HOST", host));
            names.push(name);
        }
    }
    for (option, value) in [
        (
            "user",
            generator.pick(&["ann:secret", "ann:secret", "ann:wrong"]),
        ),
        ("header", "X-Pass: 1"),
        generator.pick(&[
            ("data", "a=1"),
            ("data", "a=123456"),
            ("request", "OPTIONS"),
            ("request", "DELETE"),
        ]),
    ] {
        // Traefik may reset an HTTP/2 stream whose body it has not read, and curl then drops the answer.
        if generator.one_in(2) && !(is_http2 && option == "data") {
            request = request.with(option, value);
        }
    }
    request
        .with("interface", generator.pick(&["127.0.0.1", BALANCER]))
        .with(if is_http2 { "http2" } else { "http1.1" }, "")
}
