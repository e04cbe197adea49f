//! What goes to a registry and comes from there; the same bytes everywhere.

use std::collections::BTreeSet;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use skep_build::request::{CacheLocation, Export};
use skep_build::{BuildRequest, BuildResult};
use skep_image::{Progress, PullOptions};
use skep_objects::platform::Platform;

use crate::bench::{Bench, request};

/// Debian's docker-registry on this host's loopback.
struct Registry {
    process: Child,
    name: String,
    _dir: tempfile::TempDir,
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Registry {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let port = std::net::TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let name = format!("127.0.0.1:{port}");
        let config = dir.path().join("config.yml");
        let text = format!(
            "version: 0.1\nstorage:\n  filesystem:\n    rootdirectory: {}\nhttp:\n  addr: {name}\n",
            dir.path().join("data").display()
        );
        std::fs::write(&config, text).unwrap();
        let mut command = Command::new("docker-registry");
        command
            .arg("serve")
            .arg(&config)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let process = command.spawn().expect("Debian's package docker-registry");
        let started = Instant::now();
        while std::net::TcpStream::connect(&name).is_err() {
            assert!(started.elapsed() < Duration::from_secs(20), "no registry");
            std::thread::sleep(Duration::from_millis(20));
        }
        Self {
            process,
            name,
            _dir: dir,
        }
    }
}

fn cache(kind: &str, name: &str) -> CacheLocation {
    let pairs = [("ref", name), ("mode", "max")];
    let pair = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    CacheLocation {
        kind: kind.to_owned(),
        attributes: pairs.into_iter().map(pair).collect(),
    }
}

const TWO: &str =
    "FROM busybox AS b\nRUN echo 1 > /1\nFROM busybox\nCOPY --from=b /1 /\nRUN echo 2 > /2\n";

#[tokio::test(flavor = "multi_thread")]
async fn another_host_does_nothing_again() {
    let registry = Registry::start();
    let (location, image) = (
        format!("{}/cache:x", registry.name),
        format!("{}/image", registry.name),
    );
    let here = Bench::new().await;
    let mut build_request = request(&image, &[]);
    build_request.cache_exports = vec![cache("registry", &location), cache("inline", "")];
    build_request.exports[0]
        .attributes
        .insert("push".to_owned(), "true".to_owned());
    let built = here
        .build_with(here.client(&[("Dockerfile", TWO)]), build_request)
        .await;
    built.result.unwrap();
    let layers = here.image(&image).config.rootfs.diff_ids;
    for from in [&location, &image] {
        let there = Bench::new().await;
        let mut build_request = request("t", &[]);
        build_request.cache_imports = vec![cache("registry", from)];
        build_request.cache_exports = vec![cache("inline", "")];
        let built = there
            .build_with(there.client(&[("Dockerfile", TWO)]), build_request)
            .await;
        built.result.as_ref().unwrap();
        let done = built.done();
        match from == &location {
            true => assert_eq!(done, [""; 0]),
            // The image does not have the layers of the other stage.
            false => assert_eq!(done, ["[b 2/2] RUN echo 1 > /1"]),
        }
        assert_eq!(there.files("t").read_to_string("/2").unwrap(), "2\n");
        assert_eq!(there.image("t").config.rootfs.diff_ids, layers);
        assert_eq!(there.engine.images().list().len(), 2, "busybox and t");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_takes_what_was_done() {
    let folder = tempfile::tempdir().unwrap();
    let location = |pairs: &[(&str, &str)]| {
        let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        CacheLocation {
            kind: "local".to_owned(),
            attributes: pairs.iter().map(pair).collect(),
        }
    };
    let dir = folder.path().to_str().unwrap();
    let here = Bench::new().await;
    let mut build_request = request("t", &[]);
    build_request.cache_exports = vec![location(&[("dest", dir), ("mode", "max")])];
    let built = here.build_with(here.client(&[("Dockerfile", TWO)]), build_request);
    let attributes = built.await.result.unwrap().attributes;
    let manifest: serde_json::Value = serde_json::from_str(&attributes["cache.manifest"]).unwrap();
    let digest = manifest["digest"].as_str().unwrap();
    let there = Bench::new().await;
    let mut build_request = request("t", &[]);
    build_request.cache_imports = vec![location(&[("src", dir), ("digest", digest)])];
    let built = there.build_with(there.client(&[("Dockerfile", TWO)]), build_request);
    let built = built.await;
    built.result.as_ref().unwrap();
    assert_eq!(built.done(), [""; 0]);
    assert_eq!(there.files("t").read_to_string("/2").unwrap(), "2\n");
    assert_eq!(there.engine.images().list().len(), 2, "busybox and t");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_name_stands_for_several_platforms() {
    let registry = Registry::start();
    let name = format!("{}/both:1", registry.name);
    let bench = Bench::new().await;
    let text = "FROM --platform=$BUILDPLATFORM busybox AS b\nARG TARGETARCH\nRUN echo $TARGETARCH > /arch\n\
                FROM scratch\nCOPY --from=b /arch /\n";
    let mut build_request = request(&name, &[("platform", "linux/amd64,linux/riscv64")]);
    build_request.exports[0]
        .attributes
        .insert("push".to_owned(), "true".to_owned());
    build_request.exports.push(Export {
        kind: "local".to_owned(),
        ..Export::default()
    });
    let client = bench.client(&[("Dockerfile", text)]);
    let out = client.out.join("1/linux_riscv64/arch");
    bench
        .build_with(client, build_request)
        .await
        .result
        .unwrap();
    assert_eq!(std::fs::read(out).unwrap(), b"riscv64\n");
    assert_eq!(bench.engine.images().list().len(), 1, "only busybox");
    for architecture in ["amd64", "riscv64"] {
        let images = bench.engine.images();
        let options = PullOptions {
            platform: Some(Platform::new("linux", architecture, "")),
            ..PullOptions::default()
        };
        images
            .pull(&name.parse().unwrap(), &options, &Progress::none())
            .await
            .unwrap();
        assert_eq!(bench.image(&name).config.architecture, architecture);
        let text = bench.files(&name).read_to_string("/arch").unwrap();
        assert_eq!(text.trim(), architecture);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_input_makes_the_same_bytes() {
    let text = "FROM busybox\nARG SOURCE_DATE_EPOCH\nRUN echo a > /a\nCOPY b /\n";
    let build = async || -> BuildResult {
        let bench = Bench::new().await;
        let mut build_request: BuildRequest =
            request("t", &[("build-arg:SOURCE_DATE_EPOCH", "1700000000")]);
        build_request.exports[0]
            .attributes
            .insert("rewrite-timestamp".to_owned(), "true".to_owned());
        let client = bench.client(&[("Dockerfile", text), ("b", "b")]);
        bench
            .build_with(client, build_request)
            .await
            .result
            .unwrap()
    };
    let first = build().await;
    tokio::time::sleep(Duration::from_millis(1100)).await;
    assert_eq!(first.attributes, build().await.attributes);
}

fn push_request(name: &str) -> BuildRequest {
    let mut build_request = request(name, &[("attest:provenance", "mode=min")]);
    let export = &mut build_request.exports[0].attributes;
    export.insert("push".to_owned(), "true".to_owned());
    build_request
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_push_does_not_block_another_build_of_the_same_image() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let name = format!("{}/image", silent.local_addr().unwrap());
    let bench = Bench::new().await;
    let files = [("Dockerfile", TWO)];
    let other = async {
        let _connection = silent.accept().await.unwrap();
        bench.build("t", &files).await.result.unwrap();
    };
    tokio::select! {
        pushed = bench.build_with(bench.client(&files), push_request(&name)) => panic!("{:?}", pushed.result),
        () = other => assert_eq!(bench.image("t").id(), bench.image(&name).id()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_builds_of_one_image_each_push_their_own_provenance() {
    let registry = Registry::start();
    let bench = Bench::new().await;
    // Only cached steps give the same image.
    let first = bench.build("t", &[("Dockerfile", TWO)]).await;
    first.result.unwrap();
    let clients = [(); 6].map(|()| bench.client(&[("Dockerfile", TWO)]));
    let builds = clients.into_iter().enumerate().map(|(tag, client)| {
        let name = format!("{}/image:{tag}", registry.name);
        bench.build_with(client, push_request(&name))
    });
    let built = futures::future::join_all(builds).await;
    let results: Vec<_> = built.into_iter().map(|it| it.result.unwrap()).collect();
    let distinct =
        |key: &str| BTreeSet::from_iter(results.iter().map(|it| &it.attributes[key])).len();
    assert_eq!(distinct("containerimage.config.digest"), 1);
    assert_eq!(distinct("containerimage.digest"), 6);
}
