//! The containers with routing labels that nodes have reported. They are stored, so that a new leader's first table has
//! their routes.

use serde::{Deserialize, Serialize};
use skep_routes::RoutedContainer;
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{Store, Tx};

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeContainers {
    pub node: String,
    pub containers: Vec<RoutedContainer>,
}

impl Record for NodeContainers {
    const KIND: &str = "skep.routed-containers";
    type Encoding = Json;
}

impl NamedRecord for NodeContainers {
    fn name(&self) -> String {
        format!("routed-containers-{}", self.node)
    }
}

/// Stores a node's report. An empty one means no change. Returns whether it has succeeded.
pub(super) async fn note(store: &Store, node: &str, json: &str) -> bool {
    if json.is_empty() {
        return true;
    }
    let stored = async {
        let report = NodeContainers {
            node: node.to_owned(),
            containers: serde_json::from_str(json).map_err(|error| error.to_string())?,
        };
        if report.containers.is_empty() && !NodeContainers::exists(&store.view(), &report.name()) {
            return Ok(());
        }
        let write = |tx: &mut Tx| match report.containers.is_empty() {
            true => report.remove(tx),
            false => report.put(tx),
        };
        store.update(write).await.map_err(|error| error.to_string())
    };
    if let Err(error) = stored.await {
        tracing::warn!(
            node.id = node,
            error,
            "storing a node's routed containers failed"
        );
        return false;
    }
    true
}
