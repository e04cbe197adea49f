use std::os::unix::fs::symlink;

use super::*;
use crate::files::select::Selection;
use crate::plan::SourceFiles;

fn copy(writer: &mut LayerWriter, selection: &Selection, to: &str) -> Result<(), BuildError> {
    let mut found = selection.found().iter();
    found.try_for_each(|found| writer.copy(selection, found, to, &|| false))
}

fn files(path: &str) -> SourceFiles {
    SourceFiles {
        path: path.to_owned(),
        ..SourceFiles::default()
    }
}

#[test]
fn links_below_lead_on_and_directories_keep_their_attributes() {
    let dir = tempfile::tempdir().unwrap();
    let (below, diff, from) = (
        dir.path().join("below"),
        dir.path().join("diff"),
        dir.path().join("from"),
    );
    for path in ["below/run/x", "diff", "from/sub"] {
        fs::create_dir_all(dir.path().join(path)).unwrap();
    }
    fs::set_permissions(below.join("run"), fs::Permissions::from_mode(0o711)).unwrap();
    symlink("/run", below.join("link")).unwrap();
    fs::write(from.join("sub/a"), "1").unwrap();
    let tree = LayeredRoot::new([from.clone()]);
    let selection = Selection::find(&tree, &files("/")).unwrap();
    let mut writer = LayerWriter::new(&diff, vec![below.clone()]);
    copy(&mut writer, &selection, "/link/new").unwrap();
    writer.finish().unwrap();
    assert_eq!(fs::read(diff.join("run/new/sub/a")).unwrap(), b"1");
    let mode = fs::metadata(diff.join("run")).unwrap().mode() & 0o7777;
    assert_eq!(mode, 0o711);
    assert!(!diff.join("link").exists());
}

#[test]
fn a_file_with_several_names_is_copied_though_its_first_place_is_taken() {
    let dir = tempfile::tempdir().unwrap();
    for path in ["diff", "from/a", "from/b", "from/c"] {
        fs::create_dir_all(dir.path().join(path)).unwrap();
    }
    let from = dir.path().join("from");
    fs::write(from.join("a/x"), "one").unwrap();
    fs::write(from.join("b/x"), "two").unwrap();
    fs::hard_link(from.join("a/x"), from.join("c/y")).unwrap();
    let tree = LayeredRoot::new([from]);
    let selection = Selection::find(&tree, &files("*/?")).unwrap();
    let diff = dir.path().join("diff");
    let mut writer = LayerWriter::new(&diff, Vec::new());
    copy(&mut writer, &selection, "/").unwrap();
    assert_eq!(fs::read(diff.join("x")).unwrap(), b"two");
    assert_eq!(fs::read(diff.join("y")).unwrap(), b"one");
}

#[test]
fn a_file_never_takes_the_place_of_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    for path in ["below/a", "diff", "from"] {
        fs::create_dir_all(dir.path().join(path)).unwrap();
    }
    fs::write(dir.path().join("from/a"), "1").unwrap();
    let tree = LayeredRoot::new([dir.path().join("from")]);
    let selection = Selection::find(&tree, &files("a")).unwrap();
    let below = vec![dir.path().join("below")];
    let mut writer = LayerWriter::new(&dir.path().join("diff"), below);
    let copied = copy(&mut writer, &selection, "/");
    assert!(
        copied
            .unwrap_err()
            .to_string()
            .contains("replace to directory /a")
    );
}
