//! The tags of the swarm's registry. The managers store them, so that all endpoints give the same answer, even right
//! after a push to another one.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::StatusCode;
use skep_image::OwnTags;
use skep_manager::RecordClient;
use skep_node::SwarmNode;
use skep_registry::{ErrorCode, RegistryError, SharedTags};
use skep_store::View;
use skep_store::records::{Content, Encoding, Record, UnreadableRecord};
use tonic::Code;

const DIGEST: &str = "digest";

type Result<T> = std::result::Result<T, RegistryError>;

/// Digests by repository and tag.
type Repositories = BTreeMap<String, BTreeMap<String, String>>;

/// The record's name is `team/web:1`, and a label has the digest.
struct Tag {
    digest: String,
}

impl Record for Tag {
    const KIND: &str = "skep.registry-tag";
    type Encoding = Self;
}

impl Encoding<Self> for Tag {
    fn encode(tag: &Self, content: &mut Content) {
        content.labels.insert(DIGEST.to_owned(), tag.digest.clone());
    }

    fn decode(content: &Content) -> std::result::Result<Self, String> {
        let digest = content
            .labels
            .get(DIGEST)
            .ok_or("it has no digest")?
            .clone();
        Ok(Self { digest })
    }
}

#[derive(Clone)]
pub struct SwarmTags(SwarmNode);

impl std::fmt::Debug for SwarmTags {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SwarmTags")
    }
}

impl SwarmTags {
    pub fn new(node: SwarmNode) -> Self {
        Self(node)
    }

    fn records(&self) -> Result<RecordClient<Tag>> {
        self.0.control().map(RecordClient::new).map_err(unavailable)
    }

    /// Without a leader no tag can be set, so this manager's own store has the answer too.
    fn view(&self) -> Result<View> {
        self.0.view().map_err(unavailable)
    }

    async fn with_prefix(&self, prefix: &str) -> Result<Repositories> {
        match self.records()?.with_prefix(prefix).await {
            Err(status) if status.code() == Code::Unavailable => {
                stored(&self.view()?, prefix).map_err(unavailable)
            }
            found => Ok(by_repository(
                found.map_err(|it| unavailable(it.message()))?,
            )),
        }
    }
}

#[async_trait]
impl SharedTags for SwarmTags {
    async fn get(&self, repository: &str, tag: &str) -> Result<Option<String>> {
        let name = key(repository, tag);
        let found = match self.records()?.get(&name).await {
            Err(status) if status.code() == Code::Unavailable => {
                Tag::get(&self.view()?, &name).map_err(unavailable)
            }
            found => found.map_err(|it| unavailable(it.message())),
        };
        Ok(found?.map(|tag| tag.digest))
    }

    async fn all(&self, repository: &str) -> Result<BTreeMap<String, String>> {
        let mut found = self.with_prefix(&format!("{repository}:")).await?;
        Ok(found.remove(repository).unwrap_or_default())
    }

    async fn repositories(&self) -> Result<BTreeSet<String>> {
        Ok(self.with_prefix("").await?.into_keys().collect())
    }

    async fn set(&self, repository: &str, tag: &str, digest: &str) -> Result<()> {
        let (name, digest) = (key(repository, tag), digest.to_owned());
        let stored = self.records()?.put(&name, &Tag { digest }).await;
        stored.map_err(|it| unavailable(it.message()))
    }

    async fn remove(&self, repository: &str, tag: &str) -> Result<bool> {
        let removed = self.records()?.remove(&key(repository, tag)).await;
        removed.map_err(|it| unavailable(it.message()))
    }
}

impl OwnTags for SwarmTags {
    fn digest<'a>(&'a self, repository: &'a str, tag: &'a str) -> BoxFuture<'a, Option<String>> {
        async { self.get(repository, tag).await.ok().flatten() }.boxed()
    }
}

/// The tags in a manager's store whose names begin with `prefix`.
pub fn stored(view: &View, prefix: &str) -> std::result::Result<Repositories, UnreadableRecord> {
    let tags: std::result::Result<_, _> = Tag::with_prefix(view, prefix).collect();
    tags.map(by_repository)
}

fn by_repository(tags: Vec<(String, Tag)>) -> Repositories {
    let mut all = Repositories::new();
    for (name, Tag { digest }) in tags {
        if let Some((repository, tag)) = tag_of(&name) {
            all.entry(repository).or_default().insert(tag, digest);
        }
    }
    all
}

/// Names of records differ by more than the case of letters, and tags need not.
fn key(repository: &str, tag: &str) -> String {
    let mut name = format!("{repository}:");
    for letter in tag.chars() {
        if letter.is_ascii_uppercase() {
            name.push('^');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

fn tag_of(name: &str) -> Option<(String, String)> {
    let (repository, written) = name.split_once(':')?;
    let (mut tag, mut is_upper) = (String::new(), false);
    for letter in written.chars() {
        match letter {
            '^' => is_upper = true,
            letter if std::mem::take(&mut is_upper) => tag.push(letter.to_ascii_uppercase()),
            letter => tag.push(letter),
        }
    }
    Some((repository.to_owned(), tag))
}

fn unavailable(cause: impl std::fmt::Display) -> RegistryError {
    let text = format!("cannot get the tags from the managers: {cause}");
    RegistryError::new(ErrorCode::Unknown, text).with_status(StatusCode::SERVICE_UNAVAILABLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_that_differ_in_case_alone_have_names_of_their_own() {
        for (tag, expect) in [
            ("v1.2-RC", "team/web:v1.2-^r^c"),
            ("v1.2-rc", "team/web:v1.2-rc"),
        ] {
            let name = key("team/web", tag);
            assert_eq!(name, expect);
            let read = tag_of(&name).unwrap();
            assert_eq!(read, ("team/web".to_owned(), tag.to_owned()));
        }
    }
}
