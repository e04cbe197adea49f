use super::*;

fn tree() -> (tempfile::TempDir, LayeredRoot) {
    let dir = tempfile::tempdir().unwrap();
    for path in ["src/a/x.go", "src/b/y.go", "src/b/z.md", "top.txt"] {
        let path = dir.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "").unwrap();
    }
    for (target, link) in [
        ("src/b", "link"),
        ("/top.txt", "link.txt"),
        ("none", "broken.x"),
    ] {
        std::os::unix::fs::symlink(target, dir.path().join(link)).unwrap();
    }
    let tree = LayeredRoot::new([dir.path().to_owned()]);
    (dir, tree)
}

fn places(files: SourceFiles) -> Vec<String> {
    let (_dir, tree) = tree();
    let selection = Selection::find(&tree, &files).unwrap_or_else(|error| panic!("{error}"));
    let mut places = Vec::new();
    for found in selection.found() {
        let mut note = |files: &[SelectedFile<'_>]| {
            places.extend(files.iter().map(|file| match found.entry.is_dir() {
                true => file.place.display().to_string(),
                false => found.name.to_string_lossy().into_owned(),
            }));
            Ok(())
        };
        selection.walk(found, &mut note).unwrap();
    }
    places
}

fn files(path: &str) -> SourceFiles {
    SourceFiles {
        path: path.to_owned(),
        ..SourceFiles::default()
    }
}

fn with_parents(path: &str) -> SourceFiles {
    SourceFiles {
        has_parents: true,
        ..files(path)
    }
}

#[test]
fn a_directory_means_its_content_and_a_file_its_name() {
    assert_eq!(places(files("src/b")), ["", "y.go", "z.md"]);
    assert_eq!(places(files("./link/")), ["", "y.go", "z.md"]);
    assert_eq!(places(files("src/b/y.go")), ["y.go"]);
    assert_eq!(places(files("/src/*/*.go")), ["x.go", "y.go"]);
    assert_eq!(places(files("*.none")), [""; 0]);
}

#[test]
fn what_a_pattern_finds_is_followed() {
    assert_eq!(places(files("lin?")), ["", "y.go", "z.md"]);
    assert_eq!(places(files("*.txt")), ["link.txt", "top.txt"]);
    let (_dir, tree) = tree();
    for (path, expect) in [
        ("none", "/none"),
        ("bro*", "/broken.x"),
        ("none/*", "/none/*"),
    ] {
        let error = Selection::find(&tree, &files(path)).err().unwrap();
        assert_eq!(error.to_string(), format!("\"{expect}\": not found"));
    }
}

#[test]
fn each_part_of_a_pattern_is_one_directory() {
    assert_eq!(places(files("**/*.md")), [""; 0]);
    assert_eq!(places(files("**/**/*.md")), ["z.md"]);
    assert_eq!(places(files("l*/z.md")), [""; 0], "a link on the way");
    assert_eq!(places(files("link/*.md")), ["z.md"]);
}

#[test]
fn parents_come_along_from_the_dot_on() {
    let check = |path: &str, expect: &[&str]| {
        assert_eq!(places(with_parents(path)), expect, "{path}");
    };
    check("src/*/y.go", &["", "src", "src/b", "src/b/y.go"]);
    check("./src/./*/y.go", &["", "b", "b/y.go"]);
    check("src/*/./y.go", &["", "", "y.go"]);
    check("**/*.md", &["", "src", "src/b", "src/b/z.md"]);
    check("src/./b", &["", "b", "b/y.go", "b/z.md"]);
    check("src/./*.none", &[""]);
    check("none*/./x", &[]);
    let (_dir, tree) = tree();
    assert!(Selection::find(&tree, &with_parents("src/./none")).is_err());
}

#[test]
fn what_is_excluded_is_not_seen() {
    let without = |exclude: &str, path: &str| {
        places(SourceFiles {
            excludes: exclude.split(' ').map(str::to_owned).collect(),
            ..files(path)
        })
    };
    assert_eq!(without("**/*.go", "src"), ["", "a", "b", "b/z.md"]);
    assert_eq!(
        without("b !b/z.md", "src"),
        ["", "a", "a/x.go", "b", "b/z.md"]
    );
    assert_eq!(without("*.txt", "*.txt"), ["link.txt", "top.txt"]);
}
