//! Operations that add images succeed while others add the same layer, or prune.

use std::fs;
use std::sync::Barrier;
use std::thread;

use serde_json::json;
use skep_image::{BuiltImage, BuiltLayer, Images, LayerMeasure, Progress};

use crate::layer::{import, name, open};
use crate::store::count;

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
