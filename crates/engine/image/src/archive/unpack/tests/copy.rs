//! Copies into an existing file system.

use super::*;

#[test]
fn a_copy_follows_the_rules_it_is_given() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("d/sub")).unwrap();
    let copy = |kind: EntryType, name: &str, rules: CopyRules| {
        let mut tar = Builder::new(Vec::new());
        entry(&mut tar, kind, name, None, b"");
        apply_copy(
            &dir.path().join("d"),
            rules,
            Cursor::new(tar.into_inner().unwrap()),
        )
    };
    let keeps = CopyRules {
        keeps_kinds: true,
        ..CopyRules::default()
    };
    let refused = copy(EntryType::Regular, "sub", keeps)
        .unwrap_err()
        .to_string();
    assert!(refused.contains("cannot overwrite directory "), "{refused}");
    let owned = CopyRules {
        owner: Some((11, 12)),
        ..CopyRules::default()
    };
    copy(EntryType::Regular, "sub", owned).unwrap();
    copy(EntryType::Regular, ".wh.x", CopyRules::default()).unwrap();
    let meta = fs::metadata(dir.path().join("d/sub")).unwrap();
    assert_eq!((meta.is_file(), meta.uid(), meta.gid()), (true, 11, 12));
    assert!(
        dir.path().join("d/.wh.x").is_file(),
        "it hides nothing here"
    );
}

#[test]
fn a_layer_over_others_removes_what_it_hides() {
    let dir = tempfile::tempdir().unwrap();
    for file in ["gone", "kept", "emptied/old"] {
        let file = dir.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
    let mut tar = Builder::new(Vec::new());
    for name in [".wh.gone", "emptied/.wh..wh..opq", "emptied/new"] {
        entry(&mut tar, EntryType::Regular, name, None, b"");
    }
    apply_over(dir.path(), Cursor::new(tar.into_inner().unwrap())).unwrap();
    let has = |name: &str| dir.path().join(name).exists();
    assert!(has("kept") && has("emptied/new"));
    assert!(!has("gone") && !has(".wh.gone") && !has("emptied/old"));
}
