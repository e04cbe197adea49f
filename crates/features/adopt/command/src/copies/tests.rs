//! Tests with folders that change during the copy, and with copies that change afterwards.

use std::collections::BTreeMap;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, chown};

use super::*;

struct Place(tempfile::TempDir);

impl Place {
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
    let place = Place::new();
    for (path, text) in [
        ("docker/same", "a"),
        ("docker/changed", "a"),
        ("docker/gone/x", "a"),
        ("docker/old/file", "old"),
        ("docker/new/file", "new"),
    ] {
        place.write(path, text);
    }
    fs::hard_link(place.at("docker/same"), place.at("docker/other")).unwrap();
    pass_time();
    let source = place.source(Form::Plain);
    assert_eq!(place.refresh(&source, true), 5);
    assert_eq!(place.files("copy/data"), place.files("docker"));

    // Size and time of these are as before.
    place.write("docker/changed", "b");
    fs::remove_dir_all(place.at("docker/gone")).unwrap();
    fs::remove_dir_all(place.at("docker/old")).unwrap();
    fs::rename(place.at("docker/new"), place.at("docker/old")).unwrap();
    pass_time();
    assert_eq!(place.refresh(&source, false), 2);
    assert_eq!(place.files("copy/data"), place.files("docker"));
    let number = |path: &str| fs::metadata(place.at(path)).unwrap().ino();
    assert_eq!(number("copy/data/same"), number("copy/data/other"));

    // And back.
    fs::rename(place.at("copy/data"), place.at("skep")).unwrap();
    place.write("skep/changed", "c");
    place.write("skep/more/file", "d");
    fs::remove_file(place.at("skep/same")).unwrap();
    give_back(&place.at("copy"), &place.at("skep"), true).unwrap();
    place.write("skep/last", "e");
    give_back(&place.at("copy"), &place.at("skep"), false).unwrap();
    assert_eq!(place.files("docker"), place.files("skep"));
    assert_eq!(place.files("docker")["changed"], "c");
}

#[test]
fn what_a_container_wrote_is_found_in_its_whole_tree_and_comes_back() {
    let place = Place::new();
    for (path, text) in [
        ("below/bin/sh", "program"),
        ("below/etc/gone", "a"),
        ("below/etc/changed", "a"),
        ("below/opaque/below", "a"),
    ] {
        place.write(path, text);
        place.write(&path.replace("below/", "docker/"), text);
    }
    fs::remove_file(place.at("docker/etc/gone")).unwrap();
    fs::write(place.at("docker/etc/changed"), "b").unwrap();
    place.write("docker/data/new", "c");
    let source = place.source(Form::Whole {
        below: place.at("below"),
    });
    pass_time();
    assert!(source.bytes().unwrap() > 0);
    assert_eq!(place.refresh(&source, true), 2);
    let expect = [
        ("data", "-"),
        ("data/new", "c"),
        ("etc", "-"),
        ("etc/changed", "b"),
        ("etc/gone", "x"),
    ];
    let expect = expect.map(|(name, text)| (name.to_owned(), text.to_owned()));
    assert_eq!(place.files("copy/data"), expect.clone().into());
    assert_eq!(place.refresh(&source, false), 0);
    assert_eq!(place.files("copy/data"), expect.into());

    fs::rename(place.at("copy/data"), place.at("skep")).unwrap();
    fs::remove_file(place.at("skep/etc/gone")).unwrap();
    place.write("skep/opaque/new", "d");
    let opaque = place.at("skep/opaque");
    let flags = rustix::fs::XattrFlags::empty();
    rustix::fs::setxattr(&opaque, "trusted.overlay.opaque", b"y", flags).unwrap();
    fs::remove_file(place.at("skep/data/new")).unwrap();
    give_back(&place.at("copy"), &place.at("skep"), false).unwrap();
    let mut expect = place.files("below");
    expect.remove("opaque/below");
    for (name, text) in [("etc/changed", "b"), ("opaque/new", "d"), ("data", "-")] {
        expect.insert(name.to_owned(), text.to_owned());
    }
    assert_eq!(place.files("docker"), expect);
}

#[test]
fn files_have_the_owners_that_their_container_knows() {
    let place = Place::new();
    place.write("docker/file", "a");
    chown(place.at("docker/file"), Some(300_033), Some(300_000)).unwrap();
    let mut source = place.source(Form::Plain);
    let ids = "x:300000:65536\n";
    source.owners = crate::owners::of_data_root("300000.300000", ids, ids);
    pass_time();
    assert_eq!(place.refresh(&source, true), 1);
    assert_eq!(place.refresh(&source, false), 0);
    let owner = |path: &str| {
        let meta = fs::metadata(place.at(path)).unwrap();
        (meta.uid(), meta.gid())
    };
    assert_eq!(owner("copy/data/file"), (33, 0));
    place.write("copy/data/more", "b");
    give_back(&place.at("copy"), &place.at("copy/data"), false).unwrap();
    assert_eq!(owner("docker/file"), (300_033, 300_000));
    assert_eq!(owner("docker/more"), (300_000, 300_000));
}
