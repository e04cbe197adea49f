//! A layer without entries for its directories leaves them as the layers below have them.

use std::io::Cursor;
use std::os::unix::fs::MetadataExt as _;

use serde_json::json;
use skep_image::layered_root::LayeredRoot;
use skep_image::{Images, Progress, PullOptions};

use crate::layer::{layer, name, open};
use crate::server::{Registry, digest_of};

/// A layer of directories with this owner and mode.
fn directories(names: &[&str], owner: u64, mode: u32) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for name in names {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Directory);
        header.set_mode(mode);
        header.set_uid(owner);
        header.set_gid(0);
        header.set_size(0);
        tar.append_data(&mut header, name, std::io::empty())
            .unwrap();
    }
    tar.into_inner().unwrap()
}

async fn pull(images: &Images, layers: &[&[u8]]) -> String {
    let registry = Registry::start();
    let blob = |kind: &str, content: &[u8]| {
        let kind = format!("application/vnd.oci.image.{kind}");
        json!({"mediaType": kind, "digest": registry.put_blob("web", content), "size": content.len()})
    };
    let diff_ids: Vec<String> = layers.iter().map(|layer| digest_of(layer)).collect();
    let rootfs = json!({"type": "layers", "diff_ids": diff_ids});
    let config = json!({"architecture": "amd64", "os": "linux", "rootfs": rootfs});
    let config = blob("config.v1+json", config.to_string().as_bytes());
    let layers = layers.iter().map(|layer| blob("layer.v1.tar", layer));
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": Vec::from_iter(layers)});
    let kind = "application/vnd.oci.image.manifest.v1+json";
    registry.put_manifest("web", "1", kind, manifest.to_string().as_bytes());
    let target = name(&format!("{}/web:1", registry.address));
    let options = PullOptions::default();
    let pulled = images.pull(&target, &options, &Progress::none()).await;
    pulled.unwrap().id
}

fn owner_and_mode(images: &Images, id: &str, path: &str) -> (u32, u32) {
    let root = LayeredRoot::new(images.lower_dirs(&images.by_id(id).unwrap()));
    let metadata = root.lookup(path).unwrap().metadata().unwrap();
    (metadata.uid(), metadata.mode() & 0o7777)
}

#[tokio::test]
async fn a_shared_layer_inherits_the_directories_of_each_base() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let app = layer(&[("tmp/app.jar", b""), ("home/app/conf", b"")]);
    let first_base = directories(&["tmp", "home", "home/app"], 7, 0o1777);
    let second_base = directories(&["home/app"], 8, 0o700);
    let tmp_again = directories(&["tmp"], 9, 0o750);
    let first = pull(&images, &[&first_base, &app]).await;
    let second = pull(&images, &[&second_base, &app]).await;
    let child = pull(&images, &[&first_base, &app, &tmp_again]).await;
    for (id, path, expected) in [
        (&first, "/tmp", (7, 0o1777)),
        (&first, "/home/app", (7, 0o1777)),
        (&second, "/tmp", (0, 0o755)),
        (&second, "/home", (0, 0o755)),
        (&second, "/home/app", (8, 0o700)),
        (&child, "/tmp", (9, 0o750)),
        (&child, "/home", (7, 0o1777)),
    ] {
        assert_eq!(owner_and_mode(&images, id, path), expected, "{path}");
    }

    let mut archive = Vec::new();
    let names = std::slice::from_ref(&first);
    images.save(names, &mut archive).unwrap();
    let other_dir = tempfile::tempdir().unwrap();
    let other = open(other_dir.path());
    let quiet = Progress::none();
    let loaded = other.load(Cursor::new(archive), None, &quiet, &quiet);
    loaded.unwrap();
    assert_eq!(owner_and_mode(&other, &first, "/tmp"), (7, 0o1777));
}
