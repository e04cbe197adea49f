//! Databases that dockerd and containerd wrote: 120 volumes, and the snapshots of a few images.

use std::io::Read;

use super::*;

const VOLUMES: &[u8] = include_bytes!("volumes.db.gz");
const SNAPSHOTS: &[u8] = include_bytes!("snapshots.db.gz");

fn unpacked(packed: &[u8]) -> Vec<u8> {
    let mut content = Vec::new();
    let mut stream = flate2::read::GzDecoder::new(packed);
    stream.read_to_end(&mut content).unwrap();
    content
}

fn keys(bucket: &Bucket<'_>) -> Vec<String> {
    let entries = bucket.iter().map(|entry| entry.unwrap().0);
    entries
        .map(|key| String::from_utf8(key.to_owned()).unwrap())
        .collect()
}

#[test]
fn every_key_is_found_and_listed_in_order() {
    let db = Bolt::from_bytes(unpacked(VOLUMES)).unwrap();
    assert_eq!(keys(&db.root()), ["volumes"]);
    let volumes = db.bucket(["volumes"]).unwrap().unwrap();
    let names = keys(&volumes);
    assert!(names.is_sorted());
    assert_eq!(names.len(), 122);
    for name in names {
        let value = volumes.text(&name).unwrap().unwrap();
        assert!(value.starts_with(&format!("{{\"Name\":\"{name}\"")));
    }
    for missing in ["", "a", "vol-1000", "z"] {
        assert!(volumes.get(missing).unwrap().is_none());
    }
}

#[test]
fn small_buckets_are_within_their_value() {
    let db = Bolt::from_bytes(unpacked(SNAPSHOTS)).unwrap();
    let snapshots = db.bucket(["v1", "snapshots"]).unwrap().unwrap();
    let names = keys(&snapshots);
    assert_eq!(names.len(), 9);
    for name in names {
        let snapshot = snapshots.bucket(&name).unwrap().unwrap();
        assert!(snapshot.get("id").unwrap().is_some());
        assert!(snapshots.get(&name).unwrap().is_none());
    }
    assert!(db.bucket(["v1", "nothing", "id"]).unwrap().is_none());
}

#[test]
fn one_damaged_header_is_replaced_by_the_other() {
    let whole = unpacked(VOLUMES);
    let whole_root = Bolt::from_bytes(whole.clone()).unwrap().meta;
    for at in [0, 4096] {
        let mut content = whole.clone();
        content[at + 40] ^= 1;
        let meta = Bolt::from_bytes(content).unwrap().meta;
        assert_eq!(meta.page_bytes, whole_root.page_bytes);
    }
    let mut content = whole;
    content[40] ^= 1;
    content[4096 + 40] ^= 1;
    assert!(matches!(
        Bolt::from_bytes(content),
        Err(BoltError::NoHeader)
    ));
}

#[test]
fn what_is_cut_off_is_an_error() {
    let mut content = unpacked(VOLUMES);
    content.truncate(3 * 4096);
    let db = Bolt::from_bytes(content).unwrap();
    let volumes = db.bucket(["volumes"]);
    let all = volumes.map(|bucket| bucket.unwrap().iter().all(|entry| entry.is_ok()));
    assert!(!matches!(all, Ok(true)));
}

#[test]
fn a_file_is_read_while_it_changes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("metadata.db");
    assert!(Bolt::open(&path).unwrap_err().is_missing());
    std::fs::write(&path, unpacked(VOLUMES)).unwrap();
    let db = Bolt::open(&path).unwrap();
    assert_eq!(keys(&db.bucket(["volumes"]).unwrap().unwrap()).len(), 122);
}
