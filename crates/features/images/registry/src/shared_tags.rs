//! [`SharedTags`]: resolves tags, for a registry with endpoints on several hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use skep_async_trait::async_trait;

use crate::error::RegistryError;

/// Where the tags are. What one host has set, all others see from then on. Repositories are paths, as `team/web`.
#[async_trait]
pub trait SharedTags: Debug + Send + Sync {
    /// The digest that a tag resolves to.
    async fn get(&self, repository: &str, tag: &str) -> Result<Option<String>, RegistryError>;
    /// All tags of a repository, with their digests.
    async fn all(&self, repository: &str) -> Result<BTreeMap<String, String>, RegistryError>;
    /// All repositories that have a tag.
    async fn repositories(&self) -> Result<BTreeSet<String>, RegistryError>;
    async fn set(&self, repository: &str, tag: &str, digest: &str) -> Result<(), RegistryError>;
    /// Returns whether the tag existed.
    async fn remove(&self, repository: &str, tag: &str) -> Result<bool, RegistryError>;

    /// Whether a manifest was deleted, though some host may still store it.
    async fn is_deleted(&self, repository: &str, digest: &str) -> Result<bool, RegistryError>;

    async fn set_deleted(
        &self,
        repository: &str,
        digest: &str,
        is_deleted: bool,
    ) -> Result<(), RegistryError>;
}

/// A referrer is stored under this key instead of a tag. No tag has a colon.
pub(crate) fn referrer(subject: &str, digest: &str) -> String {
    format!("{subject}/{digest}")
}

pub(crate) fn is_tag(name: &str) -> bool {
    !name.contains(':')
}
