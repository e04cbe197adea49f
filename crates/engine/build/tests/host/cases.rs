//! Real-world Dockerfiles, and what comes of them. `cases/*.txt` begins with the Dockerfile; then
//! come files of the context (`--- path`) and what the image must have (`=== path` and its text, or
//! `=== config FIELD` and its JSON).

use std::path::Path;

use serde_json::Value;

use crate::bench::{Bench, request};

/// What the Dockerfiles begin with; all is the same image here.
const BASES: [&str; 20] = [
    "alpine:3.20",
    "centos:7",
    "composer:2",
    "debian:bookworm-slim",
    "eclipse-temurin:21-jre",
    "golang:1.22-alpine",
    "gradle:8",
    "httpd:2.4",
    "maven:3.9-eclipse-temurin-21",
    "mcr.microsoft.com/dotnet/aspnet:8.0",
    "mcr.microsoft.com/dotnet/sdk:8.0",
    "nginx:1.27-alpine",
    "node:20-alpine",
    "node:22",
    "php:8.3-apache",
    "python:3.12-slim",
    "ruby:3.3",
    "rust:1.80",
    "ubuntu:24.04",
    "gcr.io/distroless/static",
];

struct Case<'a> {
    files: Vec<(&'a str, String)>,
    expected: Vec<(&'a str, &'a str)>,
}

fn read(text: &str) -> Case<'_> {
    let mut case = Case {
        files: Vec::new(),
        expected: Vec::new(),
    };
    let mut name = "--- Dockerfile";
    let mut from = 0;
    let mut at = 0;
    let mut ends = Vec::new();
    for line in text.split_inclusive('\n') {
        if line.starts_with("--- ") || line.starts_with("=== ") {
            ends.push((name, &text[from..at]));
            (name, from) = (line.trim_end(), at + line.len());
        }
        at += line.len();
    }
    ends.push((name, &text[from..]));
    for (name, text) in ends {
        match name.split_at(4) {
            ("--- ", path) => case.files.push((path, text.to_owned())),
            (_, path) => case.expected.push((path, text)),
        }
    }
    case
}

#[tokio::test(flavor = "multi_thread")]
async fn dockerfiles_as_users_have_them_build() {
    let bench = Bench::new().await;
    let images = bench.engine.images();
    for base in BASES {
        images.tag("busybox", &base.parse().unwrap()).unwrap();
    }
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/host/cases");
    let mut paths: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    let mut wrong = Vec::new();
    for path in &paths {
        let text = std::fs::read_to_string(path).unwrap();
        let name = path.file_stem().unwrap().to_str().unwrap();
        let mut case = read(&text);
        if name.ends_with("-crlf") {
            case.files[0].1 = case.files[0].1.replace('\n', "\r\n");
        }
        if name.ends_with("-bom") {
            case.files[0].1 = format!("\u{feff}{}", case.files[0].1.trim_end());
        }
        let files: Vec<(&str, &str)> = case
            .files
            .iter()
            .map(|(path, text)| (*path, text.as_str()))
            .collect();
        let mut client = bench.client(&files);
        client.secrets.insert("token".to_owned(), b"t0ken".to_vec());
        let built = bench
            .build_with(client, request(name, &[("build-arg:VERSION", "1.2.3")]))
            .await;
        if let Err(error) = &built.result {
            wrong.push(format!("{name}: {error}\n{}", built.output()));
            continue;
        }
        let (image, tree) = (bench.image(name), bench.files(name));
        for (what, expect) in case.expected {
            let text = |text: &str| Value::String(text.to_owned());
            let (found, expect) = match what.strip_prefix("config ") {
                Some(field) => {
                    let config = image.config.config.clone().unwrap_or_default();
                    let found = config.get(field).cloned().unwrap_or_default();
                    (found, serde_json::from_str(expect).unwrap())
                }
                None => match tree.lookup(what) {
                    Some(path) if path.is_dir() => (text("directory"), text(expect.trim())),
                    Some(_) => (
                        text(&tree.read_to_string(what).unwrap_or_default()),
                        text(expect),
                    ),
                    None => (text("none"), text(expect.trim())),
                },
            };
            if found != expect {
                wrong.push(format!("{name}: {what}: {found}, not {expect}"));
            }
        }
    }
    assert!(paths.len() >= 30, "{} cases", paths.len());
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
