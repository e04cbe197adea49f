//! Gives the features the settings, the audit log and a client of the API.

use std::sync::{Arc, OnceLock, Weak};

use skep_api::{Program, Settings};
use skep_async_trait::async_trait;
use skep_client::{CliError, Client};

use crate::http::{Api, audit, server};
use crate::observe::Facts;

#[derive(Debug)]
pub struct OwnProgram {
    pub(super) facts: Arc<Facts>,
    /// The API is built after the swarm node, which has the features.
    pub(super) api: OnceLock<Weak<Api>>,
}

impl OwnProgram {
    /// `None` while the daemon starts.
    pub(super) fn api(&self) -> Option<Arc<Api>> {
        self.api.get().and_then(Weak::upgrade)
    }
}

#[async_trait]
impl Program for OwnProgram {
    fn client(&self) -> Result<Client, CliError> {
        let client = self.api().map(|api| server::client(&api));
        client.ok_or_else(|| CliError::new("the daemon is starting"))
    }

    fn settings(&self) -> Settings {
        let config = self.facts.config();
        Settings {
            prefer_local_images: config.prefer_local_images,
            allows_remote_upgrade: config.allows_remote_upgrade,
            stop_containers: config.stop_containers,
        }
    }

    async fn audit(&self, what: String, result: String) {
        let root = self.facts.config().engine.data_root.clone();
        audit::record(&root, ("skep".into(), "leader".into()), what, result).await;
    }
}
