//! Operations on images succeed while others store the same layer, change the same image, or prune.

use std::fs;
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use skep_image::{BuiltImage, BuiltLayer, Images, LayerMeasure, Progress};
use tokio::io::AsyncReadExt as _;

use crate::layer::{import, name, noise, open};
use crate::server::Registry;
use crate::store::count;
use crate::transfers::{pull, push};

const ROUNDS: usize = 30;
const THREADS: usize = 4;

/// Runs `work` while dangling images are pruned in a loop.
fn while_pruning(images: &Images, work: impl FnOnce() + Send) {
    thread::scope(|scope| {
        let work = scope.spawn(work);
        while !work.is_finished() {
            images.prune(false, |_| false).unwrap();
        }
    });
}

/// The content of `/file` in the top layer of an image.
fn file_of(images: &Images, image: &str) -> String {
    let image = images.resolve(image).unwrap();
    fs::read_to_string(images.lower_dirs(&image)[0].join("file")).unwrap()
}

#[test]
fn several_operations_store_the_same_layer_at_once() {
    let (dir, content) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let images = open(dir.path());
    fs::write(content.path().join("file"), "shared").unwrap();
    let record = LayerMeasure::of(content.path()).unwrap().record();
    let config = json!({
        "os": "linux",
        "architecture": "amd64",
        "rootfs": {"type": "layers", "diff_ids": [record.diff_id]},
    });
    let built = BuiltImage {
        config: config.to_string().into_bytes(),
        layers: vec![BuiltLayer {
            record,
            dir: Some(content.path().to_owned()),
        }],
        ..BuiltImage::default()
    };
    let start = Barrier::new(THREADS);
    for _ in 0..10 * ROUNDS {
        thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    start.wait();
                    images.keep_built(built.clone()).unwrap();
                });
            }
        });
        let id = skep_image::digest_of(&built.config);
        assert_eq!(file_of(&images, &id), "shared");
        assert_eq!(count(dir.path(), "layers"), 1);
        images.remove(&id, false).unwrap();
    }
}

#[test]
fn a_prune_does_not_remove_an_imported_image_before_it_is_tagged() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    while_pruning(&images, || {
        for round in 0..ROUNDS {
            let content = round.to_string();
            import(&images, &name("web"), &[("file", content.as_bytes())]);
            assert_eq!(file_of(&images, "web"), content);
        }
    });
}

#[test]
fn a_prune_does_not_remove_a_loaded_image_before_it_is_tagged() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    import(&images, &name("web"), &[("file", b"loaded")]);
    let mut archive = Vec::new();
    images.save(&["web".to_owned()], &mut archive).unwrap();
    let quiet = Progress::none();
    while_pruning(&images, || {
        for _ in 0..ROUNDS {
            images.remove("web", false).unwrap();
            images.load(&archive[..], None, &quiet, &quiet).unwrap();
            assert_eq!(file_of(&images, "web"), "loaded");
        }
    });
}

#[tokio::test]
async fn a_held_name_protects_an_image_that_is_pulled_by_digest_later() {
    let registry = Registry::start();
    let dir = tempfile::tempdir().unwrap();
    let (images, tag) = (
        open(dir.path()),
        name(&format!("{}/web:1", registry.address)),
    );
    let image = import(&images, &tag, &[("file", b"pulled")]);
    push(&images, &tag).await;
    let pinned = format!("{tag}@{}", pull(&images, &tag).await.digest);
    images.remove(image.id(), true).unwrap();

    let hold = images.hold_name(&pinned);
    pull(&images, &name(&pinned)).await;
    images.prune(true, |_| false).unwrap();
    assert_eq!(file_of(&images, &pinned), "pulled");
    drop(hold);
    images.prune(false, |_| false).unwrap();
    assert!(images.list().is_empty());
}

#[tokio::test]
async fn an_archive_is_complete_although_its_image_is_compressed_and_removed_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    // Larger than the pipe, so that the manifest is written later.
    let image = import(&images, &name("web"), &[("file", &noise(4 << 20))]);
    let ids = [image.id().to_owned()];
    let pinned = vec![images.pinned(image.id()).unwrap()];
    let mut reader = images.save_index_as(pinned, Vec::new()).unwrap();
    images.packed(image.id()).await.unwrap();
    images.remove("web", false).unwrap();
    let (mut archive, quiet) = (Vec::new(), Progress::none());
    reader.read_to_end(&mut archive).await.unwrap();
    assert_eq!(
        images.load(&archive[..], None, &quiet, &quiet).unwrap(),
        ids
    );
}

#[tokio::test]
async fn callers_that_give_up_share_one_compression_which_completes() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let image = import(&images, &name("web"), &[("file", &noise(4 << 20))]);
    let attempt = || tokio::time::timeout(Duration::from_millis(5), images.packed(image.id()));
    let limit = Instant::now() + Duration::from_secs(120);
    while attempt().await.map(Result::unwrap).is_err() {
        assert!(Instant::now() < limit, "the layer is never compressed");
    }
}
