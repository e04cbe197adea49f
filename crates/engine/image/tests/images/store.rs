//! Images come and go whole: imported, tagged, saved, loaded, pushed, pulled, removed.

use std::fs;
use std::io::{Cursor, Write as _};
use std::path::Path;

use skep_image::{ImageError, ImportOptions, Progress, ProgressMessage, RemovalStep};

use crate::layer::{layer, name, open};

/// How many files lie below a directory of the store.
pub fn count(dir: &Path, below: &str) -> usize {
    fs::read_dir(dir.join(below)).map_or(0, Iterator::count)
}

#[test]
fn an_image_is_found_by_name_id_and_prefix_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let id = {
        let images = open(dir.path());
        let tar = layer(&[("hello", b"world")]);
        images
            .import(
                Cursor::new(tar),
                Some(&name("web")),
                &ImportOptions::default(),
            )
            .unwrap()
            .id()
            .to_owned()
    };
    let images = open(dir.path());
    for given in [
        "web",
        "web:latest",
        "docker.io/library/web",
        &id,
        &id[7..20],
        &id[..30],
    ] {
        assert_eq!(images.resolve(given).unwrap().id(), id, "{given}");
    }
    let image = images.resolve("web").unwrap();
    assert_eq!(
        fs::read(images.lower_dirs(&image)[0].join("hello")).unwrap(),
        b"world"
    );
    assert_eq!(image.size_bytes(), 5);
    assert_eq!(
        images.resolve("nope").unwrap_err().to_string(),
        "No such image: nope:latest"
    );
}

#[test]
fn a_saved_image_loads_elsewhere_with_the_same_id() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let images = open(here.path());
    let tar = layer(&[("a", b"1")]);
    let base = images
        .import(
            Cursor::new(tar),
            Some(&name("base:1")),
            &ImportOptions::default(),
        )
        .unwrap();
    let tar = layer(&[("b", b"2")]);
    let (top, _) = images
        .create(Some(&base), Cursor::new(tar), &ImportOptions::default())
        .unwrap();
    images.tag(top.id(), &name("top")).unwrap();
    let mut archive = Vec::new();
    images
        .save(&["top".into(), "base:1".into()], &mut archive)
        .unwrap();

    let other = open(there.path());
    let (sender, mut lines) = tokio::sync::mpsc::unbounded_channel::<ProgressMessage>();
    let mut gz = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gz.write_all(&archive).unwrap();
    other
        .load(
            Cursor::new(gz.finish().unwrap()),
            None,
            &Progress::none(),
            &Progress::to(sender),
        )
        .unwrap();
    let mut said = Vec::new();
    while let Ok(line) = lines.try_recv() {
        said.extend(line.stream);
    }
    assert_eq!(
        said,
        ["Loaded image: top:latest\n", "Loaded image: base:1\n"]
    );
    assert_eq!(other.resolve("top").unwrap().id(), top.id());
    assert_eq!(other.lower_dirs(&other.resolve("top").unwrap()).len(), 2);
}

#[test]
fn removal_leaves_nothing_but_what_others_share() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let base = images
        .import(
            Cursor::new(layer(&[("a", b"1")])),
            Some(&name("base")),
            &ImportOptions::default(),
        )
        .unwrap();
    let (top, _) = images
        .create(
            Some(&base),
            Cursor::new(layer(&[("b", b"2")])),
            &ImportOptions::default(),
        )
        .unwrap();
    images.tag(top.id(), &name("top")).unwrap();
    images.tag(top.id(), &name("other:2")).unwrap();
    assert_eq!(
        images.remove("other:2", false).unwrap(),
        [RemovalStep::Untagged("other:2".into())]
    );
    let removed = images.remove("top", false).unwrap();
    assert_eq!(removed[0], RemovalStep::Untagged("top:latest".into()));
    assert!(removed.contains(&RemovalStep::Deleted(top.id().into())));
    assert_eq!(images.resolve("base").unwrap().id(), base.id());
    images.remove(&base.id()[7..19], false).unwrap();
    assert_eq!(
        ["layers", "blobs/sha256", "records"].map(|below| count(dir.path(), below)),
        [0, 0, 0]
    );
}

#[test]
fn what_does_not_verify_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let error = images
        .load(
            Cursor::new(b"no archive".to_vec()),
            None,
            &Progress::none(),
            &Progress::none(),
        )
        .unwrap_err();
    assert!(
        matches!(
            error,
            ImageError::Invalid { .. } | ImageError::Stream { .. }
        ),
        "{error}"
    );
    let mut cut = layer(&[("manifest.json", &[b' '; 5000])]);
    cut.truncate(3000);
    let error = images
        .load(Cursor::new(cut), None, &Progress::none(), &Progress::none())
        .unwrap_err();
    assert_eq!(error.to_string(), "read archive: unexpected EOF");
    let escape = {
        let mut tar = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_size(1);
        header.as_gnu_mut().unwrap().name[..6].copy_from_slice(b"../out");
        header.set_cksum();
        tar.append(&header, &b"x"[..]).unwrap();
        tar.into_inner().unwrap()
    };
    images
        .import(Cursor::new(escape), None, &ImportOptions::default())
        .unwrap_err();
    assert_eq!(
        ["layers", "blobs/sha256", "records"].map(|below| count(dir.path(), below)),
        [0, 0, 0]
    );
}

#[tokio::test]
async fn a_prune_takes_what_broken_downloads_left() {
    let dir = tempfile::tempdir().unwrap();
    let images = open(dir.path());
    let partial = dir.path().join("blobs/partial").join("a".repeat(64));
    fs::write(&partial, [0; 1000]).unwrap();
    drop(images);
    let images = open(dir.path());
    assert!(partial.exists(), "it may be gone on with");
    assert_eq!(images.prune(false, |_| false).unwrap().1, 1000);
    assert!(!partial.exists());
}
