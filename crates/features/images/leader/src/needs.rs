//! Which image a task runs, by the names that a node knows an image by.

use std::collections::BTreeSet;

use skep_manager::support::KeptImages;
use skep_objects::copied_files;
use skep_objects::reference::{Reference, is_digest, is_hex_id};
use skep_objects::skep_v1::{UnneededImage, UnusedImage};
use skep_objects::swarmkit::TaskSpec;
use skep_store::View;
use skep_store::records::{Record as _, UnreadableRecord};

/// The image of a task as its spec names it, and those with its project's files. Not all tasks have one.
pub(super) fn images_of(spec: &TaskSpec) -> impl Iterator<Item = String> {
    spec.container_spec()
        .into_iter()
        .flat_map(copied_files::images)
}

/// Pairs of a service's name and an image that it runs, waits for, or may roll back to.
pub(super) fn needed_images(view: &View) -> Result<Vec<(String, String)>, UnreadableRecord> {
    let records = KeptImages::all(view).collect::<Result<Vec<_>, _>>()?;
    let kept: BTreeSet<_> = records.into_iter().flat_map(|it| it.images).collect();
    let specs = view
        .services()
        .flat_map(|service| service.spec.iter().chain(&service.previous_spec));
    let named = specs.flat_map(|spec| {
        let name = spec.annotations.as_ref().map_or("", |own| &own.name);
        let images = spec.task.as_deref().into_iter().flat_map(images_of);
        images.map(move |image| (name.to_owned(), image))
    });
    Ok(named.chain(kept).collect())
}

/// Those of a node's images that nothing in the store names.
pub(super) fn unneeded_images(
    view: &View,
    images: &[UnusedImage],
) -> Result<Vec<UnneededImage>, UnreadableRecord> {
    let of_services = needed_images(view)?;
    let mut needed = BTreeSet::from_iter(of_services.into_iter().map(|(_, image)| image));
    // After two paused updates, tasks run an image that neither spec has.
    for task in view.tasks() {
        needed.extend(task.spec.as_deref().into_iter().flat_map(images_of));
    }
    Ok(not_among(
        &needed.iter().map(String::as_str).collect(),
        images,
    ))
}

fn not_among(needed: &BTreeSet<&str>, images: &[UnusedImage]) -> Vec<UnneededImage> {
    let repository = |name: &str| Reference::parse(name).ok().map(|it| it.canonical_name());
    let repositories: BTreeSet<_> = needed.iter().copied().map(repository).collect();
    let unneeded = images.iter().filter(|image| {
        let (names, id) = (
            ImageNames::new(&image.names),
            image.id.trim_start_matches("sha256:"),
        );
        !needed
            .iter()
            .any(|it| names.include(it) || id.starts_with(it.trim_start_matches("sha256:")))
    });
    let answers = unneeded.map(|image| {
        let mut pulled = image.names.iter().filter(|it| it.contains('@'));
        UnneededImage {
            id: image.id.clone(),
            is_replaced: pulled.all(|it| repositories.contains(&repository(it))),
        }
    });
    answers.collect()
}

/// What an image is called on a node: by digests, whatever name is before them, and by tags.
#[derive(Debug, Default)]
pub(super) struct ImageNames {
    digests: BTreeSet<String>,
    tags: BTreeSet<String>,
    /// It was pulled or pushed, and so has a digest with a repository.
    has_repository: bool,
}

impl ImageNames {
    /// Names in full form, and digests alone. What is neither is left out.
    pub fn new(names: &[String]) -> Self {
        let mut all = Self::default();
        for name in names {
            all.has_repository |= name.contains('@');
            match digest_in(name) {
                Some(digest) => _ = all.digests.insert(digest),
                None => all.tags.extend(full_tag(name)),
            }
        }
        all
    }

    /// Whether a task's image is this one.
    pub fn include(&self, image: &str) -> bool {
        match digest_in(image) {
            Some(digest) => self.digests.contains(&digest),
            None => full_tag(image).is_some_and(|tag| self.tags.contains(&tag)),
        }
    }

    /// Whether it was built or loaded on the node, and is a task's image under the tag that the task's spec has.
    pub fn has_local_tag_of(&self, image: &str) -> bool {
        let tag = image.split('@').next().and_then(full_tag);
        !self.has_repository && self.include(image) && tag.is_some_and(|it| self.tags.contains(&it))
    }

    pub fn digests(&self) -> impl Iterator<Item = &str> {
        self.digests.iter().map(String::as_str)
    }
}

/// The digest that a name ends with, or consists of.
fn digest_in(name: &str) -> Option<String> {
    let last = name.rsplit('@').next().unwrap_or(name);
    match last {
        digest if is_digest(digest) => Some(digest.to_owned()),
        id if is_hex_id(id) => Some(format!("sha256:{id}")),
        _ => None,
    }
}

fn full_tag(name: &str) -> Option<String> {
    let reference = Reference::parse(name).ok()?;
    Some(reference.or_latest().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unneeded_image_is_replaced_if_its_repository_is_still_needed() {
        let digest = |digit: &str| format!("sha256:{}", digit.repeat(64));
        let images = [UnusedImage {
            id: digest("a"),
            names: vec![format!("docker.io/library/shop@{}", digest("1"))],
            goes: false,
        }];
        for (needed, is_replaced) in [
            (format!("other:1@{}", digest("1")), None),
            ("a".repeat(12), None),
            (format!("shop:2@{}", digest("2")), Some(true)),
            ("other".to_owned(), Some(false)),
        ] {
            let found = not_among(&BTreeSet::from([needed.as_str()]), &images);
            assert_eq!(
                found.first().map(|it| it.is_replaced),
                is_replaced,
                "{needed}"
            );
        }
    }

    #[test]
    fn a_digest_says_what_is_meant_and_a_tag_only_without_one() {
        let digest = |digit: &str| format!("sha256:{}", digit.repeat(64));
        let names = [
            "docker.io/library/shop:latest".to_owned(),
            format!("docker.io/library/shop@{}", digest("1")),
            digest("2"),
        ];
        let names = ImageNames::new(&names);
        for (image, is_meant) in [
            ("shop".to_owned(), true),
            ("shop:2".to_owned(), false),
            (format!("shop:latest@{}", digest("1")), true),
            (format!("other@{}", digest("2")), true),
            (format!("shop:latest@{}", digest("3")), false),
            ("2".repeat(64), true),
            ("Not A Name".to_owned(), false),
        ] {
            assert_eq!(names.include(&image), is_meant, "{image}");
        }
    }

    #[test]
    fn a_tag_is_local_unless_a_registry_has_the_image() {
        let digest = format!("sha256:{}", "1".repeat(64));
        let (tag, image) = (
            "docker.io/library/shop:1".to_owned(),
            format!("shop:1@{digest}"),
        );
        let built = ImageNames::new(&[tag.clone(), digest.clone()]);
        assert!(built.has_local_tag_of(&image));
        assert!(!built.has_local_tag_of(&format!("shop:2@{digest}")));
        assert!(!built.has_local_tag_of(&format!("shop:1@sha256:{}", "2".repeat(64))));
        let pulled = ImageNames::new(&[tag, format!("docker.io/library/shop@{digest}")]);
        assert!(!pulled.has_local_tag_of(&image));
    }
}
