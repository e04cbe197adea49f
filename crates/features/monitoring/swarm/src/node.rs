//! A node's part: reports each reading to the leader, and gives the answer to the kept logs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use skep_agent::{ManagerSession, NodeService, ServiceContext, StartNodeService};
use skep_async::spawn_blocking;
use skep_async_trait::async_trait;
use skep_engine::{Engine, ListOptions};
use skep_kept_logs::Archive;
use skep_objects::kept_logs::LogPolicy;
use skep_objects::labels::SERVICE_ID;
use skep_rpc::skep_v1::node_reports_client::NodeReportsClient;
use skep_supervisor::StatusHandle;
use tokio::sync::watch;
use tonic::Status;

use crate::messages::{NodeReport, ServiceReading};

const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// What a daemon has of this feature, also outside a swarm.
#[derive(Debug)]
pub struct Monitor {
    pub logs: Arc<Archive>,
    /// The daemon's last reading, by the services' ids.
    pub readings: watch::Sender<BTreeMap<String, ServiceReading>>,
}

struct Reporter {
    monitor: Arc<Monitor>,
    engine: Engine,
    status: StatusHandle,
}

impl Monitor {
    pub(crate) fn new(data_root: &Path) -> Self {
        Self {
            logs: Arc::new(Archive::new(data_root)),
            readings: watch::Sender::default(),
        }
    }

    pub fn node_service(self: Arc<Self>) -> StartNodeService {
        Arc::new(move |context: &ServiceContext<'_>, status| {
            let (monitor, engine) = (self.clone(), context.engine.clone());
            Arc::new(Reporter {
                monitor,
                engine,
                status,
            })
        })
    }
}

#[async_trait]
impl NodeService for Reporter {
    async fn run_session(self: Arc<Self>, session: &ManagerSession) -> Status {
        let Err(error) = self
            .report(NodeReportsClient::new(session.channel.clone()))
            .await;
        Status::new(
            error.code(),
            format!("cannot report to the leader: {}", error.message()),
        )
    }

    /// Its containers are removed, and so are their logs.
    async fn leave(self: Arc<Self>) {
        let logs = self.monitor.logs.clone();
        // What is left is removed by the next expiry.
        let _ = spawn_blocking(move || logs.clear()).await;
    }
}

impl Reporter {
    async fn report(&self, mut leader: NodeReportsClient) -> Result<Infallible, Status> {
        let mut readings = self.monitor.readings.subscribe();
        // A reading is sent once, so the first report of a session has none.
        let mut report = NodeReport::default();
        loop {
            let logs = self.monitor.logs.clone();
            report.logged.extend(
                spawn_blocking(move || logs.services())
                    .await
                    .map_err(internal)?
                    .map_err(internal)?,
            );
            let all = ListOptions {
                all: true,
                ..ListOptions::default()
            };
            let containers = self.engine.list(&all).await.map_err(internal)?;
            report.logged.extend(
                containers
                    .into_iter()
                    .filter_map(|mut container| container.labels.remove(SERVICE_ID)),
            );

            let asked = leader.exchange(serde_json::to_vec(&report).map_err(internal)?);
            let answer = tokio::time::timeout(LEADER_TIMEOUT, asked).await;
            let answer = answer.map_err(|_| Status::unavailable("it does not answer"))??;
            let policy: LogPolicy = serde_json::from_slice(answer.get_ref()).map_err(internal)?;
            let logs = self.monitor.logs.clone();
            spawn_blocking(move || logs.set_policy(policy))
                .await
                .map_err(internal)?
                .map_err(internal)?;
            self.status.succeeded();

            readings.changed().await.map_err(internal)?;
            report = NodeReport {
                readings: readings.borrow_and_update().clone(),
                ..NodeReport::default()
            };
        }
    }
}

fn internal(error: impl ToString) -> Status {
    Status::internal(error.to_string())
}
