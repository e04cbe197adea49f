//! Sites in the labels of caddy-docker-proxy. Caddy gets the same directives as a Caddyfile.

use super::{BALANCER, Case, Generator, compare, start_peer};
use crate::proxy::requests::{Answer, Request};
use crate::proxy::setup::{self, backend, skep, words};

const CASES: usize = 300;
const MATCHERS: [&str; 8] = [
    "/x",
    "/x/*",
    "/x/deep/*",
    "/x*",
    "/.well-known/carddav",
    "@m",
    "@m",
    "*",
];
const NAMED: [&str; 14] = [
    "header User-Agent curl*",
    "header X-Forwarded-For *",
    "not header X-Forwarded-Proto http",
    "header Connection *Agent",
    "path /bücher/*",
    "path *.php /x",
    "path /xy*",
    "not path /x/*",
    "method POST PUT",
    "header X-Team r*",
    "query a=1",
    "remote_ip 127.0.0.2",
    "not remote_ip private_ranges",
    "path_regexp ^/x.$",
];
/// The name, the words after the matcher, and a subdirective.
const DIRECTIVES: [(&str, &str, &str); 12] = [
    ("redir", "/remote.php/dav/ 301", ""),
    ("redir", "https://www.{host}{uri} permanent", ""),
    ("redir", "{scheme}://b.test/?{query}", ""),
    ("respond", "403", ""),
    ("respond", "\"{method} is gone\" 410", ""),
    ("header", "X-Answer \"max-age=60, public\"", ""),
    ("request_header", "X-Team blue", ""),
    ("reverse_proxy", "UPSTREAM", ""),
    ("reverse_proxy", "UPSTREAM", "header_up Host inner.test"),
    ("handle", "", "reverse_proxy UPSTREAM"),
    ("handle", "", "respond 418"),
    ("handle_path", "", "reverse_proxy UPSTREAM"),
];
const UNSUPPORTED: (&str, &str, &str) = ("redir", "https://{labels.1}.test", "");
const PATHS: [&str; 14] = [
    "/x%2Fa",
    "/x%C3%BC",
    "/B%C3%9Ccher/a",
    "/",
    "/x",
    "/x/",
    "/xy",
    "/X/a",
    "/x/a?a=1",
    "/x/deep/b",
    "/x/a%20b",
    "/.well-known/carddav",
    "/index.php?a=2",
    "/y?a=1",
];

#[test]
fn generated_sites_get_caddy_s_answers() {
    let cluster = setup::swarm();
    let host = &cluster.hosts[0];
    let mut generator = Generator::new();
    let mut caddyfile = "{\nadmin off\n}\n".to_owned();
    let cases: Vec<Case> = (0..CASES)
        .map(|number| case(&mut generator, number, &mut caddyfile))
        .collect();
    skep(host, "swarm update --http-labels caddy");
    backend(
        host,
        "web",
        &cases.iter().flat_map(|it| &it.labels).collect::<Vec<_>>(),
    );
    host.docker_with_input(&words("config create Caddyfile -"), caddyfile.as_bytes())
        .ok();
    start_peer(
        host,
        "caddy",
        "--config Caddyfile",
        "run --config /Caddyfile",
    );
    // Caddy sends none of the headers that the backend lists last.
    let normalize = |answer: &mut Answer| {
        answer
            .body
            .truncate(answer.body.find('|').unwrap_or(usize::MAX))
    };
    compare(host, &cases, &[Request::new("http://c0.test/")], normalize);
}

fn case(generator: &mut Generator, number: usize, caddyfile: &mut String) -> Case {
    let (site, address, named) = (
        format!("caddy_{number}"),
        format!("http://c{number}.test"),
        generator.pick(&NAMED),
    );
    let mut labels = vec![
        format!("{site}={address}"),
        format!("{site}.@m={named}"),
        format!("{site}.reverse_proxy={{{{upstreams 80}}}}"),
    ];
    caddyfile.push_str(&format!("{address} {{\n@m {named}\n"));
    for index in 0..generator.pick(&[1, 2, 3]).min(number) {
        let (name, words, inner) = if generator.one_in(50) {
            UNSUPPORTED
        } else {
            generator.pick(&DIRECTIVES)
        };
        // With `handle_path /x*`, Caddy makes an invalid request of `/xy`.
        let matcher = generator.pick(if name == "handle_path" {
            &MATCHERS[..3]
        } else {
            &MATCHERS
        });
        labels.push(format!("{site}.{index}_{name}={matcher} {words}"));
        labels.extend(
            inner
                .split_once(' ')
                .map(|(inner, words)| format!("{site}.{index}_{name}.{inner}={words}")),
        );
        let block = if inner.is_empty() {
            String::new()
        } else {
            format!("{{\n{inner}\n}}")
        };
        caddyfile.push_str(
            &format!("{name} {matcher} {words} {block}\n").replace("UPSTREAM", "web:8080"),
        );
    }
    caddyfile.push_str("reverse_proxy web:80\n}\n");
    let requests = (0..6).map(|_| {
        Request::new(&format!("{address}{}", generator.pick(&PATHS)))
            .with("request", generator.pick(&["GET", "POST"]))
            .with(
                "header",
                generator.pick(&["X-Team: red", "X-Team: rötlich", "X-Team: green"]),
            )
            .with(
                "header",
                generator.pick(&[
                    "X-Other: 1",
                    "X-Forwarded-For: 192.0.2.1",
                    "X-Forwarded-Proto: http",
                    "Connection: User-Agent",
                ]),
            )
            .with("interface", generator.pick(&["127.0.0.1", BALANCER]))
    });
    Case {
        labels: labels
            .iter()
            .map(|it| it.replace("UPSTREAM", "{{upstreams 8080}}"))
            .collect(),
        requests: requests.collect(),
        name: format!("{site}."),
    }
}
