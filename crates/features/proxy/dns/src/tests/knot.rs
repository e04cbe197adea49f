//! Tests RFC 2136 updates and the propagation check against Knot DNS.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use hickory_proto::rr::RecordType;
use tokio::process::{Child, Command};

use super::{assert_fails, client};
use crate::lookup::{Resolver, exchange, question};
use crate::{Provider, Records};

const SECRET: &str = "hushhushhushhushhushhw==";
const NAME: &str = "_acme-challenge.a.test";
const ZONE: &str = "$TTL 60
@ SOA ns admin 1 60 60 60 60
@ NS ns
ns A 127.0.0.1
ns A 127.0.0.2
_acme-challenge TXT foreign
_acme-challenge.alias CNAME hop
hop CNAME sub.a.test.
_acme-challenge.loop CNAME _acme-challenge.loop
*.wild CNAME elsewhere.test.
";

struct Knot {
    address: SocketAddr,
    _process: Child,
    _dir: tempfile::TempDir,
}

impl Knot {
    async fn spawn(ip: &str, port: u16) -> Self {
        let address = TcpListener::bind((ip, port)).unwrap().local_addr().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let (path, port) = (dir.path().display(), address.port());
        let config = format!(
            "server:\n  rundir: {path}\n  listen: {ip}@{port}\n\
             database:\n  storage: {path}\n\
             log:\n  - target: stderr\n    any: error\n\
             key:\n  - id: key.a.test\n    algorithm: hmac-sha256\n    secret: {SECRET}\n\
             acl:\n  - id: acme\n    key: key.a.test\n    action: update\n\
             template:\n  - id: default\n    file: {path}/zone\n    zonefile-sync: -1\n    acl: acme\n\
             zone:\n  - domain: a.test\n  - domain: sub.a.test\n"
        );
        std::fs::write(dir.path().join("zone"), ZONE).unwrap();
        std::fs::write(dir.path().join("conf"), config).unwrap();
        let mut command = Command::new("/usr/sbin/knotd");
        command.arg("-c").arg(dir.path().join("conf"));
        let process = command.kill_on_drop(true).spawn().unwrap();
        let resolver = Resolver::Primary(address.to_string());
        let loaded = async {
            for name in [NAME, "_acme-challenge.sub.a.test"] {
                while !resolver.has_propagated(name, "foreign").await {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        };
        let loaded = tokio::time::timeout(Duration::from_secs(30), loaded).await;
        loaded.expect("knotd loads its zones");
        Self {
            address,
            _process: process,
            _dir: dir,
        }
    }

    fn records(&self, secret: &str, more: &str) -> Records {
        let keys = format!(
            "RFC2136_NAMESERVER={}\nRFC2136_TSIG_KEY=Key.a.test.\nRFC2136_TSIG_SECRET={secret}\n{more}",
            self.address
        );
        Records::new(Provider::new("rfc2136", &keys, client()).unwrap())
    }

    async fn values(&self, name: &str) -> Vec<String> {
        let request = question(name, RecordType::TXT).unwrap();
        let answers = exchange(self.address, &request).await.unwrap().answers;
        let mut values: Vec<_> = answers.iter().map(|it| it.data.to_string()).collect();
        values.sort();
        values
    }
}

#[tokio::test]
async fn updates_find_the_zone_follow_cnames_and_keep_other_values() {
    let knot = Knot::spawn("127.0.0.1", 0).await;
    let mut records = knot.records(SECRET, "");
    for domain in ["a.test", "alias.a.test", "www.sub.a.test"] {
        records.set(domain, "x").await.unwrap();
    }
    records.set("*.a.test", "y").await.unwrap();
    records.await_propagation().await;
    assert_eq!(knot.values(NAME).await, ["foreign", "x", "y"]);
    assert_eq!(knot.values("sub.a.test").await, ["x"]);
    assert_eq!(knot.values("_acme-challenge.www.sub.a.test").await, ["x"]);
    records.clear().await;
    assert_eq!(knot.values(NAME).await, ["foreign"]);
    assert!(knot.values("sub.a.test").await.is_empty());

    let mut records = knot.records(SECRET, "LEGO_DISABLE_CNAME_SUPPORT=true");
    records.set("wild.a.test", "x").await.unwrap();
    assert_eq!(knot.values("_acme-challenge.wild.a.test").await, ["x"]);
}

#[tokio::test]
async fn a_failed_update_says_why() {
    let knot = Knot::spawn("127.0.0.1", 0).await;
    let sha512 = "RFC2136_TSIG_ALGORITHM=hmac-sha512.";
    assert_fails(knot.records("hush", ""), "a.test", "BADSIG").await;
    assert_fails(knot.records(SECRET, sha512), "a.test", "BADKEY").await;
    assert_fails(knot.records(SECRET, ""), "b.test", "no zone").await;
    assert_fails(knot.records(SECRET, ""), "loop.a.test", "form a loop").await;
}

#[tokio::test]
async fn a_record_has_propagated_when_every_authoritative_server_has_it() {
    let first = Knot::spawn("127.0.0.1", 0).await;
    let (servers, port) = (vec![first.address], first.address.port());
    let second = Knot::spawn("127.0.0.2", port).await;
    let resolver = Resolver::Recursive { servers, port };
    for knot in [&first, &second] {
        assert!(!resolver.has_propagated(NAME, "x").await);
        // The response no longer fits into a UDP packet.
        for value in ["a".repeat(250), "b".repeat(250), "x".to_owned()] {
            let mut records = knot.records(SECRET, "");
            records.set("a.test", &value).await.unwrap();
        }
    }
    assert!(resolver.has_propagated(NAME, "x").await);
}
