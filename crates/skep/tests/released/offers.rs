//! The list of what the program offers, held against those of the releases: it may grow, not shrink.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::json;
use skep::settings::{file, flags};
use skep_testkit::{Host, Lab, LabSpec, get_in};

/// The commit of each release, and its list.
const OFFERED: [(&str, &str); 5] = [
    (
        "0e389ec",
        include_str!("../../../../tests/released/0e389ec/offers.txt"),
    ),
    (
        "10b1e0c7",
        include_str!("../../../../tests/released/10b1e0c7/offers.txt"),
    ),
    (
        "be4ad317",
        include_str!("../../../../tests/released/be4ad317/offers.txt"),
    ),
    (
        "0f2f22c3",
        include_str!("../../../../tests/released/0f2f22c3/offers.txt"),
    ),
    (
        "e76a3f7f",
        include_str!("../../../../tests/released/e76a3f7f/offers.txt"),
    ),
];

/// The lines of a list, without its comments.
fn lines(list: &str) -> impl Iterator<Item = &str> {
    list.lines().filter(|line| !line.starts_with('#'))
}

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

/// The routes of all lists that the API has.
fn routes(host: &Host) -> Vec<String> {
    let offered = OFFERED.iter().flat_map(|(_, list)| lines(list));
    let offered: BTreeSet<&str> = offered.filter(|line| line.starts_with("route ")).collect();
    let is_there = |line: &&str| {
        let (method, path) = line["route ".len()..].split_once(' ').unwrap();
        let parts = path.split('/');
        let path: Vec<&str> = parts
            .map(|part| if part.starts_with('{') { "x" } else { part })
            .collect();
        answer(host, method, &path.join("/")) != answer(host, method, "/no/such/route")
    };
    offered
        .into_iter()
        .filter(is_there)
        .map(str::to_owned)
        .collect()
}

/// `SKEP_RECORD=1` writes the list of the last release again, when it is made. New routes are added to it by hand.
#[test]
fn all_that_was_offered_is_offered() {
    let mut spec = LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1);
    spec.daemon_flags = vec!["--metrics-addr".into(), "127.0.0.1:9323".into()];
    let mut lab = Lab::new(&spec).unwrap();
    let host = &mut lab.hosts[0];
    host.start().unwrap();
    let init = json!({"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": host.address.to_string(), "Spec": {}});
    let answer = host.api("POST", "/swarm/init", Some(&init)).unwrap();
    assert_eq!(answer.status, 200, "{}", answer.text());
    let lists = [tables(), metrics(host), routes(host)];
    let today: BTreeSet<String> = lists.into_iter().flatten().collect();
    let [.., (newest, list)] = OFFERED;
    if std::env::var_os("SKEP_RECORD").is_some() {
        let comments = list.lines().filter(|line| line.starts_with('#'));
        let lines = comments.chain(today.iter().map(String::as_str));
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released");
        let text = lines.collect::<Vec<_>>().join("\n") + "\n";
        std::fs::write(format!("{folder}/{newest}/offers.txt"), text).unwrap();
        return;
    }
    for (release, list) in OFFERED {
        let gone: Vec<&str> = lines(list).filter(|line| !today.contains(*line)).collect();
        assert!(gone.is_empty(), "offered by {release} and gone: {gone:#?}");
    }
}
