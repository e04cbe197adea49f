//! Tests of folder sync.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::Path;

use super::receive::Receiver;
use super::*;

/// Every entry with its type, mode, size, mtime and link target.
fn listing(root: &Path) -> Vec<String> {
    let mut listed = Vec::new();
    let emit = |stat: Stat| {
        let path = String::from_utf8_lossy(&stat.path).into_owned();
        let link = String::from_utf8_lossy(&stat.linkname).into_owned();
        let size = stat.size;
        listed.push(format!(
            "{path} {:o} {size} {} {link}",
            stat.mode, stat.mod_time
        ));
        Ok(())
    };
    Folder::whole(root).walk(emit).expect("a walk");
    listed
}

fn sample(root: &Path) {
    fs::create_dir_all(root.join("src/deep")).expect("folders");
    fs::write(root.join("src/deep/a"), "one").expect("a file");
    fs::write(root.join("src/b"), vec![7; 700_000]).expect("a file");
    fs::write(root.join("empty"), "").expect("a file");
    fs::hard_link(root.join("src/b"), root.join("src/twin")).expect("a link");
    symlink("src/b", root.join("link")).expect("a link");
    let mode = fs::Permissions::from_mode(0o2751);
    fs::set_permissions(root.join("src/deep"), mode).expect("a mode");
}

#[tokio::test]
async fn a_folder_becomes_the_same_and_only_changes_travel() {
    let (from, into) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    sample(from.path());
    fs::create_dir_all(into.path().join("empty/old")).expect("something in the way");
    fs::write(into.path().join("old"), "old").expect("a file");
    let mirror_now = || mirror(Folder::whole(from.path()), into.path().to_owned());
    mirror_now().await.expect("mirrored");
    assert_eq!(listing(from.path()), listing(into.path()));
    let inode = |name: &str| fs::metadata(into.path().join(name)).unwrap().ino();
    assert_eq!(inode("src/b"), inode("src/twin"));
    let before = inode("src/b");
    fs::write(from.path().join("src/deep/a"), "changed").expect("a change");
    fs::remove_file(from.path().join("link")).expect("a removal");
    mirror_now().await.expect("mirrored");
    assert_eq!(listing(from.path()), listing(into.path()));
    let changed = fs::read_to_string(into.path().join("src/deep/a"));
    assert_eq!(changed.unwrap(), "changed");
    assert_eq!(inode("src/b"), before, "it did not travel");
}

#[test]
fn patterns_choose_what_is_sent() {
    let from = tempfile::tempdir().unwrap();
    sample(from.path());
    let check = |include: &[&str], exclude: &[&str], follow: &[&str], expected: &str| {
        let owned = |texts: &[&str]| texts.iter().map(|t| (*t).to_owned()).collect::<Vec<_>>();
        let folder = Folder::part(
            from.path(),
            &owned(include),
            &owned(exclude),
            &owned(follow),
        );
        let mut paths = Vec::new();
        let emit = |stat: Stat| {
            paths.push(String::from_utf8_lossy(&stat.path).into_owned());
            Ok(())
        };
        folder.expect("patterns").walk(emit).expect("a walk");
        assert_eq!(paths.join(" "), expected);
    };
    check(&[], &["src"], &[], "empty link");
    check(&[], &["*", "!src/deep/a"], &[], "src src/deep src/deep/a");
    check(&["src/deep"], &[], &[], "src src/deep src/deep/a");
    check(&[], &[], &["link"], "link src src/b");
    check(&[], &[], &["l*"], "link src src/b");
    check(&[], &["src/b"], &["link"], "link");
}

fn entry(path: &str, mode: u32, link: &str) -> Packet {
    Packet {
        stat: Some(Stat {
            path: path.into(),
            mode,
            linkname: link.into(),
            ..Stat::default()
        }),
        ..Packet::default()
    }
}

#[test]
fn nothing_is_written_outside_of_the_folder() {
    let (outside, into) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let target = outside.path().to_str().unwrap();
    const LINK: u32 = 1 << 27 | 0o777;
    let check = |packets: Vec<Packet>| {
        let mut receiver = Receiver::open(into.path()).expect("a folder");
        let refused = packets
            .into_iter()
            .any(|packet| receiver.take(packet).is_err());
        assert!(refused);
        assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 0);
    };
    let file = |path| entry(path, 0o644, "");
    let data = Packet {
        r#type: PacketType::Data.into(),
        ..Packet::default()
    };
    check(vec![file("../x")]);
    check(vec![file("/x")]);
    check(vec![file("a/../../x")]);
    check(vec![file("..")]);
    check(vec![file("")]);
    check(vec![entry("a", LINK, target), file("a/x")]);
    check(vec![file("b"), file("a")]);
    check(vec![file("a"), entry("a", LINK, target)]);
    check(vec![data]);
    // A hard link to a file behind a symlink.
    let end = Packet::default();
    let passwords = entry("b", 0o644, "a/passwd");
    check(vec![entry("a", LINK, "/etc"), passwords, end]);
}
