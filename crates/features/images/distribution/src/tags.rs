//! The tags of the swarm's registry. The managers store them, so that all endpoints give the same answer, even right
//! after a push to another one.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::StatusCode;
use skep_async_trait::async_trait;
use skep_image::OwnTags;
use skep_images_leader::tags::{Repositories, Tag, by_repository, key, stored};
use skep_manager::RecordClient;
use skep_node::SwarmNode;
use skep_registry::{ErrorCode, RegistryError, SharedTags};
use skep_store::View;
use skep_store::records::Record;
use tonic::Code;

use crate::deletions::Deletion;

type Result<T> = std::result::Result<T, RegistryError>;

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

    fn records<T: Record>(&self) -> Result<RecordClient<T>> {
        self.0.control().map(RecordClient::new).map_err(unavailable)
    }

    /// Without a leader no tag can be set, so this manager's own store has the answer too.
    fn view(&self) -> Result<View> {
        self.0.view().map_err(unavailable)
    }

    async fn record<T: Record>(&self, name: &str) -> Result<Option<T>> {
        match self.records()?.get(name).await {
            Err(status) if status.code() == Code::Unavailable => {
                T::get(&self.view()?, name).map_err(unavailable)
            }
            found => found.map_err(|it| unavailable(it.message())),
        }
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
        let found = self.record::<Tag>(&key(repository, tag)).await?;
        Ok(found.map(|tag| tag.digest))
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
        let removed = self.records::<Tag>()?.remove(&key(repository, tag)).await;
        removed.map_err(|it| unavailable(it.message()))
    }

    async fn is_deleted(&self, repository: &str, digest: &str) -> Result<bool> {
        Ok(self
            .record::<Deletion>(&Deletion::key(repository, digest))
            .await?
            .is_some())
    }

    async fn set_deleted(&self, repository: &str, digest: &str, is_deleted: bool) -> Result<()> {
        let (records, name) = (self.records()?, Deletion::key(repository, digest));
        let done = match is_deleted {
            true => records.put(&name, &Deletion::new()).await,
            false => records.remove(&name).await.map(drop),
        };
        done.map_err(|it| unavailable(it.message()))
    }
}

impl OwnTags for SwarmTags {
    fn digest<'a>(&'a self, repository: &'a str, tag: &'a str) -> BoxFuture<'a, Option<String>> {
        async { self.get(repository, tag).await.ok().flatten() }.boxed()
    }
}

fn unavailable(cause: impl std::fmt::Display) -> RegistryError {
    let text = format!("cannot get the tags from the managers: {cause}");
    RegistryError::new(ErrorCode::Unknown, text).with_status(StatusCode::SERVICE_UNAVAILABLE)
}
