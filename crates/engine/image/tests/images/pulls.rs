//! Pulls: what registries are asked, and how downloads outlive their faults.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use skep_image::{Images, Progress, PullOptions, RegistryAuth, RegistryConfig};
use skep_objects::platform::Platform;
use tokio::sync::mpsc::unbounded_channel;

use crate::layer::{name, open};
use crate::server::{Answer, Registry, digest_of, refusal};
use crate::transfers::{filled, pull, push, refused, statuses};

#[tokio::test]
async fn a_download_goes_on_where_it_stopped() {
    let faults = AtomicUsize::new(0);
    let filled = filled(|_| None).await;
    let content = filled.images_blob();
    let (layer, whole) = (filled.layer.clone(), content.clone());
    let registry = Registry::with_whim(move |request| {
        if request.method != "GET" || !request.target.ends_with(&layer) {
            return None;
        }
        match faults.fetch_add(1, Ordering::Relaxed) {
            0 => Some(Answer::new(500)),
            1 => Some(Answer {
                cut: Some(1 << 20),
                ..Answer::new(200).body(whole.clone())
            }),
            _ => None,
        }
    });
    let target = name(&format!("{}/a/web:1", registry.address));
    filled
        .images
        .tag(&filled.target.familiar(), &target)
        .unwrap();
    push(&filled.images, &target).await;
    let there = tempfile::tempdir().unwrap();
    pull(&open(there.path()), &target).await;
    let ranges = registry.headers(&filled.layer_path(), "range");
    assert_eq!(ranges, ["", "", "bytes=1048576-"]);
}

#[tokio::test]
async fn a_registry_that_asks_for_time_gets_it() {
    let asked = AtomicUsize::new(0);
    let filled = filled(move |request| {
        let is_first = request.method == "GET"
            && request.target.contains("/blobs/")
            && asked.fetch_add(1, Ordering::Relaxed) == 0;
        is_first.then(|| refusal(429, "TOOMANYREQUESTS", "slow down").with("Retry-After", "1"))
    })
    .await;
    let there = tempfile::tempdir().unwrap();
    let begun = Instant::now();
    pull(&open(there.path()), &filled.target).await;
    assert!(begun.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn a_limit_is_reported_with_its_end() {
    let filled = filled(|request| {
        let is_pull = request.method == "GET" && request.target.contains("/manifests/");
        is_pull.then(|| {
            refusal(
                429,
                "TOOMANYREQUESTS",
                "You have reached your pull rate limit.",
            )
            .with("Retry-After", "7200")
        })
    })
    .await;
    let there = tempfile::tempdir().unwrap();
    let text = refused(&open(there.path()), &filled.target).await;
    let begin = "toomanyrequests: You have reached your pull rate limit. (the limit is reset at 2";
    assert!(text.starts_with(begin), "{text}");
}

#[tokio::test]
async fn an_image_that_is_here_costs_no_pull() {
    let filled = filled(|_| None).await;
    let there = tempfile::tempdir().unwrap();
    let images = open(there.path());
    pull(&images, &filled.target).await;
    let asked = filled.registry.heard("GET /v2/a/web/").len();
    assert!(!pull(&images, &filled.target).await.is_new);
    assert_eq!(filled.registry.heard("GET /v2/a/web/").len(), asked);
}

#[tokio::test]
async fn all_pages_of_tags_are_read() {
    let filled = filled(|_| None).await;
    for tag in ["2", "3", "4", "5"] {
        let target = filled.target.with_tag(tag).unwrap();
        filled
            .images
            .tag(&filled.target.familiar(), &target)
            .unwrap();
        push(&filled.images, &target).await;
    }
    let there = tempfile::tempdir().unwrap();
    let images = open(there.path());
    let repository = name(&filled.target.canonical_name());
    let options = PullOptions::default();
    images
        .pull_all(&repository, &options, &Progress::none())
        .await
        .unwrap();
    assert_eq!(images.list()[0].tags.len(), 5);
}

#[tokio::test]
async fn the_best_image_of_an_index_is_taken() {
    let filled = filled(|_| None).await;
    let registry = &filled.registry;
    let manifest = |architecture: &str| {
        let config = serde_json::json!({
            "architecture": architecture, "os": "linux", "config": {},
            "rootfs": {"type": "layers", "diff_ids": []},
        });
        let config = config.to_string();
        let digest = registry.put_blob("a/web", config.as_bytes());
        let manifest = serde_json::json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": {
                "mediaType": "application/vnd.oci.image.config.v1+json",
                "digest": digest, "size": config.len(),
            },
            "layers": [],
        });
        let manifest = manifest.to_string();
        let kind = "application/vnd.oci.image.manifest.v1+json";
        registry.put_manifest("a/web", architecture, kind, manifest.as_bytes());
        (digest_of(manifest.as_bytes()), manifest.len())
    };
    let entries = [
        ("arm", "arm", "v6"),
        ("arm-7", "arm", "v7"),
        ("amd64", "amd64", ""),
        ("arm64", "arm64", "v8"),
    ];
    let entries = entries.map(|(own, architecture, variant)| {
        let (digest, size) = manifest(own);
        serde_json::json!({
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "digest": digest, "size": size,
            "platform": {"os": "linux", "architecture": architecture, "variant": variant},
        })
    });
    let kind = "application/vnd.oci.image.index.v1+json";
    let index = serde_json::json!({"schemaVersion": 2, "mediaType": kind, "manifests": entries});
    registry.put_manifest("a/web", "many", kind, index.to_string().as_bytes());
    let target = filled.target.with_tag("many").unwrap();
    let there = tempfile::tempdir().unwrap();
    let images = open(there.path());
    for (wanted, expect) in [
        ("linux/x86_64", "amd64"),
        ("amd64", "amd64"),
        ("linux/arm64/v8", "arm64"),
        ("linux/aarch64", "arm64"),
        ("linux/arm", "arm-7"),
        ("linux/arm/v6", "arm"),
    ] {
        let options = PullOptions {
            platform: Some(Platform::parse(wanted).unwrap()),
            ..PullOptions::default()
        };
        let pulled = images.pull(&target, &options, &Progress::none()).await;
        let image = images.by_id(&pulled.unwrap().id).unwrap();
        assert_eq!(image.config.architecture, expect, "{wanted}");
    }
    let options = PullOptions {
        platform: Some(Platform::parse("linux/s390x").unwrap()),
        ..PullOptions::default()
    };
    let none = images.pull(&target, &options, &Progress::none()).await;
    assert_eq!(
        none.unwrap_err().to_string(),
        "no matching manifest for linux/s390x in the manifest list entries: \
         the image is for linux/amd64, linux/arm/v6, linux/arm/v7, linux/arm64"
    );
}

#[tokio::test]
async fn an_image_for_another_platform_alone_is_pulled_with_a_warning() {
    let filled = filled(|_| None).await;
    let own = Platform::host();
    let there = tempfile::tempdir().unwrap();
    for (wanted, is_warned) in [("linux/s390x", true), (&own.to_string(), false)] {
        let options = PullOptions {
            platform: Some(Platform::parse(wanted).unwrap()),
            ..PullOptions::default()
        };
        let (sender, mut lines) = unbounded_channel();
        let pulled = open(there.path())
            .pull(&filled.target, &options, &Progress::to(sender))
            .await;
        pulled.unwrap();
        let warning = format!(
            "WARNING: image with reference {} was found but its platform ({own}) does not match \
             the specified platform ({wanted})",
            filled.target
        );
        let said = statuses(&mut lines);
        assert_eq!(said.last() == Some(&warning), is_warned, "{said:?}");
    }
}

#[tokio::test]
async fn a_mirror_that_fails_half_way_is_followed_by_the_next() {
    let filled = filled(|_| None).await;
    // One mirror has no layers, one is not there, one has nothing.
    let manifest = filled.images.resolve(&filled.target.familiar()).unwrap();
    let document = filled.images_document(&manifest.record.manifest);
    let poor = Registry::start();
    let kind = &manifest.record.manifest_type;
    poor.put_manifest("a/web", "1", kind, &document);
    let mirrors = [
        format!("http://{}", poor.address),
        "http://127.0.0.1:1".to_owned(),
        format!("http://{}/", Registry::start().address),
    ];
    let config = RegistryConfig {
        other_mirrors: [(filled.registry.address.clone(), mirrors.into())].into(),
        ..RegistryConfig::default()
    };
    let there = tempfile::tempdir().unwrap();
    let images = Images::open(there.path(), config).unwrap();
    pull(&images, &filled.target).await;
    assert_eq!(poor.heard("GET /v2/a/web/manifests/1").len(), 1);
    assert_eq!(filled.registry.heard(&filled.layer_path()).len(), 1);
}

#[tokio::test]
async fn what_is_missing_is_reported_in_docker_s_words() {
    let filled = filled(|_| None).await;
    let there = tempfile::tempdir().unwrap();
    let images = open(there.path());
    let missing = filled.target.with_tag("nine").unwrap();
    assert_eq!(
        refused(&images, &missing).await,
        format!("manifest for {missing} not found: manifest unknown: manifest unknown")
    );
    let auth = RegistryAuth::default();
    let quiet = Progress::none();
    let push = filled.images.push(&missing, &auth, &quiet).await;
    let text = push.unwrap_err().to_string();
    assert_eq!(text, format!("tag does not exist: {missing}"));
    let other = name("b/none:1");
    let push = filled.images.push(&other, &auth, &quiet).await;
    let text = push.unwrap_err().to_string();
    assert_eq!(text, "An image does not exist locally with the tag: b/none");
}
