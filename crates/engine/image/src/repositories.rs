//! Repositories of this node's own registry: what was pushed to it, byte for byte, whatever it is.
//!
//! They share the blobs with the images here. A repository is a file in `repositories/`, which is replaced whole.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use super::ImageError;
use super::blobs::digest_of;
use super::index::{Index, read, write};

/// How long a blob waits for a manifest that names it.
const LOOSE_BLOB_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// How long an untagged manifest is kept, because services may still roll back to it.
const UNTAGGED_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// How long it may take until all managers know of a tag.
const NEWS_SECONDS: u64 = 60;

/// What was pushed under one name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repository {
    /// With its registry, as references have it.
    pub name: String,
    /// Digests of manifests.
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    #[serde(default)]
    pub manifests: BTreeMap<String, PushedManifest>,
    /// Blobs that no manifest names yet, and when they came, in seconds since 1970.
    #[serde(default)]
    pub loose_blobs: BTreeMap<String, u64>,
    /// The loose blobs that a client's unfinished push to this node relies on. Replication does not release them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reserved_blobs: BTreeSet<String>,
}

/// A manifest or an index, with what it leads to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushedManifest {
    pub media_type: String,
    pub bytes: u64,
    /// Configuration and layers.
    #[serde(default)]
    pub blobs: Vec<String>,
    /// The manifests that an index names.
    #[serde(default)]
    pub manifests: Vec<String>,
    /// The manifest that this one refers to as its subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// When it was pushed, or a tag last led to it until then, in seconds since 1970.
    #[serde(default)]
    pub pushed: u64,
    /// Whether this is a copy of a manifest that a client pushed to another node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
}

impl Repository {
    pub fn has_blob(&self, digest: &str) -> bool {
        let mut named = self.manifests.values().flat_map(|manifest| &manifest.blobs);
        self.loose_blobs.contains_key(digest) || named.any(|blob| blob == digest)
    }

    pub fn is_empty(&self) -> bool {
        self.manifests.is_empty() && self.loose_blobs.is_empty()
    }

    /// Whether a tag or a digest leads to what a client has pushed to this node itself.
    pub fn is_own(&self, tag_or_digest: &str) -> bool {
        let digest = self.tags.get(tag_or_digest);
        let digest = digest.map_or(tag_or_digest, String::as_str);
        let manifest = self.manifests.get(digest);
        manifest.is_some_and(|manifest| !manifest.is_copy)
    }

    /// Takes in a manifest, and puts a tag on it if there is one.
    pub fn put_manifest(&mut self, digest: &str, tag: Option<&str>, mut manifest: PushedManifest) {
        manifest.pushed = unix_seconds();
        for blob in &manifest.blobs {
            self.release_blob(blob, manifest.is_copy);
        }
        let known = self.manifests.get(digest);
        manifest.is_copy &= known.is_none_or(|known| known.is_copy);
        self.manifests.insert(digest.to_owned(), manifest);
        if let Some(tag) = tag {
            self.remove_tag(tag);
            self.tags.insert(tag.to_owned(), digest.to_owned());
        }
    }

    /// Stops keeping a blob that no manifest may name. Returns whether it did.
    pub fn release_blob(&mut self, digest: &str, is_by_replication: bool) -> bool {
        if is_by_replication && self.reserved_blobs.contains(digest) {
            return false;
        }
        self.reserved_blobs.remove(digest);
        self.loose_blobs.remove(digest).is_some()
    }

    /// Removes a tag; tells whether it was there.
    pub fn remove_tag(&mut self, tag: &str) -> bool {
        let Some(target) = self.tags.remove(tag) else {
            return false;
        };
        self.begin_wait(&target);
        true
    }

    /// Syncs the tags with those on all nodes that have this registry. A tag that was just set here may not yet be
    /// known to the source of that list.
    pub fn follow(&mut self, tags: &BTreeMap<String, String>) {
        let now = unix_seconds();
        let is_new = |digest: &String| {
            let manifest = self.manifests.get(digest);
            manifest.is_some_and(|it| it.pushed + NEWS_SECONDS > now)
        };
        let old = self.tags.iter().filter(|(_, digest)| !is_new(digest));
        let wrong = old.filter(|(tag, digest)| tags.get(*tag) != Some(digest));
        let wrong: Vec<String> = wrong.map(|(tag, _)| tag.clone()).collect();
        for tag in wrong {
            self.remove_tag(&tag);
        }
        for (tag, digest) in tags {
            if !self.tags.contains_key(tag) && self.manifests.contains_key(digest) {
                self.tags.insert(tag.clone(), digest.clone());
            }
        }
    }

    /// Starts the untagged retention period of what this manifest references.
    fn begin_wait(&mut self, digest: &str) {
        let now = unix_seconds();
        for digest in self.led_to([&digest.to_owned()]) {
            if let Some(manifest) = self.manifests.get_mut(&digest) {
                manifest.pushed = now;
            }
        }
    }

    /// Removes a manifest with its tags; tells whether it was there.
    pub fn remove_manifest(&mut self, digest: &str) -> bool {
        self.begin_wait(digest);
        self.tags.retain(|_, target| target != digest);
        self.manifests.remove(digest).is_some()
    }

    /// The manifests whose subject is the given one.
    pub fn referrers<'a>(
        &'a self,
        digest: &'a str,
    ) -> impl Iterator<Item = (&'a String, &'a PushedManifest)> {
        let all = self.manifests.iter();
        all.filter(move |(_, manifest)| manifest.subject.as_deref() == Some(digest))
    }

    pub(super) fn digests(&self) -> impl Iterator<Item = &String> {
        let named = self.manifests.values().flat_map(|manifest| &manifest.blobs);
        let own = self.manifests.keys().chain(self.loose_blobs.keys());
        own.chain(named)
    }

    /// Drops entries that are unreferenced and abandoned; returns whether there were any.
    fn tidy(&mut self, now: u64) -> bool {
        let before = (self.manifests.len(), self.loose_blobs.len());
        let is_young = |since: u64, lifetime: Duration| since + lifetime.as_secs() > now;
        self.loose_blobs
            .retain(|_, since| is_young(*since, LOOSE_BLOB_LIFETIME));
        self.reserved_blobs
            .retain(|blob| self.loose_blobs.contains_key(blob));
        let needed = self.led_to(self.tags.values());
        self.manifests.retain(|digest, manifest| {
            needed.contains(digest) || is_young(manifest.pushed, UNTAGGED_LIFETIME)
        });
        before != (self.manifests.len(), self.loose_blobs.len())
    }

    /// These digests, the manifests that they list as indexes, and the referrers of all of them.
    fn led_to<'a>(&'a self, digests: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let mut todo: Vec<&String> = digests.into_iter().collect();
        while let Some(digest) = todo.pop() {
            if found.insert(digest.clone()) {
                let manifest = self.manifests.get(digest);
                todo.extend(manifest.into_iter().flat_map(|it| &it.manifests));
                todo.extend(self.referrers(digest).map(|(digest, _)| digest));
            }
        }
        found
    }
}

impl Index {
    /// The repositories on disk, and whether each could be read.
    pub(super) fn open_repositories(
        root: &Path,
    ) -> Result<(BTreeMap<String, Repository>, bool), ImageError> {
        let dir = root.join("repositories");
        fs::create_dir_all(&dir).map_err(ImageError::io("create", &dir))?;
        skep_files::remove_unfinished(&dir);
        let (mut found, mut is_whole) = (BTreeMap::new(), true);
        let entries = fs::read_dir(&dir).map_err(ImageError::io("list", &dir))?;
        for entry in entries.flatten() {
            match read::<Repository>(&entry.path()) {
                Ok(Some(repository)) => {
                    found.insert(repository.name.clone(), repository);
                }
                Ok(None) => {}
                Err(error) => {
                    is_whole = false;
                    tracing::error!(%error, "reading the repository of the registry failed; push it again");
                }
            }
        }
        Ok((found, is_whole))
    }

    fn repository_path(&self, name: &str) -> PathBuf {
        let hex = digest_of(name.as_bytes());
        let file = format!("{}.json", hex.trim_start_matches("sha256:"));
        self.root.join("repositories").join(file)
    }

    /// Changes a repository, which need not be there before. An empty one goes. What is in memory changes only if
    /// the disk did.
    pub(super) fn change_repository<T>(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut Repository) -> T,
    ) -> Result<T, ImageError> {
        let old = self.repositories.get(name);
        let mut repository = old.cloned().unwrap_or_else(|| Repository {
            name: name.to_owned(),
            ..Repository::default()
        });
        let changed = change(&mut repository);
        if old == Some(&repository) || (old.is_none() && repository.is_empty()) {
            return Ok(changed);
        }
        let path = self.repository_path(name);
        if repository.is_empty() {
            fs::remove_file(&path).map_err(ImageError::io("remove", path))?;
            self.repositories.remove(name);
        } else {
            write(&path, &repository)?;
            self.repositories.insert(name.to_owned(), repository);
        }
        self.note_change();
        Ok(changed)
    }

    /// Drops what the registry need not keep any longer.
    pub(super) fn tidy_repositories(&mut self) -> Result<(), ImageError> {
        let names: Vec<String> = self.repositories.keys().cloned().collect();
        for name in names {
            self.change_repository(&name, |repository| repository.tidy(unix_seconds()))?;
        }
        Ok(())
    }
}

pub(super) fn unix_seconds() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_follow_what_they_are_on_other_nodes() {
        let mut repository = Repository::default();
        for (digest, tag) in [
            ("a", Some("1")),
            ("b", Some("2")),
            ("c", None),
            ("d", Some("4")),
        ] {
            repository.put_manifest(digest, tag, PushedManifest::default());
            repository.manifests.get_mut(digest).unwrap().pushed = 0;
        }
        repository.put_manifest("new", Some("5"), PushedManifest::default());
        let tags = |tags: &[(&str, &str)]| -> BTreeMap<String, String> {
            let own = tags
                .iter()
                .map(|(tag, digest)| ((*tag).to_owned(), (*digest).to_owned()));
            own.collect()
        };
        // The third was set on another node, the fourth leads to what is not here, and the fifth is not known yet.
        repository.follow(&tags(&[("1", "a"), ("3", "c"), ("4", "elsewhere")]));
        assert_eq!(
            repository.tags,
            tags(&[("1", "a"), ("3", "c"), ("5", "new")])
        );
    }

    #[test]
    fn what_no_tag_leads_to_goes_after_a_week_and_loose_blobs_after_a_day() {
        let manifest = |manifests: &[&str], subject: Option<&str>| PushedManifest {
            manifests: manifests.iter().map(|it| (*it).to_owned()).collect(),
            subject: subject.map(str::to_owned),
            ..PushedManifest::default()
        };
        let mut repository = Repository::default();
        repository.put_manifest("old", Some("1"), manifest(&[], None));
        // Its week begins when it loses its tag.
        repository.manifests.get_mut("old").unwrap().pushed = 0;
        repository.put_manifest("child", None, manifest(&[], None));
        repository.put_manifest("signature", None, manifest(&[], Some("child")));
        repository.put_manifest("index", Some("1"), manifest(&["child"], None));
        repository
            .loose_blobs
            .insert("blob".to_owned(), unix_seconds());
        let left = |repository: &Repository| {
            let manifests: Vec<String> = repository.manifests.keys().cloned().collect();
            (manifests.join(" "), repository.loose_blobs.len())
        };
        let day = 24 * 3600;
        assert!(!repository.tidy(unix_seconds() + day / 2));
        assert!(repository.tidy(unix_seconds() + 2 * day));
        let all = "child index old signature".to_owned();
        assert_eq!(left(&repository), (all, 0));
        assert!(repository.tidy(unix_seconds() + 8 * day));
        assert_eq!(left(&repository).0, "child index signature");
        assert!(repository.remove_manifest("index") && repository.tags.is_empty());
    }
}
