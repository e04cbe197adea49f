//! Two files, one over the other, as Docker and as compose merge them.

use serde_json::{Value, json};

use crate::compose::{LoadOptions, load};

/// What becomes of a service's key that two files have.
fn merge_values(version: &str, key: &str, one: &str, other: &str) -> Value {
    let dir = tempfile::tempdir().unwrap();
    let files = [("a.yml", one), ("b.yml", other)].map(|(name, value)| {
        let path = dir.path().join(name);
        let text = format!(
            "{version}\nservices: {{s: {{image: x, {key}: {value}}}}}\n\
             secrets: {{one: {{file: ./k}}, two: {{file: ./k}}}}\nvolumes: {{v: {{}}}}\n"
        );
        std::fs::write(&path, text).unwrap();
        path.to_string_lossy().into_owned()
    });
    for name in ["x.env", "y.env"] {
        std::fs::write(dir.path().join(name), "").unwrap();
    }
    let options = LoadOptions {
        files: files.to_vec(),
        is_shown: true,
        ..LoadOptions::default()
    };
    load(&options).unwrap().file["services"]["s"][key].take()
}

fn check(version: &str, cases: &[(&str, &str, &str, Value)]) {
    for (key, one, other, expected) in cases {
        let merged = merge_values(version, key, one, other);
        assert_eq!(merged, *expected, "{version} {key}: {one} + {other}");
    }
}

#[test]
fn forms_do_not_matter() {
    for version in ["", "version: '3.8'"] {
        check(
            version,
            &[
                (
                    "environment",
                    "[A=1, B=2]",
                    "{B: 3, C: 4}",
                    json!({"A": "1", "B": 3, "C": 4}),
                ),
                (
                    "environment",
                    "{A: 1, B: 2}",
                    "[B=3]",
                    json!({"A": 1, "B": "3"}),
                ),
                (
                    "labels",
                    "[a=1, b=1]",
                    "{b: 2}",
                    json!({"a": "1", "b": "2"}),
                ),
                (
                    "extra_hosts",
                    "['a:1.1.1.1']",
                    "{b: 2.2.2.2}",
                    json!(["a=1.1.1.1", "b=2.2.2.2"]),
                ),
                (
                    "ulimits",
                    "{nofile: 1}",
                    "{nproc: 2}",
                    json!({"nofile": 1, "nproc": 2}),
                ),
                ("command", "a b", "[c]", json!(["c"])),
            ],
        );
    }
}

fn port(published: Value, target: u16, protocol: &str) -> Value {
    json!({"mode": "ingress", "published": published, "target": target, "protocol": protocol})
}

#[test]
fn the_specification_knows_ports_by_all_that_they_are() {
    let unpublished = |target| json!({"mode": "ingress", "target": target, "protocol": "tcp"});
    check(
        "",
        &[
            (
                "ports",
                "['80:80']",
                "['443:443/tcp', '443:443/udp', '80:80']",
                json!([
                    port(json!(80), 80, "tcp"),
                    port(json!(443), 443, "tcp"),
                    port(json!(443), 443, "udp")
                ]),
            ),
            (
                "ports",
                "['80']",
                "['443']",
                json!([unpublished(80), unpublished(443)]),
            ),
            (
                "ports",
                "['80:80']",
                "[{target: 80, published: '80', mode: host}]",
                json!([{"mode": "host", "published": 80, "target": 80, "protocol": "tcp"}]),
            ),
            (
                "ports",
                "[{target: 80, published: '8080-8081'}]",
                "[]",
                json!([port(json!(8080), 80, "tcp"), port(json!(8081), 80, "tcp")]),
            ),
        ],
    );
}

#[test]
fn the_specification_knows_files_by_their_place() {
    check(
        "",
        &[
            (
                "secrets",
                "[one]",
                "[{source: two, target: one}, two]",
                json!([{"source": "two", "target": "one"}, {"source": "two"}]),
            ),
            (
                "secrets",
                "[one]",
                "[{source: two, target: /run/secrets/one}]",
                json!([{"source": "two", "target": "/run/secrets/one"}]),
            ),
            (
                "volumes",
                "['v:/a', 'v:/b']",
                "[{type: tmpfs, target: /a/}]",
                json!([{"type": "tmpfs", "target": "/a/"}, {"type": "volume", "source": "v", "target": "/b"}]),
            ),
            (
                "devices",
                "['/dev/a:/dev/x']",
                "['/dev/b:/dev/x', /dev/a]",
                json!(["/dev/b:/dev/x", "/dev/a"]),
            ),
            (
                "dns",
                "1.1.1.1",
                "[8.8.8.8, 1.1.1.1]",
                json!(["1.1.1.1", "8.8.8.8"]),
            ),
            ("cap_add", "[A]", "[A, B]", json!(["A", "B"])),
        ],
    );
}

#[test]
fn docker_merges_by_keys_of_its_own() {
    check(
        "version: '3.8'",
        &[
            (
                "ports",
                "['443:443/tcp']",
                "['443:443/udp']",
                json!([port(json!(443), 443, "udp")]),
            ),
            (
                "secrets",
                "[two]",
                "[{source: one, target: two}]",
                json!([{"source": "one", "target": "two"}, {"source": "two"}]),
            ),
            ("environment", "{A: 1}", "[A]", json!({"A": 1})),
            (
                "dns",
                "1.1.1.1",
                "[8.8.8.8, 1.1.1.1]",
                json!(["1.1.1.1", "8.8.8.8", "1.1.1.1"]),
            ),
        ],
    );
}

#[test]
fn what_stands_outside_of_services() {
    let dir = tempfile::tempdir().unwrap();
    let merged = |version: &str| {
        let write = |name: &str, network: &str| {
            let path = dir.path().join(name);
            let text = format!("{version}\nservices: {{}}\nnetworks: {{n: {network}}}\n");
            std::fs::write(&path, text).unwrap();
            path.to_string_lossy().into_owned()
        };
        let options = LoadOptions {
            files: vec![
                write(
                    "a.yml",
                    "{internal: true, ipam: {config: [{subnet: 10.1.0.0/24}]}}",
                ),
                write("b.yml", "{ipam: {config: [{subnet: 10.2.0.0/24}]}}"),
            ],
            is_shown: true,
            ..LoadOptions::default()
        };
        load(&options).unwrap().file["networks"]["n"].take()
    };
    let mut expected = json!({"ipam": {"config": [{"subnet": "10.2.0.0/24"}]}});
    assert_eq!(merged("version: '3.8'"), expected);
    expected["internal"] = true.into();
    assert_eq!(merged(""), expected);
}
