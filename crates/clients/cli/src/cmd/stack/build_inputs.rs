//! Finds the builds of a commit whose inputs have changed, or whose images are lost.
//!
//! The build cache cannot decide that: a leader that has never built an image gives the same inputs a new digest, which would restart its tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;
use sha2::{Digest as _, Sha256};
use skep_objects::BUILD_INPUTS_LABEL;

use super::git_deployment::GitDeployment;
use super::services::{find, runs_image};
use crate::cmd::objects::text;
use crate::compose::{Build, Stack};
use crate::error::{CliError, io_text};

/// A build, and the positions of the earlier steps whose images it uses.
struct Step<'a> {
    build: &'a Build,
    bases: Vec<usize>,
}

/// Returns the builds that are needed, each after its bases, and labels each built service with the hash of its inputs.
pub(super) fn needed_builds(
    builds: &[Build],
    stack: &mut Stack,
    running: &[Value],
    git: &GitDeployment,
) -> Result<Vec<Build>, CliError> {
    let steps = in_order(builds);
    let has_build = |service: &&Value| !git.without_build.contains(text(service, "/Spec/Name"));
    let running = Vec::from_iter(running.iter().filter(has_build).cloned());
    let mut hashes: Vec<Option<String>> = Vec::new();
    // For each needed step, whether it is needed only as a base.
    let mut needed = BTreeMap::new();
    for (position, Step { build, bases }) in steps.iter().enumerate() {
        let of_bases: Option<String> = bases.iter().map(|base| hashes[*base].clone()).collect();
        let hash = match of_bases {
            Some(of_bases) => hash_inputs(build, &of_bases).map_err(|error| {
                CliError::new(format!("read the files of a build: {}", io_text(&error)))
            })?,
            None => None,
        };
        let is_current = hash
            .as_ref()
            .is_some_and(|hash| label_services(stack, &running, &build.image, hash));
        if git.always_builds || !is_current {
            needed.insert(position, false);
        }
        hashes.push(hash);
    }
    // The leader may lack the image of an unchanged base.
    for (position, step) in steps.iter().enumerate().rev() {
        if needed.contains_key(&position) {
            for base in &step.bases {
                needed.entry(*base).or_insert(true);
            }
        }
    }
    let build = |(position, is_only_base): (usize, bool)| Build {
        is_only_base,
        ..steps[position].build.clone()
    };
    Ok(needed.into_iter().map(build).collect())
}

/// Returns whether all services with this image already run a build of the same inputs.
fn label_services(stack: &mut Stack, running: &[Value], image: &str, hash: &str) -> bool {
    let mut is_current = true;
    for spec in &mut stack.services {
        if text(spec, "/TaskTemplate/ContainerSpec/Image") == image {
            is_current &= find(running, spec).is_some_and(|service| {
                service["Spec"]["Labels"][BUILD_INPUTS_LABEL] == hash && runs_image(service, image)
            });
            spec["Labels"][BUILD_INPUTS_LABEL] = hash.into();
        }
    }
    is_current
}

/// Builds that name each other in a circle keep the order of the file.
fn in_order(builds: &[Build]) -> Vec<Step<'_>> {
    let mut pending = Vec::from_iter(builds.iter().map(|build| (build, words_of(build))));
    let mut steps: Vec<Step<'_>> = Vec::new();
    while !pending.is_empty() {
        let is_ready = |(build, words): &(&Build, BTreeSet<String>)| {
            pending
                .iter()
                .all(|(other, _)| other == build || !is_named(other, words))
        };
        let (build, words) = pending.remove(pending.iter().position(is_ready).unwrap_or(0));
        let bases = (0..steps.len())
            .filter(|earlier| is_named(steps[*earlier].build, &words))
            .collect();
        steps.push(Step { build, bases });
    }
    steps
}

/// The words of the Dockerfile and of the build's arguments, as short names of images. A word too many only causes a build too many.
fn words_of(build: &Build) -> BTreeSet<String> {
    let dockerfile = dockerfile_of(build)
        .and_then(|path| fs::read(path).ok())
        .unwrap_or_default();
    let dockerfile = String::from_utf8_lossy(&dockerfile);
    let is_about_images = |line: &&str| {
        let line = line.trim_start().to_lowercase();
        line.starts_with("from") || line.starts_with("arg") || line.contains("from=")
    };
    let joined = dockerfile.replace("\\\r\n", " ").replace("\\\n", " ");
    let arguments = build
        .arguments
        .iter()
        .map(String::as_str)
        .filter(|argument| argument.starts_with("--build-"));
    let is_separator = |letter: char| letter.is_whitespace() || "=,\"'".contains(letter);
    let words = joined
        .lines()
        .filter(is_about_images)
        .chain(arguments)
        .flat_map(|text| text.split(is_separator));
    words.map(|word| short_name(word).to_owned()).collect()
}

fn is_named(build: &Build, words: &BTreeSet<String>) -> bool {
    build
        .tags
        .iter()
        .chain([&build.image])
        .any(|name| words.contains(short_name(name)))
}

/// An image's name without its registry, namespace and tag, which have several spellings and may be variables.
fn short_name(image: &str) -> &str {
    let name = image.rsplit('/').next().unwrap_or_default();
    name.split([':', '@']).next().unwrap_or_default()
}

fn dockerfile_of(build: &Build) -> Option<PathBuf> {
    let named = build
        .arguments
        .iter()
        .find_map(|argument| argument.strip_prefix("--file="));
    named
        .map(PathBuf::from)
        .or_else(|| Some(Path::new(build.arguments.last()?).join("Dockerfile")))
}

/// Of the settings, the context and the Dockerfile. `None` if one of those is not in the checkout.
fn hash_inputs(build: &Build, of_bases: &str) -> io::Result<Option<String>> {
    let mut hash = Sha256::new();
    hash.update(format!(
        "{:?}",
        (&build.image, &build.tags, &build.arguments, of_bases)
    ));
    for path in dockerfile_of(build)
        .into_iter()
        .chain(build.arguments.last().map(PathBuf::from))
    {
        let Ok(path) = path.canonicalize() else {
            return Ok(None);
        };
        hash_tree(&mut hash, path)?;
    }
    Ok(Some(hex::encode(hash.finalize())))
}

fn hash_tree(hash: &mut Sha256, root: PathBuf) -> io::Result<()> {
    let mut pending = vec![root];
    while let Some(path) = pending.pop() {
        let meta = path.symlink_metadata()?;
        hash.update(format!("{path:?} {}\n", meta.mode()));
        if meta.is_dir() {
            let mut children = fs::read_dir(&path)?
                .map(|entry| Ok(entry?.path()))
                .collect::<io::Result<Vec<_>>>()?;
            children.sort();
            pending.extend(children);
        } else if meta.is_file() || meta.is_symlink() {
            hash.update(super::project::digest_of(&path, &meta)?);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_follows_those_that_it_names_in_any_spelling() {
        let build = |image: &str, argument: &str| Build {
            image: image.to_owned(),
            tags: Vec::new(),
            arguments: vec![argument.to_owned(), "/nonexistent/db".to_owned()],
            secrets: BTreeMap::new(),
            is_only_base: false,
        };
        let builds = [
            build("web", "--build-arg=BASE=docker.io/library/base:${TAG}"),
            build("db", "--pull"),
            build("base:1", "--pull"),
        ];
        let steps = in_order(&builds)
            .into_iter()
            .map(|step| (&*step.build.image, step.bases));
        assert_eq!(
            Vec::from_iter(steps),
            [("db", vec![]), ("base:1", vec![]), ("web", vec![1])]
        );
    }
}
