//! This node's reverse proxy: routes requests on ports 80 and 443 to services by domain, wherever their tasks run.
//!
//! The managers send routes and certificates; the endpoint tables say where tasks are.
//!
//! - `tables`: merges both into the routing table; `containers`: those outside services that have routes.
//! - `process`: a thread that starts, updates and stops the proxy process; `launch`: how it is started;
//!   `access_log`: the file that it writes; `previous`: the one that it replaces in an upgrade.
//! - `listeners`, `failed_routes`: report routes that do not work, before and after a request fails.

mod access_log;
mod containers;
mod failed_routes;
mod launch;
mod listeners;
mod previous;
mod process;
mod tables;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

use skep_agent::{Executor, ManagerSession, NodeService, ServiceContext, StartNodeService};
use skep_async_trait::async_trait;
use skep_middleware::table::Certificate;
use skep_objects::skep_v1::{EndpointsMessage, FrontAck, FrontCertificate, FrontState};
use skep_rpc::skep_v1::front_client::FrontClient;
use skep_supervisor::{Degradation, StatusHandle};
use tokio::sync::{Mutex, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use containers::Containers;
use listeners::ListenerChecks;
use process::{Served, Update};
use tables::Tables;

/// How long a node that leaves the swarm waits for its reverse proxy to close.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a manager may take to send the first route table.
const TABLE_TIMEOUT: Duration = Duration::from_secs(10);

struct ReverseProxy {
    tables: Mutex<Tables>,
    /// None in tests without an engine.
    listeners: Option<parking_lot::Mutex<ListenerChecks>>,
    /// None if its thread could not be started.
    updates: Option<Arc<mpsc::Sender<Update>>>,
    served: watch::Receiver<Served>,
    /// Nothing is reported before the first listing, or the leader would remove their routes.
    containers: watch::Receiver<Option<Containers>>,
    /// Ends the watch of the containers.
    _alive: watch::Receiver<()>,
    executor: Arc<dyn Executor>,
    status: StatusHandle,
}

/// An open `Front.Watch` call that has delivered its first state.
struct Subscription {
    first: FrontState,
    states: skep_grpc::Streaming<FrontState>,
    acks: tokio::sync::mpsc::Sender<FrontAck>,
}

/// The node service. `dashboard` is the domain of this daemon's dashboard, and the address of its plain HTTP port.
pub fn service(dashboard: Option<(&str, SocketAddr)>) -> StartNodeService {
    let fixed = dashboard.map(Containers::of_dashboard).unwrap_or_default();
    Arc::new(move |context: &ServiceContext<'_>, status: StatusHandle| {
        start(context, status, fixed.clone())
    })
}

/// The proxy process starts with the first route.
fn start(
    context: &ServiceContext<'_>,
    status: StatusHandle,
    fixed: Containers,
) -> Arc<dyn NodeService> {
    let config = context.engine.config();
    let log = config.data_root.join("front/access.log");
    let (serves, served) = watch::channel(Served::default());
    let (publisher, containers) = watch::channel(None);
    let (alive, _alive) = watch::channel(());
    let proxy = Arc::new(ReverseProxy {
        containers,
        _alive,
        tables: Mutex::default(),
        listeners: Some(ListenerChecks::new(context.engine.clone(), status.clone()).into()),
        updates: process::spawn(config.exec_root.clone(), Some(log), serves, status.clone()),
        served,
        executor: Arc::clone(context.executor),
        status,
    });
    let (engine, weak) = (context.engine.clone(), Arc::downgrade(&proxy));
    skep_async::spawn(async move {
        tokio::select! {
            () = apply_containers(weak, publisher.subscribe()) => {}
            () = containers::run(&engine, &fixed, &publisher) => {}
            () = alive.closed() => {}
        }
    });
    proxy
}

/// Needs no manager: a stopped container's address may be another's a moment later.
async fn apply_containers(
    proxy: Weak<ReverseProxy>,
    mut containers: watch::Receiver<Option<Containers>>,
) {
    while containers.changed().await.is_ok()
        && let Some(proxy) = proxy.upgrade()
    {
        let mut tables = proxy.tables.lock().await;
        tables.set_containers(
            containers
                .borrow_and_update()
                .as_ref()
                .map(Containers::addresses)
                .unwrap_or_default(),
        );
        proxy.tell(&mut tables);
    }
}

#[async_trait]
impl NodeService for ReverseProxy {
    async fn run_session(self: Arc<Self>, session: &ManagerSession) -> Status {
        let follow = async {
            let subscribed = tokio::time::timeout(TABLE_TIMEOUT, subscribe(session)).await;
            let silent = |_| Status::deadline_exceeded("the manager does not answer");
            self.follow(subscribed.map_err(silent)??).await
        };
        let Err(error) = follow.await;
        Status::new(
            error.code(),
            format!("cannot get the route table: {}", error.message()),
        )
    }

    async fn on_endpoints(&self, message: &EndpointsMessage) {
        let mut tables = self.tables.lock().await;
        tables.merge(message);
        self.tell(&mut tables);
    }

    /// Stops the process, so that its ports are free.
    async fn leave(self: Arc<Self>) {
        let (closed, is_closed) = tokio::sync::oneshot::channel();
        self.send(Update::Close(closed));
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, is_closed).await;
    }
}

impl ReverseProxy {
    /// Sends the changes. The caller holds the tables' lock, so that updates stay in order.
    fn tell(&self, tables: &mut Tables) {
        for update in tables.take_updates() {
            self.check_listeners(tables, &update);
            self.send(update);
        }
    }

    fn check_listeners(&self, tables: &Tables, update: &Update) {
        let Some(mut checks) = self.listeners.as_ref().map(parking_lot::Mutex::lock) else {
            return;
        };
        match update {
            Update::Table(table) => {
                checks.retain(|backend| tables.has_backend(backend));
                for backend in table.services.keys() {
                    checks.set(backend, tables.ports_of(backend));
                }
            }
            Update::Tasks { service, .. } => checks.set(service, tables.ports_of(service)),
            _ => {}
        }
    }

    fn send(&self, update: Update) {
        if let Some(updates) = &self.updates {
            // It ends with the agent only.
            let _ = updates.send(update);
        }
    }

    async fn follow(&self, subscription: Subscription) -> Result<Infallible, Status> {
        let Subscription {
            first,
            mut states,
            acks,
        } = subscription;
        let mut undecodable = self.take(first, None).await;
        let (mut served, mut containers) = (self.served.clone(), self.containers.clone());
        containers.mark_changed();
        loop {
            let report = tokio::select! {
                state = states.message() => {
                    undecodable = self.take(state?.ok_or_else(closed)?, undecodable).await;
                    continue;
                }
                Ok(()) = served.changed() => None,
                Ok(()) = containers.changed() => containers.borrow().as_ref().map(Containers::report),
            };
            let Served {
                version,
                closed_ports,
                busy_tasks,
            } = served.borrow_and_update().clone();
            let ack = FrontAck {
                session_id: String::new(),
                version,
                closed_ports,
                busy_tasks,
                containers: report.unwrap_or_default(),
            };
            acks.send(ack).await.map_err(|_| closed())?;
        }
    }

    /// `undecodable` is set while the last route table could not be decoded. Returns its new value.
    async fn take(
        &self,
        state: FrontState,
        mut undecodable: Option<Degradation>,
    ) -> Option<Degradation> {
        if !state.busy_tasks.is_empty() {
            let tasks = state.busy_tasks.iter().filter_map(|it| it.parse().ok());
            self.send(Update::Draining(tasks.collect()));
        }
        self.executor.set_busy_tasks(state.busy_tasks);
        if let Some(certificates) = state.certificates {
            let all = certificates.all.into_iter().map(certificate);
            self.send(Update::Certificates(all.collect()));
        }
        if let Some(sites) = state.sites {
            let backends = sites.backends.iter();
            let services = backends.map(|(name, it)| (name.clone(), it.service_ids.clone()));
            self.send(Update::Services(services.collect()));
            // What endpoint tables say meanwhile is newer, and waits.
            let mut tables = self.tables.lock().await;
            let set = tables.set_sites(sites);
            if let Ok(Some(network)) = &set {
                tables.load(&self.executor.endpoints_of(network).await);
            }
            undecodable = set.err().map(|error| {
                tracing::warn!(%error, "the route table cannot be decoded");
                self.status
                    .degrade(format!("the route table cannot be decoded: {error}"))
            });
            self.tell(&mut tables);
        }
        self.send(Update::Challenges {
            challenges: state.challenges.into_iter().collect(),
            version: state.version,
        });
        self.status.succeeded();
        undecodable
    }
}

async fn subscribe(session: &ManagerSession) -> Result<Subscription, Status> {
    let (acks, outgoing) = tokio::sync::mpsc::channel(4);
    let hello = FrontAck {
        session_id: session.id.clone(),
        ..FrontAck::default()
    };
    acks.send(hello).await.map_err(|_| closed())?;
    let mut client =
        FrontClient::new(session.channel.clone()).max_decoding_message_size(usize::MAX);
    let states = client.watch(ReceiverStream::new(outgoing)).await?;
    let mut states = states.into_inner();
    let first = states.message().await?.ok_or_else(closed)?;
    Ok(Subscription {
        first,
        states,
        acks,
    })
}

fn closed() -> Status {
    Status::unavailable("the stream is closed")
}

fn certificate(told: FrontCertificate) -> Certificate {
    Certificate {
        names: told.names,
        chain: told.chain,
        key: told.key,
        is_challenge: told.is_challenge,
    }
}

#[cfg(test)]
mod tests {
    use skep_agent::testing::FakeExecutor;
    use tonic::transport::Channel;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_that_gets_no_route_table_reports_it() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", silent.local_addr().unwrap());
        let channel = Channel::from_shared(address).unwrap().connect_lazy();
        let proxy = Arc::new(ReverseProxy {
            tables: Mutex::default(),
            listeners: None,
            containers: watch::channel(None).1,
            _alive: watch::channel(()).1,
            updates: None,
            served: watch::channel(Served::default()).1,
            executor: Arc::new(FakeExecutor::default()),
            status: skep_supervisor::Supervisor::default().register("test"),
        });
        let (id, begun) = ("session".to_owned(), tokio::time::Instant::now());
        let error = proxy.run_session(&ManagerSession { channel, id }).await;
        assert_eq!(
            error.message(),
            "cannot get the route table: the manager does not answer"
        );
        assert!(begun.elapsed() >= TABLE_TIMEOUT);
    }
}
