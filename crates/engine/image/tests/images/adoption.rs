//! Images that another engine has unpacked are taken in whole, or not at all.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};
use skep_image::{Adoption, ForeignArchive, ForeignImage, ForeignLayer, ImageError, Images};

use crate::layer::{layer, name, open};
use crate::store::count;

const FILES: [(&str, &[u8]); 2] = [("a", b"one"), ("b", b"")];

fn digest(content: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(content)))
}

/// A layer as dockerd has it: its files, and notes of the rest of its archive.
struct Foreign {
    dir: PathBuf,
    archive: Vec<u8>,
    layer: ForeignLayer,
}

impl Foreign {
    fn new(dir: &Path) -> Self {
        let archive = layer(&FILES);
        let mut notes = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        let bytes =
            |bytes: &[u8]| serde_json::json!({"type": 2, "payload": STANDARD.encode(bytes)});
        writeln!(notes, "{}", bytes(&archive[..512])).unwrap();
        writeln!(
            notes,
            r#"{{"type":1,"name":"a","size":3,"payload":"c3Vt"}}"#
        )
        .unwrap();
        writeln!(notes, "{}", bytes(&archive[515..])).unwrap();
        fs::write(dir.join("notes"), notes.finish().unwrap()).unwrap();
        let files = dir.join("diff");
        fs::create_dir(&files).unwrap();
        for (name, content) in FILES {
            fs::write(files.join(name), content).unwrap();
        }
        Self {
            dir: files,
            layer: ForeignLayer {
                diff_id: digest(&archive),
                archive: ForeignArchive::Notes(dir.join("notes")),
            },
            archive,
        }
    }

    /// Takes in an image of the layer under an id that is not its configuration's.
    fn adopt(&self, images: &Images, id: &str) -> Adoption {
        let mut adoption = Adoption::new(images);
        let links = |to: &Path| {
            fs::create_dir(to).unwrap();
            for (name, _) in FILES {
                fs::hard_link(self.dir.join(name), to.join(name)).unwrap();
            }
            Ok::<_, ImageError>(3)
        };
        let layer = adoption.layer(&self.layer, links).unwrap();
        let config = serde_json::json!({"rootfs": {"type": "layers", "diff_ids": [layer.diff_id]}});
        let config = adoption.document(config.to_string().as_bytes()).unwrap();
        adoption.image(ForeignImage {
            id: id.to_owned(),
            config,
            layers: vec![layer],
            names: vec![name("web:1"), name("web").with_digest(id).unwrap()],
            ..ForeignImage::default()
        });
        adoption
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_keeps_its_id_and_its_archive_to_the_byte() {
    let (there, here) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let foreign = Foreign::new(there.path());
    let images = open(here.path());
    let id = digest(b"an index");
    foreign.adopt(&images, &id).settle().unwrap();
    // Once more takes nothing and changes nothing.
    foreign.adopt(&images, &id).settle().unwrap();
    let images = open(here.path());
    for known in ["web:1", &id, &id[7..19], &format!("web@{id}")] {
        assert_eq!(images.resolve(known).unwrap().id(), id, "{known}");
    }
    let image = images.resolve("web:1").unwrap();
    assert_eq!(image.size_bytes(), 3);
    let mut saved = Vec::new();
    images.save(&["web:1".to_owned()], &mut saved).unwrap();
    let mut parts = tar::Archive::new(&saved[..]);
    let blob = format!("blobs/{}", image.record.layers[0].blob.replace(':', "/"));
    let mut layers = parts.entries().unwrap().map(|part| part.unwrap());
    let mut layer = layers
        .find(|part| part.path_bytes() == blob.as_bytes())
        .unwrap();
    let mut content = Vec::new();
    std::io::Read::read_to_end(&mut layer, &mut content).unwrap();
    assert_eq!(content, foreign.archive);

    fs::write(foreign.dir.join("a"), "two").unwrap();
    let changed = images.save(&["web:1".to_owned()], std::io::sink());
    assert!(changed.unwrap_err().to_string().contains("was changed"));
    images.remove("web:1", false).unwrap();
    let left = ["layers", "records", "blobs/sha256"].map(|folder| count(here.path(), folder));
    assert_eq!(left, [0, 0, 0]);
}

#[test]
fn what_was_broken_off_leaves_nothing_and_can_be_repeated() {
    let (there, here) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let foreign = Foreign::new(there.path());
    let images = open(here.path());
    let full = |_: &Path| Err(ImageError::BadLayer("full".to_owned()));
    let failed = Adoption::new(&images).layer(&foreign.layer, full);
    assert_eq!(failed.unwrap_err().to_string(), "full");
    assert_eq!(count(here.path(), "layers"), 0);
    // Linked, but not in the store yet.
    drop(foreign.adopt(&images, &foreign.layer.diff_id));
    let images = open(here.path());
    assert_eq!(count(here.path(), "layers"), 0);
    assert!(images.resolve("web:1").is_err());
    foreign
        .adopt(&images, &foreign.layer.diff_id)
        .settle()
        .unwrap();
    assert!(images.resolve("web:1").is_ok());
}
