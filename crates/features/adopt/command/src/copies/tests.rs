//! Tests with folders that change during the copy, and copies that change afterwards.

use std::collections::BTreeMap;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, chown};

use super::*;

struct Fixture(tempfile::TempDir);

impl Fixture {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn at(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    /// Writes a file with a time that many others have, as programs do that unpack archives.
    fn write(&self, path: &str, text: &str) {
        let path = self.at(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        let file = File::options().append(true).open(path).unwrap();
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(499_162_500);
        file.set_modified(time).unwrap();
    }

    fn source(&self, form: Form) -> Source {
        Source {
            folder: self.at("docker"),
            form,
            owners: None,
        }
    }

    /// Copies; gives how many files that took.
    fn refresh(&self, source: &Source, runs: bool) -> usize {
        let mut count = 0;
        refresh(&self.at("copy"), source, runs, &mut |_| count += 1).unwrap();
        count
    }

    /// Names with what is there: a file's text, `-` for a folder, `x` for a whiteout.
    fn files(&self, folder: &str) -> BTreeMap<String, String> {
        let (mut found, root) = (BTreeMap::new(), self.at(folder));
        let mut folders = vec![root.clone()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let (path, kind) = entry
                    .map(|it| (it.path(), it.file_type().unwrap()))
                    .unwrap();
                let name = path.strip_prefix(&root).unwrap().display().to_string();
                let text = match () {
                    () if kind.is_dir() => "-".to_owned(),
                    () if kind.is_char_device() => "x".to_owned(),
                    () => fs::read_to_string(&path).unwrap(),
                };
                found.insert(name, text);
                if kind.is_dir() {
                    folders.push(path);
                }
            }
        }
        found
    }
}

/// The files' times are older than the copy by more than the clock's step.
fn pass_time() {
    std::thread::sleep(std::time::Duration::from_millis(80));
}

#[test]
fn only_what_has_changed_is_copied_again() {
    let fixture = Fixture::new();
    for (path, text) in [
        ("docker/same", "a"),
        ("docker/changed", "a"),
        ("docker/gone/x", "a"),
        ("docker/old/file", "old"),
        ("docker/new/file", "new"),
    ] {
        fixture.write(path, text);
    }
    fs::hard_link(fixture.at("docker/same"), fixture.at("docker/other")).unwrap();
    pass_time();
    let source = fixture.source(Form::Plain);
    assert_eq!(fixture.refresh(&source, true), 5);
    assert_eq!(fixture.files("copy/data"), fixture.files("docker"));

    // Size and time of these are as before.
    fixture.write("docker/changed", "b");
    fs::remove_dir_all(fixture.at("docker/gone")).unwrap();
    fs::remove_dir_all(fixture.at("docker/old")).unwrap();
    fs::rename(fixture.at("docker/new"), fixture.at("docker/old")).unwrap();
    pass_time();
    assert_eq!(fixture.refresh(&source, false), 2);
    assert_eq!(fixture.files("copy/data"), fixture.files("docker"));
    let number = |path: &str| fs::metadata(fixture.at(path)).unwrap().ino();
    assert_eq!(number("copy/data/same"), number("copy/data/other"));

    // And back.
    fs::rename(fixture.at("copy/data"), fixture.at("skep")).unwrap();
    fixture.write("skep/changed", "c");
    fixture.write("skep/more/file", "d");
    fs::remove_file(fixture.at("skep/same")).unwrap();
    give_back(&fixture.at("copy"), &fixture.at("skep"), true).unwrap();
    fixture.write("skep/last", "e");
    give_back(&fixture.at("copy"), &fixture.at("skep"), false).unwrap();
    assert_eq!(fixture.files("docker"), fixture.files("skep"));
    assert_eq!(fixture.files("docker")["changed"], "c");
}

#[test]
fn what_a_container_wrote_is_found_in_its_whole_tree_and_comes_back() {
    let fixture = Fixture::new();
    for (path, text) in [
        ("below/bin/sh", "program"),
        ("below/etc/gone", "a"),
        ("below/etc/changed", "a"),
        ("below/opaque/below", "a"),
    ] {
        fixture.write(path, text);
        fixture.write(&path.replace("below/", "docker/"), text);
    }
    fs::remove_file(fixture.at("docker/etc/gone")).unwrap();
    fs::write(fixture.at("docker/etc/changed"), "b").unwrap();
    fixture.write("docker/data/new", "c");
    let source = fixture.source(Form::Whole {
        below: fixture.at("below"),
    });
    pass_time();
    assert!(source.bytes().unwrap() > 0);
    assert_eq!(fixture.refresh(&source, true), 2);
    let expect = [
        ("data", "-"),
        ("data/new", "c"),
        ("etc", "-"),
        ("etc/changed", "b"),
        ("etc/gone", "x"),
    ];
    let expect = expect.map(|(name, text)| (name.to_owned(), text.to_owned()));
    assert_eq!(fixture.files("copy/data"), expect.clone().into());
    assert_eq!(fixture.refresh(&source, false), 0);
    assert_eq!(fixture.files("copy/data"), expect.into());

    fs::rename(fixture.at("copy/data"), fixture.at("skep")).unwrap();
    fs::remove_file(fixture.at("skep/etc/gone")).unwrap();
    fixture.write("skep/opaque/new", "d");
    let opaque = fixture.at("skep/opaque");
    let flags = rustix::fs::XattrFlags::empty();
    rustix::fs::setxattr(&opaque, "trusted.overlay.opaque", b"y", flags).unwrap();
    fs::remove_file(fixture.at("skep/data/new")).unwrap();
    give_back(&fixture.at("copy"), &fixture.at("skep"), false).unwrap();
    let mut expect = fixture.files("below");
    expect.remove("opaque/below");
    for (name, text) in [("etc/changed", "b"), ("opaque/new", "d"), ("data", "-")] {
        expect.insert(name.to_owned(), text.to_owned());
    }
    assert_eq!(fixture.files("docker"), expect);
}

#[test]
fn files_have_the_owners_that_their_container_knows() {
    let fixture = Fixture::new();
    fixture.write("docker/file", "a");
    chown(fixture.at("docker/file"), Some(300_033), Some(300_000)).unwrap();
    let mut source = fixture.source(Form::Plain);
    let ids = "x:300000:65536\n";
    source.owners = crate::owners::of_data_root("300000.300000", ids, ids);
    pass_time();
    assert_eq!(fixture.refresh(&source, true), 1);
    assert_eq!(fixture.refresh(&source, false), 0);
    let owner = |path: &str| {
        let meta = fs::metadata(fixture.at(path)).unwrap();
        (meta.uid(), meta.gid())
    };
    assert_eq!(owner("copy/data/file"), (33, 0));
    fixture.write("copy/data/more", "b");
    give_back(&fixture.at("copy"), &fixture.at("copy/data"), false).unwrap();
    assert_eq!(owner("docker/file"), (300_033, 300_000));
    assert_eq!(owner("docker/more"), (300_000, 300_000));
}
