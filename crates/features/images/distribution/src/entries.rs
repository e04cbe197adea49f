//! The manifests and tags of a repository, in the order in which they are replicated.

use std::collections::HashSet;

use skep_image::{PushedManifest, Repository};

/// What a tag or a digest of a repository resolves to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    pub repository: String,
    pub tag_or_digest: String,
    pub digest: String,
}

impl Entry {
    pub fn is_replaced_by(&self, other: &Self) -> bool {
        self.repository == other.repository && self.tag_or_digest == other.tag_or_digest
    }
}

/// What was pushed here itself: manifests before those that name them, and then the tags.
pub(crate) fn own_entries(repository: &Repository) -> Vec<Entry> {
    let (mut order, mut known) = (Vec::new(), HashSet::new());
    let own = |manifest: &PushedManifest| !manifest.is_copy;
    for (digest, manifest) in &repository.manifests {
        if own(manifest) {
            add(repository, digest, &mut order, &mut known);
        }
    }
    let entry = |tag_or_digest: &String, digest: &String| Entry {
        repository: repository.name.clone(),
        tag_or_digest: tag_or_digest.clone(),
        digest: digest.clone(),
    };
    let mut entries: Vec<Entry> = order.iter().map(|digest| entry(digest, digest)).collect();
    // A referrer is listed among the tags as `SUBJECT/DIGEST`. Its manifest names its subject.
    let tags = repository.tags.iter().filter(|(tag, _)| !tag.contains('/'));
    entries.extend(
        tags.filter(|(_, digest)| known.contains(digest))
            .map(|(tag, digest)| entry(tag, digest)),
    );
    entries
}

/// Adds a manifest after everything it references. Digests are derived from content, so there are no cycles.
fn add<'a>(
    repository: &'a Repository,
    digest: &'a String,
    order: &mut Vec<&'a String>,
    known: &mut HashSet<&'a String>,
) {
    // No recursion: clients decide how deeply indexes are nested.
    let mut stack = vec![(digest, false)];
    while let Some((digest, are_children_added)) = stack.pop() {
        if are_children_added {
            order.push(digest);
        } else if let Some(manifest) = repository.manifests.get(digest)
            && known.insert(digest)
        {
            stack.push((digest, true));
            stack.extend(manifest.manifests.iter().rev().map(|child| (child, false)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_comes_after_its_images_and_copies_are_not_copied() {
        let mut repository = Repository::default();
        let manifest = |manifests: &[&str], is_copy| PushedManifest {
            manifests: manifests.iter().map(|it| (*it).to_owned()).collect(),
            is_copy,
            ..PushedManifest::default()
        };
        repository.put_manifest("z", None, manifest(&[], false));
        repository.put_manifest("a", Some("1"), manifest(&["z"], false));
        repository.put_manifest("c", Some("2"), manifest(&[], true));
        repository
            .tags
            .insert("sha256:a/sha256:z".to_owned(), "z".to_owned());
        let entries = own_entries(&repository);
        let names: Vec<&str> = entries.iter().map(|it| it.tag_or_digest.as_str()).collect();
        assert_eq!(names, ["z", "a", "1"]);
    }

    #[test]
    fn indexes_may_be_nested_to_any_depth() {
        let mut repository = Repository::default();
        let name = |level: usize| format!("{level:06}");
        for level in 0..100_000 {
            let index = PushedManifest {
                manifests: vec![name(level + 1)],
                ..PushedManifest::default()
            };
            repository.manifests.insert(name(level), index);
        }
        let digests = own_entries(&repository).into_iter().map(|it| it.digest);
        assert!(digests.eq((0..100_000).rev().map(name)));
    }
}
