use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, XattrFlags};

use super::*;
use crate::archive::attributes::xattrs_of;
use crate::archive::{Reader, apply_layer};

#[test]
fn names_are_written_as_they_are_and_long_ones_whole() {
    let dir = tempfile::tempdir().unwrap();
    let (file, link) = (dir.path().join("file"), dir.path().join("link"));
    std::fs::write(&file, "text").unwrap();
    let long = "x".repeat(150);
    std::os::unix::fs::symlink(&long, &link).unwrap();
    let mut bytes = Vec::new();
    let mut tar = Writer::new(&mut bytes);
    let names = ["./", "./sub/f", "/abs", &format!("./{long}/f"), "link"];
    let paths = [dir.path(), &file, &file, &file, &link];
    for (name, path) in names.iter().zip(paths) {
        tar.append(path, name.as_bytes()).unwrap();
    }
    tar.finish().unwrap();
    let mut archive = Reader::new(bytes.as_slice());
    let mut entries = Vec::new();
    while let Some(entry) = archive.next().unwrap() {
        entries.push((entry.path.into_os_string(), entry.size, entry.target));
    }
    for (name, entry) in names.iter().zip(&entries) {
        assert_eq!(entry.0, *name);
    }
    let sizes: Vec<u64> = entries.iter().map(|entry| entry.1).collect();
    assert_eq!(sizes, [0, 4, 4, 4, 0]);
    assert_eq!(entries[4].2, Some(PathBuf::from(long)));
}

/// Readers such as busybox take a header without a name for the end.
#[test]
fn every_header_has_a_name() {
    let dir = tempfile::tempdir().unwrap();
    // Written just now, which takes an extended header for the time.
    std::fs::write(dir.path().join("file"), "text").unwrap();
    let mut bytes = Vec::new();
    let mut tar = Writer::new(&mut bytes);
    tar.append(&dir.path().join("file"), b"file").unwrap();
    tar.finish().unwrap();
    assert!(bytes.starts_with(b"PaxHeaders.0/file\0"));
    assert!(bytes[1024..].starts_with(b"file\0"));
}

/// Capabilities, an ACL, an attribute with every byte, a second name, holes, times: all is there again.
#[test]
fn nothing_of_a_file_is_lost() {
    let dir = tempfile::tempdir().unwrap();
    let source = dir.path().join("source");
    std::fs::create_dir(&source).unwrap();
    let file = source.join("file");
    let content = File::create(&file).unwrap();
    content.set_len(8 << 20).unwrap();
    content.write_all_at(b"data", 1 << 20).unwrap();
    let every: Vec<u8> = (0..=255).collect();
    // The effective ones, of which two make a line feed; user 10 may read.
    let capabilities = b"\x01\0\0\x02\x0a\x04\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
    let acl =
        b"\x02\0\0\0\x01\0\x06\0\xff\xff\xff\xff\x02\0\x04\0\x0a\0\0\0\x04\0\x04\0\xff\xff\xff\xff\
                \x10\0\x04\0\xff\xff\xff\xff\x20\0\0\0\xff\xff\xff\xff";
    let mut attributes: Vec<(&str, &[u8])> = vec![
        ("security.capability", &capabilities[..]),
        ("user.every", &every[..]),
        ("system.posix_acl_access", &acl[..]),
    ];
    // Not every file system has ACLs.
    attributes.retain(|(name, value)| {
        rustix::fs::setxattr(&file, *name, value, XattrFlags::empty()).is_ok()
    });
    assert!(attributes.len() >= 2, "{attributes:?}");
    std::fs::hard_link(&file, source.join("second")).unwrap();
    let time = Timespec {
        tv_sec: -5,
        tv_nsec: 123_456_789,
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    rustix::fs::utimensat(CWD, &file, &times, AtFlags::empty()).unwrap();

    let mut bytes = Vec::new();
    let mut tar = Writer::new(&mut bytes);
    for name in ["file", "second"] {
        tar.append(&source.join(name), name.as_bytes()).unwrap();
    }
    tar.finish().unwrap();
    assert!(
        bytes.len() < 1 << 20,
        "{} bytes with holes in them",
        bytes.len()
    );

    let target = dir.path().join("target");
    std::fs::create_dir(&target).unwrap();
    apply_layer(&target, bytes.as_slice()).unwrap();
    let (old, new) = (
        file.metadata().unwrap(),
        target.join("file").metadata().unwrap(),
    );
    assert_eq!(new.nlink(), 2);
    assert_eq!((new.mtime(), new.mtime_nsec()), (-5, 123_456_789));
    assert_eq!((new.len(), new.mode()), (old.len(), old.mode()));
    assert!(new.blocks() * 512 < 1 << 20);
    let read = |name: &str| std::fs::read(dir.path().join(name)).unwrap();
    assert!(read("source/file") == read("target/second"));
    assert_eq!(
        xattrs_of(&target.join("file")).unwrap(),
        xattrs_of(&file).unwrap()
    );
}
