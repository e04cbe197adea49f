//! What a round sends for particular trees.

use std::os::unix::fs::{FileExt, symlink};

use rustix::fs::{
    CWD, FallocateFlags, Mode, OFlags, XattrFlags, fallocate, mkdirat, mkfifoat, openat, setxattr,
};

use super::*;
use crate::size_of_tree;

#[test]
fn a_small_write_sends_one_block_even_if_the_mtime_is_restored() {
    let mut pair = Pair::new();
    let file = fs::File::create(pair.source.join("table")).unwrap();
    file.write_all_at(&vec![1; 4 << 20], 0).unwrap();
    fs::hard_link(pair.source.join("table"), pair.source.join("link")).unwrap();
    symlink("table", pair.source.join("symlink")).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    settle();
    assert_eq!(
        pair.round(),
        Round {
            files: 3,
            bytes: 4 << 20
        }
    );
    assert_eq!(pair.round(), Round::default());
    file.write_all_at(b"row", 1_000_000).unwrap();
    file.set_modified(modified).unwrap();
    assert_eq!(
        pair.round(),
        Round {
            files: 1,
            bytes: 64 << 10
        }
    );
    assert_eq!(pair.round(), Round::default());
}

#[test]
fn holes_are_neither_sent_nor_allocated() {
    let mut pair = Pair::new();
    let file = fs::File::create(pair.source.join("sparse")).unwrap();
    file.write_all_at(&vec![1; 2 << 20], 1 << 30).unwrap();
    file.set_len(1 << 40).unwrap();
    fs::hard_link(pair.source.join("sparse"), pair.source.join("link")).unwrap();
    assert_eq!(pair.unchecked_round().bytes, 2 << 20);
    assert_eq!(size_of_tree(&pair.copy).unwrap() >> 20, 2);
    fallocate(
        &file,
        FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
        0,
        1 << 31,
    )
    .unwrap();
    assert_eq!(pair.unchecked_round().bytes, 0);
    assert_eq!(size_of_tree(&pair.copy).unwrap() >> 20, 0);
    assert_eq!(
        fs::metadata(pair.copy.join("sparse")).unwrap().len(),
        1 << 40
    );
}

#[test]
fn a_new_file_inherits_no_acl_and_enters_a_read_only_directory() {
    let mut pair = Pair::new();
    let directory = pair.source.join("directory");
    fs::create_dir(&directory).unwrap();
    fs::write(pair.source.join("file"), "data").unwrap();
    setxattr(
        &directory,
        "system.posix_acl_default",
        &acl(70),
        XattrFlags::empty(),
    )
    .unwrap();
    chmod(&directory, 0o555).unwrap();
    pair.round();
    chmod(&directory, 0o755).unwrap();
    fs::rename(pair.source.join("file"), directory.join("file")).unwrap();
    pair.round();
}

#[test]
fn paths_may_be_longer_than_path_max() {
    let mut pair = Pair::new();
    let name = "d".repeat(100);
    let mut directory = fs::File::open(&pair.source).unwrap();
    for _ in 0..300 {
        mkdirat(&directory, &name, Mode::RWXU).unwrap();
        directory = openat(&directory, &name, OFlags::DIRECTORY, Mode::empty())
            .unwrap()
            .into();
    }
    let link = pair.source.join("link");
    fs::write(&link, "deep").unwrap();
    rustix::fs::linkat(CWD, &link, &directory, "file", rustix::fs::AtFlags::empty()).unwrap();
    assert_eq!(pair.unchecked_round().files, 302);
    assert_eq!(fs::read(pair.copy.join("link")).unwrap(), b"deep");
    assert_eq!(fs::metadata(pair.copy.join("link")).unwrap().nlink(), 2);
    fs::remove_dir_all(pair.source.join(name)).unwrap();
    pair.round();
}

#[test]
fn links_and_fifos_that_replace_listed_entries_are_not_opened() {
    let mut pair = Pair::new();
    let outside = tempfile::tempdir().unwrap();
    fs::write(outside.path().join("file"), "outside").unwrap();
    let [directory, file, fifo] = ["a", "b", "c"].map(|name| pair.source.join(name));
    fs::create_dir(&directory).unwrap();
    fs::write(&file, "").unwrap();
    fs::write(&fifo, "").unwrap();
    pair.round();
    pair.round_with(|| {
        if fs::remove_dir(&directory).is_ok() {
            fs::remove_file(&file).unwrap();
            fs::remove_file(&fifo).unwrap();
            symlink(outside.path(), &directory).unwrap();
            symlink(outside.path().join("file"), &file).unwrap();
            mkfifoat(CWD, &fifo, Mode::RWXU).unwrap();
        }
    });
    assert_eq!(describe(&pair.copy), describe(&pair.source));
}

#[test]
fn a_missing_source_and_a_used_target_are_errors_with_their_paths() {
    let mut pair = Pair::new();
    fs::remove_dir(&pair.source).unwrap();
    let error = pair.sender.round(&mut Vec::new()).unwrap_err().to_string();
    assert!(error.contains(pair.source.to_str().unwrap()), "{error}");
    assert!(size_of_tree(&pair.source).is_err());
    fs::write(pair.copy.join("file"), "").unwrap();
    let error = Receiver::new(&pair.copy).unwrap_err().to_string();
    assert!(error.contains(pair.copy.to_str().unwrap()), "{error}");
}
