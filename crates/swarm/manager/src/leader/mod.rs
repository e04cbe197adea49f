//! The parts of the control plane that run only on the leader. They start and stop together.

mod data_format;
pub mod forced;
pub mod keys;
pub mod roles;
pub mod seed;

use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_objects::swarmkit::WeightedPeer;
use skep_plugin::Plugins;
use skep_rpc::{NodeIdentity, swarmkit::control_server::Control};
use skep_store::Store;
use skep_supervisor::supervise;
use tokio::sync::watch;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::error;

use crate::{
    ca::{reconcile, signing},
    dispatcher::{Dispatcher, known_hosts::KnownHosts},
    endpoints::EndpointTables,
    engines::Engines,
    leader_part::LeaderPart,
    logbroker::LogBroker,
    loops::{LeaderLoops, LoopsConfig},
    network_plugins,
    probes::Probes,
    service::{LeaderServices, Term},
};

pub use roles::MembershipControl;

/// How long to wait for a part to stop.
const PART_STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The parts that gRPC services call. They are empty while this manager does not lead.
#[derive(Debug, Clone)]
pub struct LeaderParts {
    pub dispatcher: LeaderPart<Dispatcher>,
    pub endpoints: LeaderPart<EndpointTables>,
    pub logs: LeaderPart<LogBroker>,
    /// The examination of the nodes' connections.
    pub probes: LeaderPart<Probes>,
    /// The tunnels to the nodes' engines.
    pub engines: LeaderPart<Engines>,
    /// The leader services of features, which hold their own parts.
    pub services: LeaderServices,
}

impl LeaderParts {
    pub fn new(services: LeaderServices) -> Self {
        Self {
            dispatcher: LeaderPart::new("dispatcher"),
            endpoints: LeaderPart::new("endpoint tables"),
            logs: LeaderPart::new("log broker"),
            probes: LeaderPart::new("examination of nodes"),
            engines: LeaderPart::new("tunnels to engines"),
            services,
        }
    }
}

/// The running parts of a leader.
#[derive(Debug)]
pub struct Leader {
    parts: LeaderParts,
    dispatcher: Arc<Dispatcher>,
    endpoints: Arc<EndpointTables>,
    logs: Arc<LogBroker>,
    probes: Arc<Probes>,
    engines: Arc<Engines>,
    loops: LeaderLoops,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Leader {
    /// Starts all parts. The store must be seeded. `takeover` is given if another manager led
    /// until now.
    pub fn start(
        store: &Store,
        identity: &NodeIdentity,
        quorum: Arc<dyn MembershipControl>,
        managers: watch::Receiver<Vec<WeightedPeer>>,
        takeover: Option<Arc<KnownHosts>>,
        parts: LeaderParts,
        plugins: Plugins,
    ) -> Self {
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let probes = Probes::new(store.clone(), managers.clone());
        parts.probes.set(Some(probes.clone()));
        let engines = Engines::new();
        parts.engines.set(Some(engines.clone()));
        parts.services.iter().for_each(|it| it.begin_term(store));
        let node_id = identity.node_id().to_owned();
        let dispatcher = Dispatcher::spawn(
            store.clone(),
            node_id,
            managers,
            Arc::new(identity.dialer().clone()),
            Box::new(parts.services.clone()),
            plugins.clone(),
            takeover,
        );
        let loops = LoopsConfig::new(store);
        let endpoints = EndpointTables::spawn(store, loops.usage.clone());
        parts.endpoints.set(Some(endpoints.clone()));
        let logs = LogBroker::new(store.clone());
        parts.logs.set(Some(logs.clone()));
        parts.dispatcher.set(Some(dispatcher.clone()));
        let loops = LeaderLoops::spawn(store.clone(), loops);
        tasks.spawn(boxed(signing::run(
            store.clone(),
            identity.clone(),
            stop.clone(),
        )));
        tasks.spawn(boxed(reconcile::run(store.clone(), stop.clone())));
        tasks.spawn(boxed(data_format::run(store.clone(), stop.clone())));
        tasks.spawn(boxed(keys::run(store.clone(), stop.clone())));
        tasks.spawn(boxed(roles::run(store.clone(), quorum, stop.clone())));
        tasks.spawn(boxed(network_plugins::run(
            store.clone(),
            plugins,
            stop.clone(),
        )));
        Self {
            parts,
            dispatcher,
            endpoints,
            logs,
            probes,
            engines,
            loops,
            stop,
            tasks,
        }
    }

    /// Runs the leader services of features, until [`Leader::stop`].
    pub fn spawn_services(&self, store: &Store, control: Arc<dyn Control>) {
        let services = &self.parts.services;
        let term = Term {
            node_id: self.dispatcher.node_id.clone(),
            store: store.clone(),
            control,
            engines: self.engines.clone(),
            services: services.clone(),
            stop: self.stop.clone(),
        };
        for service in services.iter() {
            let (service, term) = (service.clone(), term.clone());
            let status = services.supervisor.register(service.name());
            self.tasks.spawn(boxed(async move {
                supervise(&status, &term.stop, || service.run(&term, &status)).await;
            }));
        }
    }

    /// Stops all parts: first those that accept work, then those that do it. A part that does not
    /// stop in time is left running, since the next term must not wait for it.
    pub async fn stop(self) {
        self.parts.dispatcher.set(None);
        self.parts.endpoints.set(None);
        self.parts.logs.set(None);
        self.parts.probes.set(None);
        self.parts.engines.set(None);
        self.parts.services.iter().for_each(|it| it.end_term());
        self.stop.cancel();
        self.tasks.close();
        self.probes.stop();
        self.engines.stop();
        tokio::join!(
            wait_for_part("dispatcher", self.dispatcher.stop()),
            wait_for_part("endpoint tables", self.endpoints.stop()),
            wait_for_part("log broker", self.logs.stop()),
        );
        tokio::join!(
            wait_for_part("loops", self.loops.stop()),
            wait_for_part("certificates, roles, keys and features", self.tasks.wait()),
        );
    }
}

/// Waits for a part to stop, for a limited time.
async fn wait_for_part(part: &'static str, stopping: impl Future<Output = ()>) {
    if tokio::time::timeout(PART_STOP_TIMEOUT, stopping)
        .await
        .is_err()
    {
        error!(
            part,
            "a leader component did not stop in time after leadership ended"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_part_that_hangs_does_not_hold_up_the_end() {
        let waited = wait_for_part("test", std::future::pending());
        assert!(
            tokio::time::timeout(2 * PART_STOP_TIMEOUT, waited)
                .await
                .is_ok()
        );
    }
}
