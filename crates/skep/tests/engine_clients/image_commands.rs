//! Images by their small print: names, changes, archives, what is left of them.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::{Value, json};
use skep_testkit::{Host, eventually};

use super::requests::{ask, refused};
use super::{IMAGE, site};

fn image(host: &Host, name: &str) -> Value {
    ask(host, "GET", &format!("/images/{name}/json"), None, 200).json()
}

/// Tags of all images.
fn tags(host: &Host) -> Vec<String> {
    let rows = ask(host, "GET", "/images/json", None, 200).json();
    let rows = rows.as_array().expect("a list").iter();
    let tags = rows.filter_map(|row| row["RepoTags"].as_array()).flatten();
    tags.filter_map(|tag| tag.as_str().map(str::to_owned))
        .collect()
}

/// A tar of these files.
fn archive(files: &[(&str, &str)]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o644);
        header.set_size(text.len() as u64);
        tar.append_data(&mut header, name, text.as_bytes())
            .expect("written");
    }
    tar.into_inner().expect("written")
}

/// What a tar has, and when it was changed.
fn listed(archive: &[u8]) -> Vec<(String, u64)> {
    let mut archive = tar::Archive::new(archive);
    let entries = archive.entries().expect("a tar").map(|entry| {
        let entry = entry.expect("an entry");
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        (name, entry.header().mtime().expect("a time"))
    });
    entries.collect()
}

fn contents(archive: &[u8], name: &str) -> Vec<u8> {
    let mut archive = tar::Archive::new(archive);
    let mut entries = archive.entries().expect("a tar");
    let entry = entries.find_map(|entry| {
        let entry = entry.expect("an entry");
        let is_it = &*entry.path_bytes() == name.as_bytes();
        is_it.then_some(entry)
    });
    let mut bytes = Vec::new();
    let mut entry = entry.unwrap_or_else(|| panic!("{name} is not there"));
    entry.read_to_end(&mut bytes).expect("read");
    bytes
}

#[test]
fn images_are_named_changed_and_removed_as_docker_does() {
    let site = site();
    let host = &site.lab.hosts[0];
    let tag = format!("/images/{IMAGE}/tag?repo=sha256&tag=x");
    let ambiguous = "refusing to create an ambiguous tag using digest algorithm as name";
    refused(host, ("POST", &tag), Value::Null, 400, ambiguous);
    assert_eq!(tags(host), [IMAGE]);

    // Variables stand for what the image has.
    host.docker(&["run", "--name", "one", IMAGE, "mkdir", "/opt"])
        .ok();
    let commit = |changes: &[&str], name: &str| {
        let mut line = vec!["commit"];
        changes
            .iter()
            .for_each(|change| line.extend(["-c", change]));
        host.docker(&[&line[..], &["one", name]].concat()).ok();
    };
    commit(
        &["ENV PATH=/bin:/a", "LABEL of=image", "WORKDIR /a/"],
        "first",
    );
    host.docker(&["create", "--name", "two", "first"]).ok();
    let line = [
        "commit",
        "-c",
        "ENV PATH=/opt/bin:$PATH",
        "-c",
        "LABEL path=${PATH}",
        "two",
    ];
    host.docker(&[&line[..], &["second"]].concat()).ok();
    let config = image(host, "second")["Config"].clone();
    assert_eq!(config["Env"], json!(["PATH=/opt/bin:/bin:/a"]));
    assert_eq!(config["Labels"]["path"], "/opt/bin:/bin:/a");
    assert_eq!(config["WorkingDir"], "/a");
    let events = [
        "events",
        "--since",
        "10m",
        "--until",
        "0s",
        "--filter",
        "type=image",
    ];
    host.docker(&["tag", "first", "other"]).ok();
    // Until a second is over: times of the command line have no more digits.
    eventually("an event tells of the image's labels", || {
        let told = host.docker(&events).ok();
        let line = told.lines().rfind(|line| line.contains("image tag"));
        match line.is_some_and(|line| line.contains("of=image")) {
            true => Ok(()),
            false => Err(told),
        }
    });

    // Within one second.
    for name in ["t:0", "t:1", "t:2"] {
        commit(&[&format!("LABEL name={name}")], name);
    }
    let between = [
        "images",
        "-f",
        "since=t:0",
        "-f",
        "before=t:2",
        "--format",
        "{{.Tag}}",
    ];
    assert_eq!(host.docker(&between).ok(), "1");

    // Who uses an image by its id leaves it one name.
    for name in ["u:b", "u:a", "u:z"] {
        host.docker(&["tag", "t:0", name]).ok();
    }
    host.docker(&["rmi", "t:0"]).ok();
    let id = image(host, "u:a")["Id"].clone();
    host.docker(&["create", "--name", "user", id.as_str().expect("an id")])
        .ok();
    host.docker(&["image", "prune", "-af"]).ok();
    let left = tags(host);
    let left: Vec<_> = left.iter().filter(|tag| tag.starts_with("u:")).collect();
    assert_eq!(left, ["u:z"]);
    assert_eq!(image(host, "u:z")["Id"], id);
}

#[test]
fn lists_show_what_an_image_was_called() {
    let site = site();
    let host = &site.lab.hosts[0];
    host.docker(&["tag", IMAGE, "web:1"]).ok();
    host.docker(&["create", "--name", "one", "web:1"]).ok();
    let called = || host.docker(&["ps", "-a", "--format", "{{.Image}}"]).ok();
    assert_eq!(called(), "web:1");
    // The name goes or means another image: then it would mislead, and Docker shows the id.
    let id = image(host, "web:1")["Id"].clone();
    let short = &id.as_str().expect("an id")["sha256:".len()..][..12];
    host.docker(&["rmi", "web:1"]).ok();
    assert_eq!(called(), short);
    host.docker(&["tag", IMAGE, "web:1"]).ok();
    assert_eq!(called(), "web:1");
}

#[test]
fn archives_of_images_are_docker_s() {
    let site = site();
    let host = &site.lab.hosts[0];
    host.docker(&["run", "--name", "maker", IMAGE, "mkdir", "/opt"])
        .ok();
    host.docker(&["commit", "maker", "made"]).ok();
    let saved = ask(host, "GET", "/images/made/get", None, 200).body;
    let manifest: Value = serde_json::from_slice(&contents(&saved, "manifest.json")).expect("JSON");
    let layers = manifest[0]["Layers"].as_array().expect("layers");
    let newest = layers.last().and_then(Value::as_str).expect("a layer");
    let newest = listed(&contents(&saved, newest));
    assert_eq!(newest.len(), 1, "{newest:?}");
    assert_eq!(newest[0].0, "opt/");
    let shown = image(host, "made");
    let created = host.docker(&["image", "inspect", "-f", "{{.Created}}", "made"]);
    assert_eq!(created.ok(), shown["Created"]);
    let config = manifest[0]["Config"].as_str().expect("a name");
    let rows = ask(
        host,
        "GET",
        "/images/json?filters={%22reference%22:[%22made%22]}",
        None,
        200,
    );
    let entry = listed(&saved).into_iter().find(|(name, _)| name == config);
    assert_eq!(
        entry.map(|(_, at)| json!(at)),
        Some(rows.json()[0]["Created"].clone())
    );

    // Nothing is said before there is something to say.
    host.docker(&["rmi", "made"]).ok();
    let mut stream = UnixStream::connect(host.socket()).expect("a connection");
    let head = format!(
        "POST /images/load HTTP/1.1\r\nHost: d\r\nConnection: close\r\nContent-Type: application/x-tar\r\nContent-Length: {}\r\n\r\n",
        saved.len()
    );
    stream.write_all(head.as_bytes()).expect("sent");
    let (first, rest) = saved.split_at(saved.len() / 2);
    stream.write_all(first).expect("sent");
    let soon = Some(Duration::from_millis(500));
    stream.set_read_timeout(soon).expect("a time");
    let early = stream.read(&mut [0]);
    assert!(
        early.is_err(),
        "{early:?} came before the archive was there"
    );
    stream.write_all(rest).expect("sent");
    stream.set_read_timeout(None).expect("a time");
    stream.read_exact(&mut [0; 12]).expect("an answer");
    drop(stream);
    image(host, "made");
    a_layerless_image_of_another_name(host);
}

/// As Docker writes one without layers, for a processor that has several names.
fn a_layerless_image_of_another_name(host: &Host) {
    let config = json!({
        "architecture": "x86_64", "os": "linux", "config": {"Cmd": ["/x"]},
        "rootfs": {"type": "layers"},
    });
    let manifest = json!([{"Config": "c.json", "RepoTags": ["x:1"], "Layers": null}]);
    let files = [
        ("c.json", &*config.to_string()),
        ("manifest.json", &manifest.to_string()),
    ];
    let answer = host.upload("/images/load", &archive(&files));
    let told = answer.expect("an answer").text();
    assert!(told.contains("Loaded image: x:1"), "{told}");
    let create = "/containers/create?platform=linux/amd64";
    ask(host, "POST", create, Some(json!({"Image": "x:1"})), 201);
    for architecture in ["amd64", "x86_64"] {
        let platform = format!("{{%22os%22:%22linux%22,%22architecture%22:%22{architecture}%22}}");
        let path = format!("/images/x:1/json?platform={platform}");
        ask(host, "GET", &path, None, 200);
    }
}

#[test]
fn images_for_no_platform_are_refused() {
    let site = site();
    let host = &site.lab.hosts[0];
    let unknown = "unknown operating system or architecture";
    for (platform, text) in [
        ("macos", "operating system is not supported"),
        ("windows", "operating system is not supported"),
        ("macos/arm64", "operating system is not supported"),
        ("nintendo64", unknown),
    ] {
        let path = format!("/images/create?fromSrc=-&platform={platform}");
        let answer = host.upload(&path, &archive(&[("a", "b")]));
        let answer = answer.expect("an answer");
        let is_right = answer.status == 400 && answer.text().contains(text);
        assert!(is_right, "{platform}: {} {}", answer.status, answer.text());
    }
    // No registry is asked, nor could it be.
    let pull = "/images/create?fromImage=127.0.0.1:1/x&tag=1&platform=nonsense";
    refused(host, ("POST", pull), Value::Null, 400, unknown);
    let linux = "%7B%22os%22:%22linux%22,%22architecture%22:%22amd64%22%7D";
    let both = format!(
        "platform={linux}&platform={}",
        linux.replace("amd64", "s390x")
    );
    let several = "multiple platform parameters not supported";
    let old = format!("/v1.51/images/{IMAGE}/get?{both}");
    refused(host, ("GET", &old), Value::Null, 400, several);
    let lacking = format!("/images/{IMAGE}/get?{both}");
    refused(host, ("GET", &lacking), Value::Null, 404, "s390x");
    let root = skep_testkit::images::busybox().expect("busybox");
    host.docker_with_input(
        &["import", "--platform=linux/s390x", "-", "mainframe"],
        &root,
    )
    .ok();
    let save = format!("/images/get?names={IMAGE}&names=mainframe&{both}");
    assert!(
        ask(host, "GET", &save, None, 200)
            .text()
            .contains("mainframe:latest")
    );
    let attestations = format!("/images/{IMAGE}/attestations");
    assert_eq!(
        ask(host, "GET", &attestations, None, 200).text().trim(),
        "[]"
    );
}
