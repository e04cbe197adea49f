//! The node service: passes the leader's orders to the runner, and the runner's reports to the leader.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_agent::{ManagerSession, NodeService, ServiceContext};
use skep_async_trait::async_trait;
use skep_objects::skep_v1::TunnelReport;
use skep_rpc::{NodeDialer, skep_v1::tunnels_client::TunnelsClient};
use skep_supervisor::StatusHandle;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Code, Status};

use crate::greeter;
use crate::orders::Orders;
use crate::runner::Runner;

/// Changes within this time after a report are sent together.
const REPORT_PAUSE: Duration = Duration::from_millis(50);

struct Encryption {
    /// `None` until the managers have told this node or an earlier daemon.
    orders: watch::Sender<Option<Orders>>,
    report: watch::Receiver<TunnelReport>,
    dialer: NodeDialer,
    status: StatusHandle,
    runner: Mutex<Option<(DropGuard, tokio::task::JoinHandle<()>)>>,
}

/// Starts the node service. When this returns, connections to other nodes follow the stored plan.
pub fn start(context: &ServiceContext<'_>, status: StatusHandle) -> Arc<dyn NodeService> {
    let tunnel = context.engine.networks().swarm_tunnel();
    let plan = tunnel.plan();
    let orders = watch::Sender::new(plan.as_ref().map(Orders::from_plan));
    let report = watch::Sender::new(TunnelReport {
        node_addr: context.port.addr().to_string(),
        ..TunnelReport::default()
    });
    let reports = report.subscribe();
    skep_async::spawn(greeter::run(orders.subscribe()));
    let translated_manager = context.remotes.translated().map(|addr| addr.ip());
    let runner = Runner::new(
        context.identity,
        translated_manager,
        tunnel,
        plan,
        report,
        status.clone(),
    );
    let stop = CancellationToken::new();
    let running = skep_async::spawn(runner.run(orders.subscribe(), stop.clone()));
    Arc::new(Encryption {
        orders,
        report: reports,
        dialer: context.identity.dialer().clone(),
        status,
        runner: Mutex::new(Some((stop.drop_guard(), running))),
    })
}

#[async_trait]
impl NodeService for Encryption {
    async fn run_session(self: Arc<Self>, session: &ManagerSession) -> Status {
        let (sender, outgoing) = mpsc::channel(1);
        let ended = tokio::select! {
            Err(status) = self.receive_orders(session, outgoing) => status,
            status = self.send_reports(session, sender) => status,
        };
        // dockerd and earlier releases cannot encrypt. A node that knows better stays encrypted.
        if ended.code() == Code::Unimplemented && self.orders.borrow().is_none() {
            self.dialer.set(skep_rpc::NodePaths {
                is_known: true,
                ..Default::default()
            });
        }
        ended
    }

    async fn stop(&self) {
        // A plan that is stored after the node has left would outlast its swarm.
        let runner = self.runner.lock().take();
        if let Some((stop, running)) = runner {
            drop(stop);
            let _ = running.await;
        }
    }
}

impl Encryption {
    async fn receive_orders(
        &self,
        session: &ManagerSession,
        reports: mpsc::Receiver<TunnelReport>,
    ) -> Result<std::convert::Infallible, Status> {
        let mut client = TunnelsClient::new(session.channel.clone());
        let mut updates = client
            .attend(ReceiverStream::new(reports))
            .await?
            .into_inner();
        while let Some(update) = updates.message().await? {
            self.status.succeeded();
            self.orders
                .send_modify(|orders| orders.get_or_insert_default().apply(update));
        }
        Err(Status::unavailable("the leader has ended the stream"))
    }

    /// Never returns: if the stream ends, the other direction has the cause.
    async fn send_reports(
        &self,
        session: &ManagerSession,
        stream: mpsc::Sender<TunnelReport>,
    ) -> Status {
        let mut reports = self.report.clone();
        let mut report = reports.borrow_and_update().clone();
        report.session_id.clone_from(&session.id);
        while stream.send(report).await.is_ok() {
            tokio::time::sleep(REPORT_PAUSE).await;
            if reports.changed().await.is_err() {
                break;
            }
            report = reports.borrow_and_update().clone();
        }
        std::future::pending().await
    }
}
