//! Writes a swarm's state to a backup and restores it, and fetches the credentials and policies of volume backups.

use std::sync::Arc;

use skep_agent::Executor;
use skep_manager::backup::{self, Header, Restoration};
use skep_objects::api::swarm::InitRequest;
use skep_objects::recovery::LostNode;
use skep_rpc::Kek;
use skep_rpc::skep_v1::backup_secrets_client::BackupSecretsClient;
use skep_rpc::skep_v1::backup_states_client::BackupStatesClient;
use skep_store::View;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tonic::Status;
use tonic::transport::Channel;
use tracing::info;

use crate::error::SwarmError;
use crate::{SwarmNode, request};

impl SwarmNode {
    /// The content of a secret that a volume of this node names for its backups, or why there is none.
    pub async fn backup_secret(&self, name: &str) -> Result<Vec<u8>, String> {
        let ask = |channel: Channel| {
            let name = name.to_owned();
            async move { BackupSecretsClient::new(channel).get(name).await }
        };
        let answer = self
            .ask_leader(ask)
            .await
            .ok_or("this node is in no swarm")?;
        answer.map_err(|status| status.message().to_owned())
    }

    /// Sends the leader a report on a volume's backups, and returns their state. `None` if this node is in no swarm.
    pub async fn backup_state(&self, report: &[u8]) -> Option<Result<Vec<u8>, Status>> {
        let ask = |channel: Channel| {
            let report = report.to_vec();
            async move { BackupStatesClient::new(channel).exchange(report).await }
        };
        self.ask_leader(ask).await
    }

    /// Returns an encrypted backup of the swarm. The key is the given one, otherwise the swarm's unlock
    /// key, otherwise a new one, which is returned.
    pub async fn backup(&self, key: &str) -> Result<(Vec<u8>, Option<String>), SwarmError> {
        let manager = self.membership().manager()?;
        let unlock_key = manager.unlock_key().borrow().kek.clone();
        let (kek, made) = match (key, unlock_key) {
            ("", Some(unlock_key)) => (unlock_key, None),
            ("", None) => {
                let kek = Kek::generate();
                let text = kek.to_string();
                (kek, Some(text))
            }
            (given, _) => (parse(given)?, None),
        };
        let (snapshot, index) = manager.capture();
        let cluster = snapshot.clusters.first();
        let header = Header {
            cluster_id: cluster.map(|c| c.id.clone()).unwrap_or_default(),
            node_id: self.node_id().unwrap_or_default(),
            created: OffsetDateTime::now_utc()
                .format(&Rfc3339)
                .unwrap_or_default(),
            index,
        };
        // Encrypting a large swarm takes a while.
        let sealed = skep_async::spawn_blocking(move || backup::seal(&header, &snapshot, &kek));
        let file = sealed.await.map_err(|e| SwarmError::Ended(e.to_string()))?;
        info!(bytes = file.len(), version = index, "swarm backup created");
        Ok((file, made))
    }

    /// Returns an encrypted backup of the swarm, and the new key that opens it.
    pub async fn backup_with_new_key(&self) -> Result<(Vec<u8>, String), SwarmError> {
        let key = Kek::generate().to_string();
        Ok((self.backup(&key).await?.0, key))
    }

    /// The swarm in a backup. Nothing is restored.
    pub async fn preview_backup(file: &[u8], key: &str) -> Result<View, SwarmError> {
        let (_, snapshot) = backup::open(file, &parse(key)?)?;
        Ok(Restoration::preview(snapshot).await?)
    }

    /// What runs this node's tasks.
    pub fn executor(&self) -> &Arc<dyn Executor> {
        &self.inner.config.executor
    }

    /// Creates a swarm with this node as its only manager from a backup, without the `lost` nodes. Returns the node's id.
    pub async fn restore(
        &self,
        file: &[u8],
        key: &str,
        request: InitRequest,
        lost: Vec<LostNode>,
    ) -> Result<String, SwarmError> {
        let _change = self.inner.change.lock().await;
        self.refuse_member()?;
        let (header, snapshot) = backup::open(file, &parse(key)?)?;
        let restoration = Restoration::prepare(snapshot, lost)?;
        let mut asked = request::init(&self.inner.config, &request)?;
        asked.new_cluster.root_cert = restoration.root_cert().to_vec();
        asked.new_cluster.root_key = restoration.root_key().to_vec();
        asked.new_cluster.restore = Some(restoration);
        let node = self.found(asked).await?;
        info!(
            cluster.id = header.cluster_id,
            created = header.created,
            "swarm restored from a backup"
        );
        Ok(node)
    }
}

fn parse(key: &str) -> Result<Kek, SwarmError> {
    Kek::parse(key).map_err(|_| {
        SwarmError::Invalid(
            "invalid backup key: use the key that `swarm backup` printed, or the swarm's unlock \
             key; both begin with SWMKEY-1-"
                .to_owned(),
        )
    })
}
