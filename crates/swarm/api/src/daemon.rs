//! The parts of the daemon that the routes of features use.

use std::fmt::Debug;
use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_client::{CliError, Client};
use skep_engine::Engine;
use skep_image::{Images, RegistryAuth};
use skep_node::SwarmNode;
use skep_objects::{api::service::ServiceSpec, swarmkit::Service};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use crate::call::Response;
use crate::control::Manager;
use crate::error::{ApiError, Result};
use crate::lookup::Search;
use crate::service_change::{ChangeKind, ServiceChange};

/// A request, by default within the route of a feature.
pub type Call<A = Daemon> = crate::call::Call<A>;

/// What only the assembled program can provide.
#[async_trait]
pub trait Program: Debug + Send + Sync {
    /// A client of this process's own API. An error while the daemon starts.
    fn client(&self) -> Result<Client, CliError>;

    /// For leader services, which are registered before it exists. An error while the daemon starts.
    fn daemon(&self) -> Result<Arc<Daemon>>;

    /// The current values, which a reload may change.
    fn settings(&self) -> Settings;

    /// Records an action that the leader took by itself.
    async fn audit(&self, what: String, result: String);

    /// Checks and completes a spec as the creation or update of a service does.
    async fn admit(
        &self,
        call: Call,
        kind: ChangeKind,
        spec: ServiceSpec,
        current: Option<Service>,
    ) -> Result<ServiceChange>;

    /// Passes a request on to a node. `path` has the query, and no version.
    async fn forward(&self, call: Call, node: &str, path: &str) -> Result<Response>;

    /// The id of the node that has a volume, if that is another one.
    async fn volume_node(&self, api: &Daemon, name: &str, among: Search) -> Result<Option<String>>;
}

/// The daemon's settings that features read.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub prefer_local_images: bool,
    pub allows_remote_upgrade: bool,
    pub stop_containers: bool,
}

#[derive(Debug)]
pub struct Daemon {
    pub engine: Engine,
    pub swarm: SwarmNode,
    pub program: Arc<dyn Program>,
    /// Cancelled when the daemon begins to shut down.
    pub stopping: CancellationToken,
    pub(crate) state: http::Extensions,
}

impl Daemon {
    /// The control API, or why this node has none.
    pub fn manager(&self) -> Result<Manager> {
        Ok(self.swarm.control()?)
    }

    /// A gRPC channel to this node's manager, which forwards calls to the leader. [`crate::call_leader`] repeats a call
    /// during an election.
    pub fn leader(&self) -> Result<Channel> {
        let channel = skep_rpc::connect_local(&self.swarm.local_dialer()?);
        channel.map_err(|error| ApiError::unavailable(error.to_string()))
    }

    pub fn images(&self) -> &Images {
        self.engine.images()
    }

    /// Credentials to read an image with: the given ones, and then those that the swarm has for its registry.
    pub fn pull_auth(&self, given: RegistryAuth, image: &str) -> RegistryAuth {
        let stored = self.swarm.registry_credentials(image).unwrap_or_default();
        given.followed_by(&RegistryAuth::decode(&stored).unwrap_or_default())
    }

    /// For state that needs the engine, which a feature lacks at its registration.
    pub fn add_state<T: Send + Sync + 'static>(&mut self, state: T) {
        self.state.insert(Arc::new(state));
    }

    /// The state that was added for a feature.
    pub fn state<T: Send + Sync + 'static>(&self) -> Result<Arc<T>> {
        let missing =
            || ApiError::internal(format!("{} is not registered", std::any::type_name::<T>()));
        self.state.get().cloned().ok_or_else(missing)
    }
}
