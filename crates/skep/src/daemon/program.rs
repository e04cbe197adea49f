//! Gives the features the settings, the audit log, a client of the API and access to other nodes.

use std::sync::{Arc, OnceLock, Weak};

use skep_api::{
    ApiError, Call, ChangeKind, Daemon, Program, Response, Result, ServiceChange, Settings,
    lookup::Search,
};
use skep_async_trait::async_trait;
use skep_client::{CliError, Client};
use skep_objects::{api::service::ServiceSpec, swarmkit::Service};

use crate::http::{Api, audit, cluster, server};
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

    fn own_call(&self, call: Call) -> Result<Call<Api>> {
        let starting = || ApiError::unavailable("the daemon is starting");
        Ok(call.with(self.api().ok_or_else(starting)?))
    }
}

#[async_trait]
impl Program for OwnProgram {
    fn client(&self) -> Result<Client, CliError> {
        let client = self.api().map(|api| server::client(&api));
        client.ok_or_else(|| CliError::new("the daemon is starting"))
    }

    fn daemon(&self) -> Result<Arc<Daemon>> {
        let daemon = self.api().map(|api| api.daemon.clone());
        daemon.ok_or_else(|| ApiError::unavailable("the daemon is starting"))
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

    async fn admit(
        &self,
        call: Call,
        kind: ChangeKind,
        spec: ServiceSpec,
        current: Option<Service>,
    ) -> Result<ServiceChange> {
        cluster::admission::admit(self.own_call(call)?, kind, spec, current).await
    }

    async fn forward(&self, call: Call, node: &str, path: &str) -> Result<Response> {
        cluster::engines::forward(self.own_call(call)?, node, path).await
    }

    async fn volume_node(&self, api: &Daemon, name: &str, among: Search) -> Result<Option<String>> {
        skep_replication_leader::volume_nodes::find(api, name, among).await
    }
}
