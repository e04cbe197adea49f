use std::io::Write as _;
use std::process::Command;

use super::*;

/// A file with two pieces of data, far apart and before a long hole.
fn with_holes() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("holes");
    let file = std::fs::File::create(&path).unwrap();
    file.set_len(20 << 20).unwrap();
    for (at, text) in [(4096, b"first"), (8 << 20, b"later")] {
        std::os::unix::fs::FileExt::write_all_at(&file, text, at).unwrap();
    }
    (dir, path)
}

/// What GNU tar makes of files, in a form of its own choice, reads as what they are.
#[test]
fn every_form_of_gnu_tar_is_read() {
    let (dir, holes) = with_holes();
    let long = format!("{}/{}", "d".repeat(90), "n".repeat(120));
    std::fs::create_dir(dir.path().join("d".repeat(90))).unwrap();
    std::fs::write(dir.path().join(&long), "named").unwrap();
    for form in [
        &["--format=gnu"][..],
        &["--format=posix", "--sparse-version=0.0"],
        &["--format=posix", "--sparse-version=0.1"],
        &["--format=posix", "--sparse-version=1.0"],
        &["--format=oldgnu"],
    ] {
        let tar = Command::new("tar")
            .args(["--create", "--sparse", "--file=-", "--directory"])
            .arg(dir.path())
            .args(form)
            .args(["holes", &long])
            .output()
            .unwrap();
        assert!(tar.status.success(), "{form:?}");
        let mut archive = Reader::new(tar.stdout.as_slice());
        let first = archive.next().unwrap().unwrap();
        assert_eq!(
            (first.path.to_str(), first.size),
            (Some("holes"), 20 << 20),
            "{form:?}"
        );
        let copy = dir.path().join("copy");
        let file = File::create(&copy).unwrap();
        archive.copy_to(&first, &file).unwrap();
        assert!(
            std::fs::read(&copy).unwrap() == std::fs::read(&holes).unwrap(),
            "{form:?}"
        );
        let meta = std::os::unix::fs::MetadataExt::blocks(&copy.metadata().unwrap());
        assert!(meta * 512 < 1 << 20, "its holes are holes: {form:?}");
        let second = archive.next().unwrap().unwrap();
        assert_eq!(second.path, PathBuf::from(&long), "{form:?}");
        assert!(archive.next().unwrap().is_none());
    }
}

#[test]
fn what_was_not_read_is_passed_over() {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in [("a", &[1u8; 1300][..]), ("b", b"12345"), ("c", b"")] {
        let mut header = Header::new_ustar();
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, name, content).unwrap();
    }
    let mut bytes = tar.into_inner().unwrap();
    bytes.write_all(&[0; 4096]).unwrap();
    let mut archive = Reader::new(bytes.as_slice());
    let mut names = Vec::new();
    while let Some(entry) = archive.next().unwrap() {
        names.push(entry.path.display().to_string());
    }
    assert_eq!(names, ["a", "b", "c"]);
    archive.finish().unwrap();
}

#[test]
fn names_and_extensions_without_end_are_refused_before_they_are_read() {
    for kind in [
        EntryType::GNULongName,
        EntryType::GNULongLink,
        EntryType::XHeader,
    ] {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(1 << 40);
        header.set_cksum();
        let endless = header.as_bytes().as_slice().chain(io::repeat(b'x'));
        let error = Reader::new(endless).next().unwrap_err().to_string();
        assert!(error.contains("1099511627776 bytes"), "{error}");
    }
}

#[test]
fn numbers_are_octal_or_binary_or_left_out() {
    for (field, expect) in [
        (&b"0000644\0"[..], 0o644),
        (b"   644 \0", 0o644),
        (b"\0\0\0\0\0\0\0\0", 0),
        (b"\x80\0\0\0\0\x01\0\0", 65536),
        (b"\xff\xff\xff\xff\xff\xff\xff\xfe", -2),
    ] {
        assert_eq!(number(field).unwrap(), expect, "{field:?}");
    }
    assert!(number(b"99\0").is_err());
}
