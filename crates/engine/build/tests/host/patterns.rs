//! `.dockerignore` and `COPY --exclude` leave out what Docker leaves out: each case of
//! `skep-dockerfile/tests/patterns.txt` is built both ways.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use skep_image::layered_root::LayeredRoot;

use crate::bench::{Bench, request};
use crate::client::FolderClient;

struct Case {
    pattern: String,
    excluded: Vec<String>,
}

/// The context, and the cases.
fn cases() -> (Vec<String>, Vec<Case>) {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../base/dockerfile/tests/patterns.txt"
    );
    let text = fs::read_to_string(file).unwrap();
    let paths = |list: &str| -> Vec<String> {
        let paths = list.split(" | ").filter(|path| !path.is_empty());
        paths.map(str::to_owned).collect()
    };
    let parts: Vec<&str> = text.split("\n\n").collect();
    let cases = parts[2].lines().map(|line| {
        let (pattern, excluded) = line.split_once(" =>").unwrap();
        Case {
            pattern: pattern.to_owned(),
            excluded: paths(excluded.trim_start()),
        }
    });
    (paths(parts[1]), cases.collect())
}

/// Makes a context with an ignore file. What others lie in is a folder.
fn lay_out(dir: &Path, context: &[String], ignored: &str) {
    for path in context {
        let is_folder = context
            .iter()
            .any(|other| other.starts_with(&format!("{path}/")));
        let path = dir.join(path);
        if is_folder {
            fs::create_dir_all(path).unwrap();
        } else {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
    }
    fs::write(dir.join(".dockerignore"), ignored).unwrap();
}

/// What of the context is not in a folder of the image.
fn missing(files: &LayeredRoot, folder: &str, context: &[String]) -> Vec<String> {
    let is_missing = |path: &&String| {
        let path = format!("/{folder}/{path}");
        files.lookup_no_follow(&path).is_none()
    };
    context.iter().filter(is_missing).cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn patterns_leave_out_what_dockers_do() {
    let bench = Bench::new().await;
    let (context, cases) = cases();
    let mut folders: BTreeMap<String, PathBuf> = BTreeMap::new();
    let mut attributes = Vec::new();
    // With another escape character, a backslash is the pattern's.
    let mut dockerfile = "# escape=`\nFROM busybox\n".to_owned();
    for (number, case) in cases.iter().enumerate() {
        let name = format!("ignored{number}");
        let dir = bench.dir.path().join(&name);
        lay_out(&dir, &context, &case.pattern);
        dockerfile += &format!(
            "COPY --exclude=\"{}\" . /excluded{number}/\nCOPY --from={name} . /{name}/\n",
            case.pattern
        );
        attributes.push((format!("context:{name}"), format!("local:{name}")));
        folders.insert(name, dir);
    }
    let dir = bench.dir.path().join("context");
    lay_out(&dir, &context, "");
    fs::write(dir.join("Dockerfile"), dockerfile).unwrap();
    for name in ["context", "dockerfile"] {
        folders.insert(name.to_owned(), dir.clone());
    }
    let client = FolderClient {
        folders,
        ..FolderClient::default()
    };
    let attributes: Vec<(&str, &str)> = attributes
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect();
    let built = bench.build_with(client, request("t", &attributes)).await;
    assert!(built.result.is_ok(), "{:?}", built.result);
    let files = bench.files("t");
    for (number, case) in cases.iter().enumerate() {
        let excluded = missing(&files, &format!("excluded{number}"), &context);
        assert_eq!(excluded, case.excluded, "--exclude={:?}", case.pattern);
        // There a slash at the beginning means the context.
        if !case.pattern.starts_with('/') {
            let ignored = missing(&files, &format!("ignored{number}"), &context);
            assert_eq!(ignored, case.excluded, "{:?} is ignored", case.pattern);
        }
    }
}
