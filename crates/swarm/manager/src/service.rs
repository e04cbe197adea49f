//! How a feature plugs into the manager.

use std::fmt::Debug;
use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_objects::problems::{Problem, Subject};
use skep_objects::swarmkit::{Service, Task, UpdateServiceRequest, Volume};
use skep_rpc::swarmkit::control_server::Control;
use skep_store::records::UnreadableRecord;
use skep_store::{Store, StoreObject as _, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle, Supervisor};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::RoutesBuilder;

use crate::control_error::ControlError;
use crate::dispatcher::{Dispatcher, liveness::Restarts};
use crate::engines::Engines;
use crate::leader_part::LeaderPart;
use crate::metrics::MetricFamily;
use crate::pre_deploy::PreDeploy;
use crate::volumes::find_secret;

/// The part of a feature that runs on the leader. It lives as long as the daemon, and keeps what belongs to one term in
/// a [`LeaderPart`]. Only `name` is required.
#[async_trait]
pub trait LeaderService:
    WriteHooks + ReadHooks + Diagnostics + Debug + Send + Sync + 'static
{
    /// What `swarm doctor` and the log call it.
    fn name(&self) -> &'static str;

    /// Adds its gRPC services to the manager's port. Their `.proto` files say who may call them.
    fn add_routes(&self, _routes: &mut RoutesBuilder, _sessions: &Sessions) {}

    /// Called after an election, before any node has a session.
    fn begin_term(&self, _store: &Store) {}

    /// Works until `term.stop` is cancelled. After an error it is called again, with backoff.
    async fn run(&self, term: &Term, _status: &StatusHandle) -> Result<(), ServiceError> {
        term.stop.cancelled().await;
        Ok(())
    }

    /// Runs on every manager, also without a leader, and is dropped when the manager stops.
    async fn run_on_manager(&self, _manager: &LocalManager) {}

    /// The node whose daemon it restarts. Its tasks run, so it is not down while its host answers.
    fn restarting_node<'a>(&self, _view: &'a View) -> Option<&'a str> {
        None
    }

    /// Called when this manager no longer leads.
    fn end_term(&self) {}
}

/// A feature's part in the transactions of the control API.
pub trait WriteHooks {
    /// Only the feature that runs pre-deploy hooks returns something.
    fn pre_deploy(&self) -> Option<&dyn PreDeploy> {
        None
    }

    /// Runs before a client's update of a service. With `true` the feature has taken it over, and it is not applied.
    fn intercept_service_update(
        &self,
        _tx: &mut Tx,
        _stored: &Service,
        _request: &UpdateServiceRequest,
    ) -> Result<bool, ControlError> {
        Ok(false)
    }

    /// Runs in the transaction in which a client has created or updated a service. An error refuses the request.
    fn on_service_change(
        &self,
        _tx: &mut Tx,
        _id: &str,
        _old: Option<&Service>,
    ) -> Result<(), ControlError> {
        Ok(())
    }

    /// Runs in the transaction that removes a service.
    fn on_service_removal(&self, _tx: &mut Tx, _service: &Service) -> Result<(), TxError> {
        Ok(())
    }

    /// Runs in the transaction that has changed the swarm's settings.
    fn on_swarm_update(&self, _tx: &mut Tx) -> Result<(), TxError> {
        Ok(())
    }

    /// Runs before a client promotes the node with this id. An error refuses the request.
    fn check_promotion(&self, _view: &View, _node: &str) -> Result<(), ControlError> {
        Ok(())
    }

    /// The secrets and configs that it reads because a label names them. They cannot be removed. Called on every manager.
    fn references(&self, _view: &View) -> Vec<Reference> {
        Vec::new()
    }
}

/// What a feature adds to the responses of the control API.
pub trait ReadHooks {
    /// Whether an intercepted update is still to be applied. Until then, no task of the service counts as up to date.
    fn has_pending_update(&self, _view: &View, _service: &str) -> bool {
        false
    }

    /// Adds information to a service before it is returned to a client.
    fn describe_service(&self, _view: &View, _service: &mut Service) {}

    /// Adds information to a volume before it is returned to a client.
    fn describe_volume(&self, _volume: &mut Volume) {}

    /// What `docker service ps` shows as the error of a task that runs.
    fn task_warning(&self, _task: &Task) -> Option<String> {
        None
    }
}

/// What a feature reports to operators.
pub trait Diagnostics {
    /// For `swarm doctor`, the dashboard and alerts. Called on every manager, also on followers.
    fn problems(&self, _view: &View) -> Vec<Problem> {
        Vec::new()
    }

    /// The same for problems that are known only in the leader's memory. Followers get them from the leader.
    fn leader_problems(&self) -> Vec<Problem> {
        Vec::new()
    }

    /// Its records that cannot be decoded. Called on every manager, also on followers.
    fn unreadable_records(&self, _view: &View) -> Vec<UnreadableRecord> {
        Vec::new()
    }

    /// Called on every manager, also on followers.
    fn metrics(&self) -> Vec<MetricFamily> {
        Vec::new()
    }
}

/// A use of a secret or config other than in a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
pub struct Reference {
    /// The id of the version that is read, so that superseded versions can be removed.
    pub id: String,
    /// Of the kind `services`, `volumes`, `nodes` or `settings`.
    pub user: Subject,
}

impl Reference {
    #[must_use]
    pub fn new(id: &str, user: Subject) -> Self {
        let id = id.to_owned();
        Self { id, user }
    }

    /// A use by a label of the swarm. Operators know it by its flag.
    #[must_use]
    pub fn by_setting(id: &str, label: &str) -> Self {
        let flag = skep_objects::labels::find(label).map_or(label, |it| it.flag);
        Self::new(id, Subject::new("settings", label, &format!("--{flag}")))
    }
}

/// The leader services of a daemon. A cheap clone.
#[derive(Debug, Clone, Default)]
pub struct LeaderServices {
    pub(crate) supervisor: Supervisor,
    all: Arc<[Arc<dyn LeaderService>]>,
}

/// What a service has while this manager leads.
#[derive(Clone)]
pub struct Term {
    /// The leader's node.
    pub node_id: String,
    pub store: Store,
    /// The control API, which also knows which managers are reachable.
    pub control: Arc<dyn Control>,
    /// The nodes' engines, and their load.
    pub engines: Arc<Engines>,
    pub services: LeaderServices,
    /// Cancelled when the term ends.
    pub stop: CancellationToken,
}

/// What a service has on every manager.
pub struct LocalManager {
    /// It may be behind the leader's.
    pub store: Store,
    pub node_id: String,
    /// The diagnosis for an operator, or `None` while this manager has a leader.
    pub why_leaderless: Box<dyn Fn() -> Option<String> + Send + Sync>,
}

/// The nodes' sessions with the dispatcher.
#[derive(Debug, Clone)]
pub struct Sessions(pub(crate) LeaderPart<Dispatcher>);

impl LeaderServices {
    pub fn new(supervisor: Supervisor, all: Vec<Arc<dyn LeaderService>>) -> Self {
        let all = all.into();
        Self { supervisor, all }
    }

    /// The references of all features, and those of cluster volumes, whose driver needs their secrets to delete them.
    #[must_use]
    pub fn references(&self, view: &View) -> Vec<Reference> {
        let mut all: Vec<_> = self.iter().flat_map(|it| it.references(view)).collect();
        for volume in view.volumes() {
            let wanted = volume.spec.iter().flat_map(|spec| &spec.secrets);
            for secret in wanted.filter_map(|it| find_secret(view, &it.secret)) {
                let user = Subject::new("volumes", &volume.id, volume.name());
                all.push(Reference::new(&secret.id, user));
            }
        }
        all.sort();
        all.dedup();
        all
    }

    pub fn pre_deploy(&self) -> Result<&dyn PreDeploy, ControlError> {
        let found = self.iter().find_map(|it| it.pre_deploy());
        found.ok_or_else(|| ControlError::Unimplemented("this manager runs no hooks".to_owned()))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<dyn LeaderService>> {
        self.all.iter()
    }
}

impl Restarts for LeaderServices {
    fn node<'a>(&self, view: &'a View) -> Option<&'a str> {
        self.iter().find_map(|it| it.restarting_node(view))
    }
}

impl Debug for Term {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Term").finish_non_exhaustive()
    }
}

impl Debug for LocalManager {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalManager").finish_non_exhaustive()
    }
}

impl Sessions {
    /// Checks that this is the node's session. The token is cancelled when that ends.
    pub fn check(&self, node: &str, session: &str) -> Result<CancellationToken, Status> {
        Ok(self.0.get()?.session(node, session)?.ended)
    }
}
