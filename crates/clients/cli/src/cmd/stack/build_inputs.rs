//! Finds the builds of a commit whose inputs have changed.
//!
//! The build cache cannot decide that: a leader that has never built an image gives the same inputs a new digest, which would restart its tasks.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;
use sha2::{Digest as _, Sha256};
use skep_objects::BUILD_INPUTS_LABEL;

use super::services::find;
use crate::cmd::objects::text;
use crate::compose::{Build, Stack};
use crate::error::{CliError, io_text};

/// Returns the builds that are needed, in their order, and labels each built service with the hash of its inputs.
pub(super) fn needed_builds(
    builds: &[Build],
    stack: &mut Stack,
    running: &[Value],
    always_builds: bool,
) -> Result<Vec<Build>, CliError> {
    let mut needed = Vec::new();
    for group in groups(builds) {
        let hash = hash_inputs(&group).map_err(|error| {
            CliError::new(format!("read the files of a build: {}", io_text(&error)))
        })?;
        let mut is_needed = always_builds || hash.is_none();
        for spec in &mut stack.services {
            let image = text(spec, "/TaskTemplate/ContainerSpec/Image");
            if let Some(hash) = &hash
                && group.iter().any(|build| build.image == image)
            {
                is_needed |= find(running, spec)
                    .is_none_or(|service| service["Spec"]["Labels"][BUILD_INPUTS_LABEL] != *hash);
                spec["Labels"][BUILD_INPUTS_LABEL] = hash.clone().into();
            }
        }
        if is_needed {
            needed.extend(group.iter().map(|build| &build.image));
        }
    }
    Ok(builds
        .iter()
        .filter(|build| needed.contains(&&build.image))
        .cloned()
        .collect())
}

/// Builds that use each other's images form a group, because the leader may lack the image that one begins `FROM`.
fn groups(builds: &[Build]) -> Vec<Vec<&Build>> {
    let mut groups: Vec<Vec<&Build>> = Vec::new();
    for build in builds {
        let is_related = |group: &Vec<&Build>| {
            group
                .iter()
                .any(|other| mentions(build, other) || mentions(other, build))
        };
        let (related, others): (Vec<_>, Vec<_>) = groups.into_iter().partition(is_related);
        groups = others;
        groups.push(related.into_iter().flatten().chain([build]).collect());
    }
    groups
}

/// Whether the Dockerfile or a build argument has a word that names the other build's image, with any tag.
fn mentions(build: &Build, other: &Build) -> bool {
    let dockerfile = dockerfile_of(build)
        .and_then(|path| fs::read(path).ok())
        .unwrap_or_default();
    let dockerfile = String::from_utf8_lossy(&dockerfile);
    let texts = build
        .arguments
        .iter()
        .map(String::as_str)
        .chain([&*dockerfile]);
    let is_separator = |letter: char| letter.is_whitespace() || "=,\"'".contains(letter);
    let mut words = texts.flat_map(|text| text.split(is_separator));
    words.any(|word| {
        let named = repository(word.trim_start_matches("docker-image://"));
        other
            .tags
            .iter()
            .chain([&other.image])
            .any(|name| repository(name) == named)
    })
}

/// An image's name without its tag, which may be a variable.
fn repository(image: &str) -> &str {
    match image.rsplit_once(':') {
        Some((name, tag)) if !tag.contains('/') => name,
        _ => image,
    }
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

/// Of the settings, contexts and Dockerfiles. `None` if one of those is not in the checkout.
fn hash_inputs(builds: &[&Build]) -> io::Result<Option<String>> {
    let mut hash = Sha256::new();
    for build in builds {
        hash.update(format!(
            "{:?}",
            (&build.image, &build.tags, &build.arguments)
        ));
        let dockerfiles = build
            .arguments
            .iter()
            .filter_map(|argument| argument.strip_prefix("--file="));
        for path in dockerfiles.chain(build.arguments.last().map(String::as_str)) {
            let Ok(path) = Path::new(path).canonicalize() else {
                return Ok(None);
            };
            hash_tree(&mut hash, path)?;
        }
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
    fn only_builds_that_name_each_other_are_repeated_together() {
        let build = |image: &str, argument: &str| Build {
            image: image.to_owned(),
            tags: Vec::new(),
            arguments: vec![argument.to_owned(), "/nonexistent/db".to_owned()],
            secrets: Default::default(),
        };
        let builds = [
            build("registry.test:5000/base:1", "--pull"),
            build("db", "--pull"),
            build("web", "--build-arg=BASE=registry.test:5000/base:${TAG}"),
        ];
        let names = |group: Vec<&Build>| format!("{group:?}");
        assert_eq!(
            Vec::from_iter(groups(&builds).into_iter().map(names)),
            [r#"["db"]"#, r#"["registry.test:5000/base:1", "web"]"#]
        );
    }
}
