use super::*;
use crate::compose::{LoadOptions, Stack, convert, load};
use crate::error::CliError;

fn stack(more: &str) -> Result<Stack, CliError> {
    let options = LoadOptions {
        text: Some(format!("services:\n  a:\n    image: nginx\n{more}")),
        ..LoadOptions::default()
    };
    convert(&load(&options)?, "s")
}

/// Every way in which a stack file names a file.
fn naming(path: &Path) -> Vec<String> {
    let ways = [
        "    env_file: FILE\n",
        "    env_file: [{path: FILE, format: raw}]\n",
        "    env_file: FILE\nversion: '3.8'\n",
        "    label_file: FILE\n",
        "    security_opt: ['seccomp=FILE']\n",
        "    extends: {file: FILE, service: b}\n",
        "configs:\n  c:\n    file: FILE\n",
        "secrets:\n  c:\n    file: FILE\n",
        "include: [FILE]\n",
        "include: [{path: other.yml, env_file: FILE}]\n",
    ];
    let path = path.to_str().unwrap();
    ways.map(|way| way.replace("FILE", path)).into()
}

#[test]
fn a_file_without_a_caller_reads_nothing_of_this_host() {
    let hidden = |more: &str| without_caller(|| stack(more));
    let plain = hidden("    environment: [\"PATH\", \"B=${PATH:-none}\"]\n").unwrap();
    let env = &plain.services[0]["TaskTemplate"]["ContainerSpec"]["Env"];
    assert!(env.to_string().contains("B=none"), "{env}");
    assert!(!env.to_string().contains("bin"), "{env}");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(".env");
    std::fs::write(&file, "A=${hush").unwrap();
    for more in naming(&file) {
        let error = hidden(&more).unwrap_err();
        assert!(error.message.contains(".env: a stack"), "{more}: {error}");
    }
    // Neither an optional file nor the `.env` of an included project shows that it exists.
    hidden(&format!(
        "    env_file: [{{path: {file:?}, required: false}}]\n"
    ))
    .unwrap();
    let error = hidden(&format!("include: [{:?}]\n", dir.path().join("x"))).unwrap_err();
    assert!(error.message.contains("/x: a stack"), "{error}");
    assert!(read_file(&file).is_ok());
}

#[test]
fn a_file_without_a_caller_has_no_relative_bind_mounts() {
    let with =
        |source: &str| without_caller(|| stack(&format!("    volumes: ['{source}:/app']\n")));
    for source in [".", "./data", "../data", "~/data"] {
        let error = with(source).unwrap_err();
        assert!(
            error.message.contains("use an absolute path"),
            "{source}: {error}"
        );
    }
    with("/srv/data").unwrap();
}

#[test]
fn a_file_that_is_too_large_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(MAX_FILE_BYTES + 1).unwrap();
    for more in naming(file.path()) {
        let error = stack(&more).map(drop).unwrap_err();
        assert!(
            error.message.ends_with("file is larger than 16 MiB"),
            "{more}"
        );
    }
}

#[test]
fn the_loader_reaches_the_host_only_through_this_module() {
    let forbidden = [
        "fs::",
        "std::fs",
        "File::",
        "OpenOptions",
        "env::",
        "std::env",
        "stdin(",
        "process::",
        "exists(",
        "is_file(",
        "is_dir(",
        "is_symlink(",
        "metadata(",
        "canonicalize(",
        "read_dir(",
        "read_link(",
        "skep_files",
        "rustix",
        "nix::",
    ];
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut open = vec![src.join("compose"), src.join("opts")];
    let mut files = 0;
    while let Some(path) = open.pop() {
        if path.file_stem().unwrap() == "tests" {
            continue;
        }
        if path.is_dir() {
            open.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let code = code
            .replace("std::env::consts", "")
            .replace("dotenv::", "")
            .replace("caller::read_stdin(", "");
        let found = forbidden.iter().find(|word| code.contains(**word));
        assert_eq!(found, None, "{} must use `caller`", path.display());
        files += 1;
    }
    assert!(files > 50, "{files}");
}
