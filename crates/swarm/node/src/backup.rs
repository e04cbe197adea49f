//! Writes a swarm's state to a backup and restores it, and fetches the credentials of volume backups.

use std::time::Duration;

use skep_manager::backup::{self, Header, Restoration};
use skep_objects::api::swarm::InitRequest;
use skep_rpc::Kek;
use skep_rpc::skep_v1::backup_secrets_client::BackupSecretsClient;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tracing::info;

use crate::error::SwarmError;
use crate::{SwarmNode, request};

/// How long managers may take to provide a secret: longer than an election.
const SECRET_TIMEOUT: Duration = Duration::from_secs(20);
/// How long one of them may take, and the pause before the next.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_DELAY: Duration = Duration::from_millis(250);

impl SwarmNode {
    /// The content of a secret that a volume of this node names for its backups, or why there is none.
    pub async fn backup_secret(&self, name: &str) -> Result<Vec<u8>, String> {
        let begun = tokio::time::Instant::now();
        for attempt in (0..).take_while(|_| begun.elapsed() < SECRET_TIMEOUT) {
            let ask = async {
                let mut client = BackupSecretsClient::new(self.channel(attempt).await?);
                Ok::<_, SwarmError>(client.get(name.to_owned()).await)
            };
            match tokio::time::timeout(ATTEMPT_TIMEOUT, ask).await {
                Ok(Ok(Ok(content))) => return Ok(content.into_inner()),
                Ok(Ok(Err(status))) if status.code() != tonic::Code::Unavailable => {
                    return Err(status.message().to_owned());
                }
                Ok(Err(SwarmError::NotMember)) => return Err("this node is in no swarm".to_owned()),
                _ => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
        Err("the managers do not answer".to_owned())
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
        let sealed = tokio::task::spawn_blocking(move || backup::seal(&header, &snapshot, &kek));
        let file = sealed.await.map_err(|e| SwarmError::Ended(e.to_string()))?;
        info!(bytes = file.len(), version = index, "swarm backup created");
        Ok((file, made))
    }

    /// Creates a swarm with this node as its only manager from a backup. Returns the node's id.
    pub async fn restore(
        &self,
        file: &[u8],
        key: &str,
        request: InitRequest,
    ) -> Result<String, SwarmError> {
        let _change = self.inner.change.lock().await;
        self.refuse_member()?;
        let (header, snapshot) = backup::open(file, &parse(key)?)?;
        let restoration = Restoration::prepare(snapshot)?;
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
