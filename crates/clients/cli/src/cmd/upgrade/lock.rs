//! The lock of an upgrade. It also tells the leader which node restarts, so that this keeps its tasks.

use std::convert::Infallible;

use serde_json::{Value, json};
use skep_objects::labels::UPGRADE_LOCK;
use skep_objects::problems::upgrade::RENEWAL_PERIOD;
use skep_objects::{UPGRADE_NODE_LABEL, UPGRADE_PROGRESS_LABEL};
use tokio::sync::Mutex;

use super::requests::{eventually, timed};
use crate::cmd::objects::text;
use crate::cmd::versioned::Update;
use crate::context::Context;
use crate::error::CliError;

pub(super) struct Lock<'a> {
    context: &'a Context,
    /// Has the config's id, so that a lock which was removed and taken again is not changed.
    path: String,
    spec: Mutex<Value>,
}

fn spec(node: &str, progress: &str) -> Value {
    json!({"Name": UPGRADE_LOCK, "Data": "Cg==", "Labels": {UPGRADE_NODE_LABEL: node, UPGRADE_PROGRESS_LABEL: progress}})
}

impl<'a> Lock<'a> {
    pub async fn take(context: &'a Context) -> Result<Self, CliError> {
        let spec = spec("", "the nodes receive the program");
        let created = context.client.post("/configs/create", &spec).await.map_err(|error| match error.status {
            Some(409) => CliError::new(format!("another upgrade is in progress. If its command was killed: skep config rm {UPGRADE_LOCK}")),
            _ => error,
        })?;
        Ok(Self {
            context,
            path: format!("/configs/{}", text(&created, "/ID")),
            spec: Mutex::new(spec),
        })
    }

    pub async fn set(&self, node: &str, progress: &str) -> Result<(), CliError> {
        *self.spec.lock().await = spec(node, progress);
        eventually(|| self.write())
            .await
            .map_err(|error| CliError::new(format!("renew the upgrade's lock: {}", error.reason())))
    }

    pub async fn keep(&self) -> Infallible {
        loop {
            tokio::time::sleep(RENEWAL_PERIOD).await;
            // The manager may be restarting. The next node is not touched without the lock.
            let _ = timed(self.write()).await;
        }
    }

    async fn write(&self) -> Result<(), CliError> {
        let spec = self.spec.lock().await;
        let stored = self.context.client.get(&self.path).await?;
        Update::of(&self.path, &stored)
            .send(self.context, &spec)
            .await
            .map(drop)
    }

    pub async fn release(&self) -> Result<(), CliError> {
        match eventually(|| self.context.client.delete(&self.path)).await {
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }
}
