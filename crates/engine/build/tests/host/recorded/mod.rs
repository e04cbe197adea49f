//! Images as dockerd builds them, file by file. `recorded/*.txt` has Dockerfiles, and what dockerd made of them.
//! Each is written for this test: text of other projects does not belong here.
//!
//! `SKEP_RECORD=/usr/bin/docker cargo xtask quick skep-build recorded` has a dockerd record again what is
//! right, one that keeps its images in containerd's store, as new ones do. `SKEP_CASE=mounts` takes only cases of that
//! name.

mod case;
mod docker;
mod listing;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use futures::StreamExt as _;
use skep_build::BuildRequest;
use skep_build::plan::{BuildOptions, KnownImages, PlanError, compile};
use skep_dockerfile::Dockerfile;

use crate::base;
use crate::bench::{Bench, request};
use crate::client::FolderClient;
use case::Case;
use docker::Docker;
use listing::Files;

/// Cases of this file are what others begin with.
const BASES: &str = "bases";
/// So many are built at once.
const AT_ONCE: usize = 8;

fn files() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/host/recorded");
    let files = std::fs::read_dir(dir).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> = files
        .filter(|path| path.extension().is_some_and(|name| name == "txt"))
        .collect();
    files.sort_by_key(|path| (path.file_stem() != Some(BASES.as_ref()), path.clone()));
    files
}

/// What must be there before a case can be built.
fn images(case: &Case) -> Vec<String> {
    let file = Dockerfile::parse(&case.dockerfile());
    let file = file.unwrap_or_else(|why| panic!("{}: {why}", case.name));
    let mut options = BuildOptions::default();
    for (key, value) in case.options.clone() {
        match key == "target" {
            true => options.target = value,
            false => drop(options.arguments.insert(key, value)),
        }
    }
    match compile(&file, &options, &KnownImages::new()) {
        Err(PlanError::Missing(images)) => images.into_iter().map(|image| image.name).collect(),
        _ => Vec::new(),
    }
}

fn build_request(case: &Case, name: &str) -> BuildRequest {
    let mut build_request = request(name, &[]);
    let options = case.options.iter().map(|(key, value)| {
        let key = match key == "target" {
            true => key.clone(),
            false => format!("build-arg:{key}"),
        };
        (key, value.clone())
    });
    build_request.attributes.extend(options);
    build_request
}

/// What stands for an image: one of [`BASES`] by the end of its name.
fn stand_in(image: &str, bases: &BTreeSet<String>) -> String {
    let name = image.rsplit('/').next().unwrap_or_default();
    let name = name.split([':', '@']).next().unwrap_or_default();
    match bases.contains(name) {
        true => format!("base-{name}"),
        false => "busybox".to_owned(),
    }
}

/// What comes of a case here.
async fn build(bench: &Bench, case: &Case, base: &Files) -> Vec<String> {
    let name = image_of(case);
    let context = bench.dir.path().join(format!("context-{}", case.name));
    case.lay_out(&context);
    let client = FolderClient {
        folders: [("context".to_owned(), context)].into(),
        secrets: [("token".to_owned(), b"t0ken".to_vec())].into(),
        ..FolderClient::default()
    };
    let built = bench.build_with(client, build_request(case, &name)).await;
    if let Err(error) = &built.result {
        return vec![format!("{error}\n{}", built.output())];
    }
    let mut listed = listing::changes(base, &listing::of_layers(&bench.files(&name)));
    let config = serde_json::to_value(&bench.image(&name).config).unwrap();
    listed.extend(listing::configuration(&config));
    listed
}

fn image_of(case: &Case) -> String {
    format!("base-{}", case.name)
}

/// What one has and the other has not.
fn differences(case: &Case, found: &[String]) -> Option<String> {
    let lines = |sign: &str, one: &[String], other: &[String]| {
        let lines = one.iter().filter(|line| !other.contains(line));
        lines
            .map(|line| format!("  {sign} {line}\n"))
            .collect::<String>()
    };
    let (more, less) = (
        lines("+", found, &case.expected),
        lines("-", &case.expected, found),
    );
    let listed = more + &less;
    (!listed.is_empty()).then(|| format!("{}:\n{listed}", case.name))
}

#[tokio::test(flavor = "multi_thread")]
async fn images_are_as_recorded_from_dockerd() {
    let bench = Bench::new().await;
    let recorder = Docker::from_env();
    let archive = base::image();
    let base = listing::of_archive(&archive[..]);
    if let Some(docker) = &recorder {
        docker.import(&archive, "busybox");
    }
    let only = std::env::var("SKEP_CASE").unwrap_or_default();
    let (mut bases, mut wrong, mut count) = (BTreeSet::new(), Vec::new(), 0);
    for path in files() {
        let is_base = path.file_stem() == Some(BASES.as_ref());
        let mut cases = case::read(&std::fs::read_to_string(&path).unwrap());
        let is_meant = |case: &Case| is_base || case.name.contains(&only);
        for case in cases.iter_mut().filter(|case| is_meant(case)) {
            for image in images(case) {
                let own = stand_in(&image, &bases);
                if own == image {
                    continue;
                }
                let name = image.parse().unwrap();
                bench.engine.images().tag(&own, &name).unwrap();
                if let Some(docker) = &recorder {
                    docker.tag(&own, &image);
                }
            }
            if let Some(docker) = &recorder {
                match docker.build(case, &image_of(case), &base) {
                    Ok(expected) => case.expected = expected,
                    Err(why) => wrong.push(why),
                }
            }
            if is_base {
                bases.insert(case.name.clone());
                let found = build(&bench, case, &base).await;
                wrong.extend(differences(case, &found));
            }
        }
        if recorder.is_some() {
            let text: String = cases.iter().map(Case::write).collect();
            std::fs::write(&path, text).unwrap();
        }
        cases.retain(is_meant);
        count += cases.len();
        if !is_base {
            let built = cases.iter().map(async |case| {
                let found = build(&bench, case, &base).await;
                differences(case, &found)
            });
            let built = futures::stream::iter(built).buffered(AT_ONCE);
            wrong.extend(
                built
                    .filter_map(async |listed| listed)
                    .collect::<Vec<_>>()
                    .await,
            );
        }
    }
    eprintln!("{count} Dockerfiles");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
