//! This node's front door: services answer by their names on its ports 80 and 443, wherever their tasks run.
//!
//! The managers say which services have names, and give the certificates; the endpoint tables say where tasks are.
//!
//! - `tables`: what of it the front door is to serve.
//! - `door`: a thread that tells the process, and starts and ends it; `access_log`: the file that the process writes.
//! - `supervision`: notices that the process has exited, and decides when it is restarted.

mod access_log;
mod door;
mod supervision;
mod tables;

use std::convert::Infallible;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use skep_objects::skep_v1::{EndpointsMessage, FrontAck, FrontCertificate, FrontState};
use skep_proxy::table::Certificate;
use skep_rpc::{Backoff, skep_v1::front_client::FrontClient};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::{debug, info, warn};

use crate::executor::Executor;
use crate::session_state::SessionState;
use door::{Order, Served};
use tables::Tables;

/// How long a node that leaves the swarm waits for its front door to close.
const CLOSE: Duration = Duration::from_secs(2);
/// How long a node with a session may be without the managers' route table before it reports that.
const TABLE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct FrontDoor {
    tables: Mutex<Tables>,
    /// None on a machine without a place for the process: tests have such.
    orders: Option<Arc<mpsc::Sender<Order>>>,
    served: watch::Receiver<Served>,
    /// Why this node does not have the managers' route table.
    table_error: watch::Sender<Option<String>>,
}

/// An open `Front.Watch` call that has delivered its first state.
struct Subscription {
    first: FrontState,
    states: tonic::Streaming<FrontState>,
    acks: tokio::sync::mpsc::Sender<FrontAck>,
}

impl std::fmt::Debug for FrontDoor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FrontDoor")
    }
}

impl FrontDoor {
    /// Its process and its log are in the executor's folders.
    pub fn new(executor: &dyn Executor) -> Self {
        let (serves, served) = watch::channel(Served::default());
        let home = executor.runtime_dir();
        let log = executor.access_log();
        Self {
            tables: Mutex::default(),
            orders: home.and_then(|home| door::spawn(home, log, serves)),
            served,
            table_error: watch::Sender::default(),
        }
    }

    /// Keeps [`SessionState::proxy_problems`] up to date, with a session or without.
    pub async fn report_problems(&self, state: &watch::Sender<SessionState>) -> Infallible {
        let (mut served, mut table_error) = (self.served.clone(), self.table_error.subscribe());
        loop {
            let table = table_error.borrow_and_update().clone();
            let table = table.map(|it| format!("the reverse proxy gets no route table: {it}"));
            let process = served.borrow_and_update().error.clone();
            let process = process.map(|it| format!("the reverse proxy does not serve: {it}"));
            let problems: Vec<String> = table.into_iter().chain(process).collect();
            state.send_if_modified(|state| {
                let differs = state.proxy_problems != problems;
                state.proxy_problems = problems;
                differs
            });
            tokio::select! {
                Ok(()) = served.changed() => {}
                _ = table_error.changed() => {}
            }
        }
    }

    /// Logs the beginning and the end of the problem, not each retry.
    fn set_table_error(&self, error: Option<String>) {
        let before = self.table_error.send_replace(error.clone());
        match (before, error) {
            (None, Some(error)) => warn!(%error, "the reverse proxy gets no route table"),
            (Some(_), None) => info!("the reverse proxy gets its route table again"),
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    /// Takes over what endpoint tables say, once the kernel has them.
    pub async fn hear(&self, message: &EndpointsMessage) {
        let mut tables = self.tables.lock().await;
        tables.merge(message);
        self.tell(&mut tables);
    }

    /// Hands over what has changed. Whoever holds the tables does it, so that nothing is told in another order.
    fn tell(&self, tables: &mut Tables) {
        for order in tables.take_orders() {
            self.order(order);
        }
    }

    fn order(&self, order: Order) {
        if let Some(orders) = &self.orders {
            // It ends with the agent only.
            let _ = orders.send(order);
        }
    }

    /// Follows the managers' names and certificates for as long as the session lasts.
    pub async fn attend(
        &self,
        channel: Channel,
        session_id: String,
        executor: &dyn Executor,
    ) -> Infallible {
        let mut backoff = Backoff::doubling(Duration::from_millis(50), Duration::from_secs(5));
        let mut deadline = Instant::now() + TABLE_TIMEOUT;
        loop {
            let subscribed = subscribe(channel.clone(), &session_id);
            let subscribed = tokio::time::timeout(TABLE_TIMEOUT, subscribed).await;
            let silent = |_| Err(Status::deadline_exceeded("the manager does not answer"));
            match subscribed.unwrap_or_else(silent) {
                Ok(subscription) => {
                    backoff.reset();
                    if let Err(error) = self.follow(subscription, executor).await {
                        debug!(%error, "stream of names and certificates reconnects");
                    }
                    deadline = Instant::now() + TABLE_TIMEOUT;
                }
                Err(status) if status.code() == Code::Unimplemented => {
                    debug!("manager has no names of services");
                    self.set_table_error(None);
                    return std::future::pending().await;
                }
                Err(status) if Instant::now() >= deadline => {
                    self.set_table_error(Some(status.message().to_owned()));
                }
                Err(error) => debug!(%error, "stream of names and certificates reconnects"),
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn follow(
        &self,
        subscription: Subscription,
        executor: &dyn Executor,
    ) -> Result<(), Status> {
        let Subscription {
            first,
            mut states,
            acks,
        } = subscription;
        self.take(first, executor).await;
        let mut served = self.served.clone();
        loop {
            tokio::select! {
                state = states.message() => {
                    let Some(state) = state? else { return Ok(()) };
                    self.take(state, executor).await;
                }
                Ok(()) = served.changed() => {
                    let Served { version, closed_ports, .. } = served.borrow_and_update().clone();
                    let ack = FrontAck { session_id: String::new(), version, closed_ports };
                    acks.send(ack).await.map_err(|_| closed())?;
                }
            }
        }
    }

    async fn take(&self, state: FrontState, executor: &dyn Executor) {
        if let Some(certificates) = state.certificates {
            let all = certificates.all.into_iter().map(certificate);
            self.order(Order::Certify(all.collect()));
        }
        if let Some(sites) = state.sites {
            // What endpoint tables say meanwhile is newer, and waits.
            let mut tables = self.tables.lock().await;
            let set = tables.set_sites(sites);
            if let Ok(Some(network)) = &set {
                tables.load(&executor.endpoints_of(network).await);
            }
            self.set_table_error(set.err().map(|error| format!("decode it: {error}")));
            self.tell(&mut tables);
        }
        self.order(Order::Answer {
            challenges: state.challenges.into_iter().collect(),
            version: state.version,
        });
    }

    /// Closes the door: this node leaves the swarm.
    pub async fn close(&self) {
        let Some(orders) = &self.orders else {
            return;
        };
        let (closed, is_closed) = tokio::sync::oneshot::channel();
        if orders.send(Order::Close(closed)).is_ok() {
            let _ = tokio::time::timeout(CLOSE, is_closed).await;
        }
    }
}

async fn subscribe(channel: Channel, session_id: &str) -> Result<Subscription, Status> {
    let (acks, outgoing) = tokio::sync::mpsc::channel(4);
    let hello = FrontAck {
        session_id: session_id.to_owned(),
        ..FrontAck::default()
    };
    acks.send(hello).await.map_err(|_| closed())?;
    let mut client = FrontClient::new(channel).max_decoding_message_size(usize::MAX);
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
    Status::unavailable("stream of names and certificates is closed")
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
    use super::*;
    use crate::testing::FakeExecutor;

    #[tokio::test(start_paused = true)]
    async fn a_node_that_gets_no_route_table_reports_it() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", silent.local_addr().unwrap());
        let channel = Channel::from_shared(address).unwrap().connect_lazy();
        let executor = FakeExecutor::default();
        let proxy = FrontDoor::new(&executor);
        let (state, mut reported) = watch::channel(SessionState::default());
        let begun = Instant::now();
        let reported = reported.wait_for(|state| !state.proxy_problems.is_empty());
        let problems = tokio::select! {
            never = proxy.attend(channel, "session".to_owned(), &executor) => match never {},
            never = proxy.report_problems(&state) => match never {},
            state = tokio::time::timeout(2 * TABLE_TIMEOUT, reported) => state.unwrap().unwrap().proxy_problems.clone(),
        };
        let expected = "the reverse proxy gets no route table: the manager does not answer";
        assert_eq!(problems, [expected]);
        assert!(begun.elapsed() >= TABLE_TIMEOUT);
    }
}
