//! `skep debug dump`: what an operator sends to others, without any secret.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use skep_testkit::Cluster;

pub fn check(cluster: &Cluster) {
    let host = &cluster.hosts[0];
    host.docker_with_input(&["secret", "create", "word", "-"], b"hush-hush")
        .ok();
    let wrong = host.api("GET", "/containers/json?limit=hush-hush", None);
    assert_eq!(wrong.unwrap().status, 400);
    let path = cluster.dir().join("dump.tar");
    host.skep(&["debug", "dump", path.to_str().unwrap()]).ok();
    let files = read(&path);
    let token = host.docker(&["swarm", "join-token", "-q", "worker"]).ok();
    for (name, text) in &files {
        for secret in [
            &token,
            "hush-hush",
            "aHVzaC1odXNo",
            "BEGIN PRIVATE KEY",
            "BEGIN EC PRIVATE",
        ] {
            assert!(!text.contains(secret), "{secret} in {name}");
        }
    }
    for name in [
        "info.json",
        "metrics.txt",
        "daemon.log",
        "threads.txt",
        "doctor.json",
        "swarm.json",
    ] {
        assert!(files.contains_key(name), "{name} of {:?}", files.keys());
    }
    the_log_has_debug_lines_though_the_daemon_writes_none(&files["daemon.log"], &host.log_tail());
}

/// The files of a dump, by name.
fn read(path: &Path) -> BTreeMap<String, String> {
    let mut archive = tar::Archive::new(std::fs::File::open(path).unwrap());
    let entries = archive.entries().unwrap().map(|entry| {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().into_owned();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes).unwrap();
        (name, String::from_utf8_lossy(&bytes).into_owned())
    });
    entries.collect()
}

fn the_log_has_debug_lines_though_the_daemon_writes_none(kept: &str, written: &str) {
    assert!(!written.contains(" DEBUG "), "{written}");
    let has = |parts: &[&str]| {
        let mut lines = kept.lines();
        let found = lines.any(|line| parts.iter().all(|part| line.contains(part)));
        assert!(found, "{parts:?}\n{kept}");
    };
    has(&[
        "daemon startup phase finished",
        "phase=\"engine\"",
        "duration=",
    ]);
    has(&[
        " DEBUG request{request.id=",
        "/secrets/create}: ",
        "http.status=201",
    ]);
    has(&[
        "/containers/json}: ",
        "request is refused",
        "http.status=400",
    ]);
}
