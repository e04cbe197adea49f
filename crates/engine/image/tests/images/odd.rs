//! Images as others write them, and what images are to each other.

use std::io::Cursor;

use serde_json::json;
use skep_image::{
    HistoryEntry, ImageStep, Images, Progress, ProgressMessage, PullOptions, RegistryAuth,
    RemovalStep,
};
use skep_objects::platform::Platform;
use tokio::sync::mpsc::unbounded_channel;

use crate::layer::{import, layer, name, open};
use crate::server::{Registry, digest_of};

/// The configuration of `FROM scratch` with a label, as Docker and BuildKit write it.
const WITHOUT_LAYERS: &str = r#"{"architecture":"amd64","os":"linux","author":null,
    "config":{"Cmd":null,"Labels":{"a":"b"}},"history":[{"created_by":"LABEL a=b","empty_layer":true}],
    "rootfs":{"type":"layers","diff_ids":null}}"#;

/// Loads an archive; gives what was said of it.
fn load(images: &Images, archive: Vec<u8>) -> Vec<String> {
    let (sender, mut lines) = unbounded_channel::<ProgressMessage>();
    let told = Progress::to(sender);
    let loaded = images.load(Cursor::new(archive), None, &Progress::none(), &told);
    loaded.unwrap();
    drop(told);
    std::iter::from_fn(|| lines.blocking_recv()?.stream).collect()
}

#[test]
fn an_image_without_layers_is_loaded() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let config = WITHOUT_LAYERS.as_bytes();
    let manifest = br#"[{"Config":"c.json","RepoTags":["docker:1"],"Layers":null}]"#;
    load(
        &images,
        layer(&[("c.json", config), ("manifest.json", manifest)]),
    );

    let id = digest_of(config);
    let manifest = json!({
        "schemaVersion": 2,
        "config": {
            "mediaType": "application/vnd.oci.image.config.v1+json", "digest": id, "size": config.len(),
        },
        "layers": null,
    });
    let manifest = manifest.to_string().into_bytes();
    let index = json!({"schemaVersion": 2, "manifests": [{
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "digest": digest_of(&manifest),
        "size": manifest.len(),
        "annotations": {"io.containerd.image.name": "docker.io/library/oci:1"},
    }]});
    let blob = |content: &[u8]| format!("blobs/{}", digest_of(content).replacen(':', "/", 1));
    load(
        &images,
        layer(&[
            (&blob(config), config),
            (&blob(&manifest), &manifest),
            ("index.json", index.to_string().as_bytes()),
        ]),
    );
    for name in ["docker:1", "oci:1"] {
        let image = images.resolve(name).unwrap();
        assert_eq!((image.id(), image.record.layers.len()), (id.as_str(), 0));
        assert_eq!(image.config.labels().unwrap()["a"], "b");
    }
}

#[tokio::test]
async fn an_image_of_any_age_is_pulled() {
    let registry = Registry::start();
    let (dir, config) = (tempfile::tempdir().unwrap(), WITHOUT_LAYERS.as_bytes());
    let images = open(dir.path());
    let digest = registry.put_blob("old", config);
    let (options, quiet) = (PullOptions::default(), Progress::none());
    let kinds = [
        "application/vnd.docker.container.image.v1+json",
        "application/octet-stream",
        "application/json",
        "text/html",
    ];
    for (number, kind) in kinds.into_iter().enumerate() {
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
            "config": {"mediaType": kind, "digest": digest, "size": config.len()},
            "layers": null,
        });
        let (tag, manifest) = (number.to_string(), manifest.to_string());
        let form = "application/vnd.docker.distribution.manifest.v2+json";
        registry.put_manifest("old", &tag, form, manifest.as_bytes());
        let target = name(&format!("{}/old:{tag}", registry.address));
        let pulled = images.pull(&target, &options, &quiet).await;
        assert_eq!(pulled.unwrap().id, digest, "{kind}");
    }
}

#[tokio::test]
async fn nested_indexes_are_searched_for_the_platform() {
    const INDEX: &str = "application/vnd.oci.image.index.v1+json";
    const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
    let registry = Registry::start();
    let put = |kind: &str, document: serde_json::Value| {
        let content = document.to_string();
        let digest = registry.put_manifest("web", "latest", kind, content.as_bytes());
        json!({"mediaType": kind, "digest": digest, "size": content.len()})
    };
    let id = registry.put_blob("web", WITHOUT_LAYERS.as_bytes());
    let config_type = "application/vnd.oci.image.config.v1+json";
    let config = json!({"mediaType": config_type, "digest": id, "size": WITHOUT_LAYERS.len()});
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": []});
    let mut entry = put(MANIFEST, manifest);
    let inner = ["s390x", "amd64"].map(|architecture| {
        entry["platform"] = json!({"os": "linux", "architecture": architecture});
        put(INDEX, json!({"schemaVersion": 2, "manifests": [entry]}))
    });
    let outer = put(INDEX, json!({"schemaVersion": 2, "manifests": inner}));

    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let target = name(&format!("{}/web:latest", registry.address));
    let options = PullOptions {
        platform: Some(Platform::new("linux", "amd64", "")),
        ..PullOptions::default()
    };
    let pulled = images.pull(&target, &options, &Progress::none()).await;
    assert_eq!(pulled.unwrap().id, id);
    // Other nodes get the same documents from here.
    let served = images.served_manifest(&target, true).await.unwrap();
    assert_eq!(outer["digest"], served.digest);
    let nested = target.with_digest(inner[1]["digest"].as_str().unwrap());
    let served = images.served_manifest(&nested.unwrap(), true).await;
    assert_eq!(served.unwrap().media_type, INDEX);
}

/// An image with another setting than `parent`.
fn step(images: &Images, parent: &str, text: &str) -> String {
    let parent = images.by_id(parent).unwrap();
    let step = ImageStep {
        history: HistoryEntry {
            created_by: text.to_owned(),
            ..HistoryEntry::default()
        },
        ..ImageStep::default()
    };
    let (image, _) = images.add_step(Some(&parent), step).unwrap();
    image.id().to_owned()
}

#[test]
fn what_an_image_was_made_from_goes_after_it() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let base = import(&images, &name("base"), &[("a", b"1")]);
    let first = step(&images, base.id(), "first");
    let second = step(&images, &first, "second");
    images.tag(&second, &name("top")).unwrap();
    for id in [base.id(), &first] {
        let refused = images.remove(id, true).unwrap_err().to_string();
        let why = "(cannot be forced) - image has dependent child images";
        assert!(refused.ends_with(why), "{refused}");
    }
    assert_eq!(images.prune(false, |_| false).unwrap().0, []);
    assert_eq!(images.descendants(base.id()).len(), 2);
    // Without its name the base is a step like others.
    images.remove("base", false).unwrap();
    let removed = images.remove("top", false).unwrap();
    let deleted = [&second, &first, base.id()].map(|id| RemovalStep::Deleted(id.to_owned()));
    let of_images = removed.iter().filter(|step| deleted.contains(step));
    assert!(of_images.eq(&deleted), "{removed:?}");
    assert!(images.list().is_empty());

    let base = import(&images, &name("base"), &[("a", b"1")]);
    let first = step(&images, base.id(), "first");
    let second = step(&images, &first, "second");
    images.remove_alone(&second, false).unwrap();
    assert_eq!(images.prune(false, |_| false).unwrap().0.len(), 1);
    assert_eq!(images.list().len(), 1, "the base has a name");
}

#[tokio::test]
async fn a_push_leaves_the_manifest_that_clients_know() {
    let registry = Registry::start();
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let target = name(&format!("{}/web:1", registry.address));
    let before = import(&images, &target, &[("a", b"1")]).record.manifest;
    let (auth, quiet) = (RegistryAuth::default(), Progress::none());
    for _ in 0..2 {
        images.push(&target, &auth, &quiet).await.unwrap();
        let record = images.resolve(&target.familiar()).unwrap().record;
        assert_ne!(record.manifest, before, "the layer travels packed");
        assert_eq!(record.first_manifest.unwrap().digest, before);
    }
}

#[test]
fn a_loaded_image_that_takes_a_name_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    import(&images, &name("mm:1"), &[("a", b"1")]);
    let mut archive = Vec::new();
    images.save(&["mm:1".to_owned()], &mut archive).unwrap();
    let other = import(&images, &name("mm:1"), &[("a", b"2")]);
    let expect = format!(
        "The image mm:1 already exists, renaming the old one with ID {} to empty string\n",
        other.id()
    );
    let said = load(&images, archive.clone());
    assert_eq!(said, [expect.as_str(), "Loaded image: mm:1\n"]);
    assert_eq!(load(&images, archive), ["Loaded image: mm:1\n"]);
}
