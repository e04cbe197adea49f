//! Removes a deleted manifest from every node. Until all have confirmed that, a record hides it at all endpoints.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use skep_client::{Client, ImageSender};
use skep_image::{Images, OWN_REGISTRY, Repository};
use skep_manager::RecordClient;
use skep_node::SwarmNode;
use skep_objects::swarmkit::node_status::State;
use skep_store::Watch;
use skep_store::records::{Json, Record};

const NODE_TIMEOUT: Duration = Duration::from_secs(10);

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The record's name is `team/web@sha256:…`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deletion {
    /// Differs if the manifest is pushed and deleted again.
    id: String,
}

impl Record for Deletion {
    const KIND: &str = "skep.registry-deletion";
    type Encoding = Json;
}

impl Deletion {
    pub fn new() -> Self {
        Self {
            id: skep_objects::ids::new_hex_id(),
        }
    }

    pub fn key(repository: &str, digest: &str) -> String {
        format!("{repository}@{digest}")
    }

    /// Removes the manifest here, the replicas on other nodes, and then the record. What was pushed to another endpoint
    /// is removed by that one.
    async fn complete(
        &self,
        key: &str,
        images: &Images,
        node: &SwarmNode,
        client: &Client,
    ) -> Result<()> {
        let (path, digest) = key.split_once('@').ok_or("its record names no digest")?;
        let (name, records) = (
            format!("{OWN_REGISTRY}/{path}"),
            RecordClient::<Self>::new(node.control()?),
        );
        // A new push removes the record, and then stores the manifest with a later time.
        let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
        if !self.is_current(&records, key).await? {
            return Ok(());
        }
        let is_gone = images.remove_pushed(&name, |it: &mut Repository| {
            match it.manifests.get(digest) {
                Some(manifest) => manifest.pushed < now && it.remove_manifest(digest),
                None => true,
            }
        })?;
        let mut failure = (!is_gone).then(|| "it was pushed within the last second".to_owned());
        let (view, own) = (node.view()?, node.node_id());
        let others = view
            .nodes()
            .filter(|it| Some(&it.id) != own.as_ref() && !it.runs_dockerd());
        let (ready, down): (Vec<_>, Vec<_>) = others.partition(|it| {
            it.status
                .as_ref()
                .is_some_and(|it| it.state() == State::Ready)
        });
        failure = down
            .first()
            .map(|it| format!("node {} is down", it.id))
            .or(failure);
        let others: Vec<String> = ready.iter().map(|it| it.id.clone()).collect();
        // Until an endpoint has removed its manifest, it may replicate it to a node that was checked before.
        for (number, other) in others.iter().chain(&others).enumerate() {
            if number == others.len() && failure.is_some() {
                break;
            }
            if !self.is_current(&records, key).await? {
                return Ok(());
            }
            let removed =
                tokio::time::timeout(NODE_TIMEOUT, remove_from(client, other, path, digest)).await;
            if let Err(error) = removed.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                failure = Some(format!("node {other}: {error}"));
            }
        }
        if let Some(failure) = failure {
            return Err(failure.into());
        }
        if self.is_current(&records, key).await? {
            records.remove(key).await?;
        }
        Ok(())
    }

    /// Asks the leader, because this manager's store may lag.
    async fn is_current(&self, records: &RecordClient<Self>, key: &str) -> Result<bool> {
        Ok(records.get(key).await?.as_ref() == Some(self))
    }
}

/// Tries to complete all deletions. Returns the last failure.
pub(crate) async fn complete_all(
    images: &Images,
    node: &SwarmNode,
    client: &Client,
) -> Option<String> {
    let all: Vec<_> = Deletion::with_prefix(&node.view().ok()?, "").collect();
    let mut failure = None;
    for record in all {
        let done = match record {
            Ok((key, deletion)) => {
                let done = deletion.complete(&key, images, node, client).await;
                done.map_err(|error| {
                    format!("the deleted image {key} may still be stored: {error}")
                })
            }
            Err(error) => Err(error.to_string()),
        };
        failure = done.err().or(failure);
    }
    failure
}

/// Waits until a deletion begins or ends, and returns its name.
pub(crate) async fn next_change(store: &mut Option<Watch>) -> String {
    while let Some(watch) = store {
        match watch.recv().await {
            Some(event) => {
                if let Some(name) = Deletion::name_in(&event) {
                    return name.to_owned();
                }
            }
            None => *store = None,
        }
    }
    std::future::pending().await
}

async fn remove_from(client: &Client, node: &str, path: &str, digest: &str) -> Result<()> {
    let prefix = format!("/nodes/{node}/engine");
    let mut there = ImageSender::open(client.another(), &prefix, OWN_REGISTRY, path).await?;
    there.delete_manifest(digest).await?;
    match there.has_manifest(digest).await? {
        true => Err("it is still stored there".into()),
        false => Ok(()),
    }
}
