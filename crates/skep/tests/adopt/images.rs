//! Images of both of Docker's stores are migrated unchanged while dockerd runs.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use serde_json::Value;
use sha2::{Digest as _, Sha256};
use skep_adopt::host::{Api, Host as AdoptedHost};
use skep_adopt::images::Images;
use skep_adopt::part::Part as _;
use skep_client::{Client, Endpoint};
use skep_testkit::{DockerdHost as _, Host, Lab, LabSpec, images};

use crate::adopt::odd_layer;

/// What a container changes: removed files, a folder in another's place, a file written over.
const CHANGES: &str =
    "rm -r /gone /odd/two /opaque; mkdir /opaque; echo new > /opaque/new; echo three > /odd/setuid";
const INSPECT: &str = "for file in /odd /odd/* /odd/*/* /opaque /opaque/*; do \
    stat -c '%n %a %u %g %Y %F' \"$file\"; test ! -f \"$file\" || cat \"$file\"; done; ls /gone";

/// One host with dockerd, and another that its images are migrated to.
struct Migration {
    lab: Lab,
    runtime: tokio::runtime::Runtime,
    images: Images,
}

impl Migration {
    fn start(dockerd: &Path, flags: &[&str]) -> Self {
        let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 2)).unwrap();
        lab.hosts[0].start_dockerd_of(dockerd, flags).unwrap();
        Self {
            lab,
            runtime: tokio::runtime::Runtime::new().unwrap(),
            images: Images::default(),
        }
    }

    fn docker(&self) -> &Host {
        &self.lab.hosts[0]
    }

    fn skep(&self) -> &Host {
        &self.lab.hosts[1]
    }

    /// An image with odd layers and two names, and one that only a container knows.
    fn make_images(&self) {
        let docker = self.docker();
        docker
            .docker_with_input(&["import", "-", "base:1"], &odd_layer::archive())
            .ok();
        let run = ["run", "--name", "changed", "--network", "none", "base:1"];
        docker
            .docker(&[&run[..], &["sh", "-c", CHANGES]].concat())
            .ok();
        let commit = [
            "commit",
            "-c",
            "ENV A=b",
            "-c",
            "CMD [\"sh\"]",
            "changed",
            "odd:1",
        ];
        docker.docker(&commit).ok();
        docker
            .docker(&["tag", "odd:1", "registry.example.com:5000/x/odd:2"])
            .ok();
        docker
            .docker_with_input(&["import", "-", "old:1"], &images::busybox().unwrap())
            .ok();
        docker
            .docker(&[
                "create",
                "--name",
                "user",
                "--network",
                "none",
                "old:1",
                "true",
            ])
            .ok();
        docker.docker(&["tag", "base:1", "old:1"]).ok();
    }

    fn host(&self) -> AdoptedHost {
        let endpoint = Endpoint::parse(&self.docker().docker_host(), None);
        let client = Client::new(endpoint, None, Vec::new());
        let dockerd = Api::new(client, self.runtime.handle().clone());
        let info = dockerd.get("/info").unwrap();
        let docker = self.docker().data_root();
        let containerd = docker.join("containerd/daemon");
        let is_containerds = info["DriverStatus"]
            .to_string()
            .contains("io.containerd.snapshotter");
        AdoptedHost {
            containerd: is_containerds.then_some(containerd),
            docker,
            skep: self.skep().data_root(),
            info,
            owners: None,
            dockerd,
        }
    }

    /// Before dockerd stops and after; meanwhile something changes.
    fn adopt(&mut self) {
        let host = self.host();
        let findings = self.images.survey(&host).unwrap();
        assert!(findings[0].what.contains("linked"), "{findings:?}");
        assert!(self.images.before_stop(&host).unwrap().is_empty());
        self.docker().docker(&["tag", "odd:1", "late:1"]).ok();
        self.docker()
            .docker(&["rmi", "registry.example.com:5000/x/odd:2"])
            .ok();
        self.lab.hosts[0].stop();
        assert!(self.images.after_stop(&host).unwrap().is_empty());
    }
}

fn inspected(host: &Host, image: &str) -> Value {
    let mut image = host
        .api("GET", &format!("/v1.41/images/{image}/json"), None)
        .unwrap()
        .json();
    // Where the folders are, and what the stores count differently.
    for own in [
        "GraphDriver",
        "Size",
        "VirtualSize",
        "Parent",
        "Container",
        "ContainerConfig",
        "Descriptor",
    ] {
        image.as_object_mut().unwrap().remove(own);
    }
    image
}

/// Layers of a saved image by their digest, lowest first, each checked.
fn saved_layers(host: &Host, image: &str) -> Vec<String> {
    let archive = host
        .api("GET", &format!("/images/get?names={image}"), None)
        .unwrap();
    assert_eq!(archive.status, 200, "{}", archive.text());
    let mut files = BTreeMap::new();
    for file in tar::Archive::new(&archive.body[..]).entries().unwrap() {
        let mut file = file.unwrap();
        let path = file.path().unwrap().to_string_lossy().into_owned();
        let mut content = Vec::new();
        file.read_to_end(&mut content).unwrap();
        files.insert(path, content);
    }
    let manifest: Value = serde_json::from_slice(&files["manifest.json"]).unwrap();
    let layers = manifest[0]["Layers"].as_array().unwrap();
    let digests = layers
        .iter()
        .map(|layer| hex::encode(Sha256::digest(&files[layer.as_str().unwrap()])));
    digests.collect()
}

/// What a container of an image sees of its odd files.
fn seen(host: &Host) -> String {
    let run = [
        "run",
        "--rm",
        "--network",
        "none",
        "odd:1",
        "sh",
        "-c",
        INSPECT,
    ];
    host.docker(&run).stdout
}

fn migrates(dockerd: &Path, flags: &[&str]) {
    let mut host = Migration::start(dockerd, flags);
    host.make_images();
    let names = ["odd:1", "base:1", "old:1"];
    let before = names.map(|name| inspected(host.docker(), name));
    let (layers, files) = (saved_layers(host.docker(), "odd:1"), seen(host.docker()));
    let used = host
        .docker()
        .docker(&["inspect", "-f", "{{.Image}}", "user"])
        .ok();
    assert_eq!(layers.len(), 2);
    assert!(files.contains("new"), "{files}");

    host.adopt();
    host.lab.hosts[1].start().unwrap();
    for (name, mut before) in names.into_iter().zip(before) {
        if name == "odd:1" {
            // Changed between both looks at the store.
            before["RepoTags"] = serde_json::json!(["late:1", "odd:1"]);
        }
        let mut now = inspected(host.skep(), name);
        for image in [&mut before, &mut now] {
            sort(&mut image["RepoTags"]);
            sort(&mut image["RepoDigests"]);
        }
        assert_eq!(now["Id"], before["Id"], "{name}");
        assert_eq!(now["RootFS"], before["RootFS"], "{name}");
        assert_eq!(now["RepoTags"], before["RepoTags"], "{name}");
        assert_eq!(now["Created"], before["Created"], "{name}");
    }
    assert_eq!(saved_layers(host.skep(), "odd:1"), layers);
    assert_eq!(seen(host.skep()), files);
    assert_eq!(inspected(host.skep(), &used)["Id"], used);
}

fn sort(list: &mut Value) {
    let list = list.as_array_mut().unwrap();
    list.sort_by_key(Value::to_string);
}

#[test]
fn images_of_dockerds_own_store_are_migrated_unchanged() {
    migrates(&skep_testkit::dockerd().unwrap(), &[]);
}

#[test]
fn images_of_containerds_store_are_migrated_unchanged() {
    let dockerd = skep_testkit::newest_dockerd().expect("cargo xtask install fetches it");
    migrates(&dockerd, &["--feature", "containerd-snapshotter=true"]);
}
