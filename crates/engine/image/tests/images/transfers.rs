//! What registries are sent and asked, and how transfers outlive their faults.

use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use skep_image::{
    Images, ImportOptions, Progress, ProgressMessage, PullOptions, PulledImage, RegistryAuth,
    RemovalStep,
};
use skep_objects::reference::Reference;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::layer::{import, layer, name, noise, open};
use crate::server::{Answer, Registry, Request, refusal};

pub async fn push(images: &Images, target: &Reference) -> Vec<String> {
    let (sender, mut lines) = unbounded_channel();
    let auth = RegistryAuth::default();
    images
        .push(target, &auth, &Progress::to(sender))
        .await
        .unwrap();
    statuses(&mut lines)
}

pub fn statuses(lines: &mut UnboundedReceiver<ProgressMessage>) -> Vec<String> {
    let mut said = Vec::new();
    while let Ok(line) = lines.try_recv() {
        said.extend(line.status);
    }
    said
}

pub async fn pull(images: &Images, target: &Reference) -> PulledImage {
    let options = PullOptions::default();
    let pulled = images.pull(target, &options, &Progress::none()).await;
    pulled.unwrap()
}

pub async fn refused(images: &Images, target: &Reference) -> String {
    let options = PullOptions::default();
    let pulled = images.pull(target, &options, &Progress::none()).await;
    pulled.unwrap_err().to_string()
}

/// A registry with one image of one layer of noise, named `a/web:1`.
pub async fn filled(
    whim: impl Fn(&Request) -> Option<Answer> + Send + Sync + 'static,
) -> FilledRegistry {
    let registry = Registry::with_whim(whim);
    let target = name(&format!("{}/a/web:1", registry.address));
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let content = noise(3 << 20);
    import(&images, &target, &[("noise", &content)]);
    push(&images, &target).await;
    let layer = images.resolve(&target.familiar()).unwrap().record.layers[0].clone();
    FilledRegistry {
        registry,
        target,
        layer: layer.blob,
        layer_bytes: layer.blob_bytes,
        images,
        dir,
    }
}

pub struct FilledRegistry {
    pub registry: Registry,
    pub target: Reference,
    pub layer: String,
    pub layer_bytes: u64,
    pub images: Images,
    pub dir: tempfile::TempDir,
}

impl FilledRegistry {
    pub fn layer_path(&self) -> String {
        format!("GET /v2/a/web/blobs/{}", self.layer)
    }
}

#[tokio::test]
async fn a_layer_goes_up_as_one_request() {
    let filled = filled(|_| None).await;
    let registry = &filled.registry;
    // The layer and the config.
    assert_eq!(registry.heard("PUT /v2/a/web/blobs/").len(), 2);
    assert_eq!(registry.heard("PATCH"), [""; 0]);
    let lengths = registry.headers("PUT /v2/a/web/blobs/", "content-length");
    assert!(
        lengths.contains(&filled.layer_bytes.to_string()),
        "{lengths:?}"
    );
    let said = push(&filled.images, &filled.target).await;
    assert!(
        said.contains(&"Layer already exists".to_owned()),
        "{said:?}"
    );
    assert_eq!(
        registry.heard("PUT /v2/a/web/blobs/").len(),
        2,
        "nothing new"
    );
}

#[tokio::test]
async fn a_prune_names_each_digest_once() {
    let filled = filled(|_| None).await;
    let (removed, _) = filled.images.prune(true, |_| false).unwrap();
    let names = removed.iter().filter_map(|line| match line {
        RemovalStep::Untagged(name) => {
            Some(name.split_once('@').map_or(name.as_str(), |(it, _)| it))
        }
        RemovalStep::Deleted(_) => None,
    });
    let repository = format!("{}/a/web", filled.registry.address);
    let tag = format!("{repository}:1");
    assert_eq!(names.collect::<Vec<_>>(), [&tag, &repository]);
}

#[tokio::test]
async fn a_registry_that_takes_no_whole_layers_gets_a_stream() {
    let filled = filled(|request| {
        let is_whole = request.method == "PUT" && request.target.contains("/uploads/");
        (is_whole && !request.body.is_empty()).then(|| refusal(405, "UNSUPPORTED", "no"))
    })
    .await;
    assert_eq!(filled.registry.heard("PATCH").len(), 2);
    let there = tempfile::tempdir().unwrap();
    pull(&open(there.path()), &filled.target).await;
}

#[tokio::test]
async fn a_large_layer_is_sent_while_it_is_compressed() {
    // The second takes no streams, and the third breaks off.
    for (refusal, wholes) in [(None, 0), (Some(405), 1), (Some(0), 1)] {
        let registry = Registry::with_whim(move |request| {
            let is_streamed = request.headers.contains_key("transfer-encoding");
            refusal.filter(|_| is_streamed).map(Answer::new)
        });
        let target = name(&format!("{}/a/large:1", registry.address));
        let dir = tempfile::tempdir().unwrap();
        let images = open(dir.path());
        import(&images, &target, &[("noise", &noise(9 << 20))]);
        let said = push(&images, &target).await;
        assert!(said.contains(&"Pushed".to_owned()), "{said:?}");
        assert_eq!(registry.heard("PATCH").len(), 1);
        let lengths = registry.headers("PUT /v2/a/large/blobs/", "content-length");
        let large = lengths.iter().filter(|length| length.len() > 6);
        assert_eq!(large.count(), wholes, "{refusal:?}: {lengths:?}");
        let there = tempfile::tempdir().unwrap();
        pull(&open(there.path()), &target).await;
    }
}

#[tokio::test]
async fn who_may_not_push_is_refused_before_anything_is_compressed() {
    let registry = Registry::with_whim(|request| {
        let denied = || refusal(403, "DENIED", "requested access to the resource is denied");
        (request.method == "POST").then(denied)
    });
    let target = name(&format!("{}/a/large:1", registry.address));
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    import(&images, &target, &[("noise", &noise(9 << 20))]);
    let (sender, mut lines) = unbounded_channel();
    let auth = RegistryAuth::default();
    let pushed = images.push(&target, &auth, &Progress::to(sender)).await;
    let error = pushed.unwrap_err().to_string();
    assert!(error.contains("denied"), "{error}");
    let said = statuses(&mut lines);
    assert!(!said.contains(&"Compressing".to_owned()), "{said:?}");
}

#[tokio::test]
async fn layers_that_are_refused_at_once_are_all_sent_with_credentials() {
    let refused = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&refused);
    let registry = Registry::with_whim(move |request| {
        if request.method != "POST" || request.headers.contains_key("authorization") {
            return None;
        }
        count.fetch_add(1, Ordering::SeqCst);
        let begun = Instant::now();
        // Both are on their way before one of them hears who may push.
        while count.load(Ordering::SeqCst) < 2 && begun.elapsed() < Duration::from_secs(10) {
            std::thread::sleep(Duration::from_millis(5));
        }
        let answer = refusal(401, "UNAUTHORIZED", "log in to push");
        Some(answer.with("www-authenticate", "Basic realm=\"test\""))
    });
    let target = name(&format!("{}/a/web:1", registry.address));
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    import(&images, &target, &[("one", b"1")]);
    let below = images.resolve(&target.familiar()).unwrap();
    let above = layer(&[("two", b"2")]);
    let above = images.create(Some(&below), &above[..], &ImportOptions::default());
    images.tag(above.unwrap().0.id(), &target).unwrap();
    let auth = RegistryAuth {
        username: "ann".to_owned(),
        password: "secret".to_owned(),
        ..RegistryAuth::default()
    };
    let pushed = images.push(&target, &auth, &Progress::none()).await;
    pushed.unwrap();
    assert!(refused.load(Ordering::SeqCst) >= 2);
}

#[tokio::test]
async fn a_layer_of_another_repository_is_not_sent_again() {
    let filled = filled(|_| None).await;
    let other = name(&format!("{}/b/other:2", filled.registry.address));
    filled
        .images
        .tag(&filled.target.familiar(), &other)
        .unwrap();
    let said = push(&filled.images, &other).await;
    assert!(said.contains(&"Mounted from a/web".to_owned()), "{said:?}");
    // The config is small and no layer.
    let sent = filled
        .registry
        .headers("PUT /v2/b/other/blobs/", "content-length");
    assert_eq!(sent.len(), 1);
    let there = tempfile::tempdir().unwrap();
    pull(&open(there.path()), &other).await;
}

#[tokio::test]
async fn a_layer_that_another_image_was_pushed_with_is_not_compressed_again() {
    let filled = filled(|_| None).await;
    let next = filled.target.with_tag("2").unwrap();
    let options = ImportOptions {
        message: "the next build".to_owned(),
        ..ImportOptions::default()
    };
    let same = layer(&[("noise", &noise(3 << 20))]);
    let image = filled.images.import(&same[..], Some(&next), &options);
    let image = image.unwrap();
    assert_ne!(image.record.layers[0].blob, filled.layer);
    let small = layer(&[("small", b"new")]);
    let above = filled.images.create(Some(&image), &small[..], &options);
    let (above, _) = above.unwrap();
    filled.images.tag(above.id(), &next).unwrap();

    let said = push(&filled.images, &next).await;
    let compressed = said.iter().filter(|line| *line == "Compressing");
    assert_eq!(compressed.count(), 1, "{said:?}");
    let pushed = filled.images.by_id(above.id()).unwrap();
    assert_eq!(pushed.record.layers[0].blob, filled.layer);
    let there = tempfile::tempdir().unwrap();
    pull(&open(there.path()), &next).await;
}

#[tokio::test]
async fn a_layer_above_an_image_in_docker_s_form_makes_one_in_oci_s() {
    let filled = filled(|_| None).await;
    let registry = &filled.registry;
    let here = filled.images.resolve(&filled.target.familiar()).unwrap();
    let manifest = serde_json::json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
        "config": {
            "mediaType": "application/vnd.docker.container.image.v1+json",
            "digest": here.id(), "size": filled.images.config_document(here.id()).unwrap().len(),
        },
        "layers": [{
            "mediaType": "application/vnd.docker.image.rootfs.diff.tar.gzip",
            "digest": filled.layer, "size": filled.layer_bytes,
        }],
    });
    let kind = "application/vnd.docker.distribution.manifest.v2+json";
    registry.put_manifest("a/web", "old", kind, manifest.to_string().as_bytes());
    let there = tempfile::tempdir().unwrap();
    let images = open(there.path());
    let old = filled.target.with_tag("old").unwrap();
    let below = images.by_id(&pull(&images, &old).await.id).unwrap();
    let small = layer(&[("small", b"new")]);
    let (above, _) = images
        .create(Some(&below), &small[..], &ImportOptions::default())
        .unwrap();
    let new = filled.target.with_tag("new").unwrap();
    images.tag(above.id(), &new).unwrap();
    push(&images, &new).await;

    let parts = images.parts(above.id()).unwrap();
    let manifest = parts.last().unwrap();
    let mut text = String::new();
    let mut content = images.open_part(manifest).unwrap();
    content.read_to_string(&mut text).unwrap();
    assert!(!text.contains("docker"), "{text}");
    assert_eq!(text.matches("vnd.oci.image.layer.v1.tar+gzip").count(), 2);
}

#[tokio::test]
async fn odd_answers_to_head_end_nothing() {
    for status in [403, 404, 405, 500] {
        let filled =
            filled(move |request| (request.method == "HEAD").then(|| Answer::new(status))).await;
        let there = tempfile::tempdir().unwrap();
        let images = open(there.path());
        assert!(pull(&images, &filled.target).await.is_new, "{status}");
        assert!(!pull(&images, &filled.target).await.is_new, "{status}");
    }
}

#[tokio::test]
async fn an_upload_is_tried_again_after_faults() {
    let faults = AtomicUsize::new(0);
    let filled = filled(move |request| {
        let is_blob = request.method == "PUT" && request.target.contains("/uploads/");
        match is_blob.then(|| faults.fetch_add(1, Ordering::Relaxed)) {
            Some(0) => Some(Answer::new(503)),
            Some(1) => Some(Answer::new(0)),
            _ => None,
        }
    })
    .await;
    let there = tempfile::tempdir().unwrap();
    pull(&open(there.path()), &filled.target).await;
}

impl FilledRegistry {
    pub fn images_blob(&self) -> Vec<u8> {
        self.images_document(&self.layer)
    }

    /// A blob of the store that pushed.
    pub fn images_document(&self, digest: &str) -> Vec<u8> {
        let hex = digest.trim_start_matches("sha256:");
        let path = Path::new("blobs/sha256").join(hex);
        std::fs::read(self.dir.path().join(path)).unwrap()
    }
}
