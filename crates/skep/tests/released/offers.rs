//! The program offers everything that the manual of the newest release shows.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::json;
use skep::settings::{file, flags};
use skep_testkit::{Host, Lab, LabSpec, get_in};

use crate::released::RELEASES;
use crate::released::manual::Manual;

/// What tables of the code say.
fn tables() -> Vec<String> {
    let mut lines = skep_cli::surface::lines();
    for flag in flags::FLAGS {
        let value = match flag.kind {
            flags::Kind::Bool => "",
            flags::Kind::Value | flags::Kind::List => " VALUE",
        };
        lines.push(format!("daemon-flag --{}{value}", flag.name));
        lines.extend(
            flag.short
                .map(|letter| format!("daemon-flag -{letter}{value}")),
        );
    }
    lines.extend(file::keys().map(|key| format!("daemon-json {key}")));
    lines.extend(skep_objects::labels::all().map(|label| format!("label {}", label.name)));
    lines
}

/// Names of the figures that a manager serves.
fn metrics(host: &Host) -> Vec<String> {
    let address = ([127, 0, 0, 1], 9323).into();
    let text = get_in(&host.namespace, address, "/metrics").unwrap().text();
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    types.map(|figure| format!("metric {figure}")).collect()
}

/// What is answered to a request without a body; of a long answer only the beginning.
fn answer(host: &Host, method: &str, path: &str) -> String {
    let mut stream = UnixStream::connect(host.socket()).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: skep\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).unwrap();
    let (mut answer, mut part) = (Vec::new(), [0; 4096]);
    // A route that is there may stream for ever; a refusal ends.
    while answer.len() < part.len() && !answer.starts_with(b"HTTP/1.1 200") {
        match stream.read(&mut part).unwrap() {
            0 => break,
            count => answer.extend_from_slice(&part[..count]),
        }
    }
    let text = String::from_utf8_lossy(&answer).into_owned();
    let is_dated = |line: &&str| !line.to_ascii_lowercase().starts_with("date: ");
    text.lines().filter(is_dated).collect::<Vec<_>>().join("\n")
}

/// Those of the routes that the API has.
fn routes(host: &Host, wanted: &BTreeSet<String>) -> Vec<String> {
    let is_there = |line: &&String| {
        let (method, path) = line["route ".len()..].split_once(' ').unwrap();
        let parts = path.split('/');
        let path: Vec<&str> = parts
            .map(|part| if part.starts_with('{') { "x" } else { part })
            .collect();
        answer(host, method, &path.join("/")) != answer(host, method, "/no/such/route")
    };
    let routes = wanted.iter().filter(|line| line.starts_with("route "));
    routes.filter(is_there).cloned().collect()
}

/// `SKEP_RECORD=1` adds what today's manual shows to the list, for a new release.
#[test]
fn all_that_the_released_manual_shows_is_offered() {
    let mut spec = LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1);
    spec.daemon_flags = vec!["--metrics-addr".into(), "127.0.0.1:9323".into()];
    let mut lab = Lab::new(&spec).unwrap();
    let host = &mut lab.hosts[0];
    host.start().unwrap();
    let init = json!({"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": host.address.to_string(), "Spec": {}});
    let answer = host.api("POST", "/swarm/init", Some(&init)).unwrap();
    assert_eq!(answer.status, 200, "{}", answer.text());
    let path = format!("{RELEASES}/offers.txt");
    let list = fs::read_to_string(&path).unwrap();
    let (comments, lines): (Vec<&str>, Vec<&str>) =
        list.lines().partition(|line| line.starts_with('#'));
    let mut wanted = BTreeSet::from_iter(lines.into_iter().map(str::to_owned));
    let mut today = BTreeSet::from_iter(tables().into_iter().chain(metrics(host)));
    if std::env::var_os("SKEP_RECORD").is_some() {
        let manual = Manual::read();
        wanted.extend(today.iter().filter(|line| manual.shows(line)).cloned());
        wanted.extend(manual.routes());
        let lines = comments
            .into_iter()
            .chain(wanted.iter().map(String::as_str));
        fs::write(path, Vec::from_iter(lines).join("\n") + "\n").unwrap();
    }
    today.extend(routes(host, &wanted));
    let gone = Vec::from_iter(wanted.difference(&today));
    assert!(
        gone.is_empty(),
        "released, and no longer offered: {gone:#?}"
    );
}
