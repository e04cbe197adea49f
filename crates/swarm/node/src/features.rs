//! The features of a daemon, and the status of their services.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use skep_agent::{NodeServices, StartNodeService};
use skep_manager::{LeaderService, LeaderServices};
use skep_objects::skep_v1::{ServiceReport, service_report::State};
use skep_supervisor::{ServiceState, ServiceStatus, Supervisor};

/// What runs beside the manager and the agent. The default has nothing.
#[derive(Debug, Clone, Default)]
pub struct Features {
    pub(crate) leader: LeaderServices,
    pub(crate) node: NodeServices,
}

impl Features {
    pub fn new(
        supervisor: Supervisor,
        leader: Vec<Arc<dyn LeaderService>>,
        node: Vec<(&'static str, StartNodeService)>,
    ) -> Self {
        Self {
            leader: LeaderServices::new(supervisor.clone(), leader),
            node: NodeServices {
                supervisor,
                all: node,
            },
        }
    }

    /// The status of every background service of this daemon.
    pub(crate) fn reports(&self) -> Vec<ServiceReport> {
        self.node
            .supervisor
            .statuses()
            .into_iter()
            .map(report)
            .collect()
    }
}

fn report(status: ServiceStatus) -> ServiceReport {
    let (state, cause) = match status.state {
        ServiceState::Running => (State::Running, String::new()),
        ServiceState::Degraded(cause) => (State::Degraded, cause),
        ServiceState::Failed(cause) => (State::Failed, cause),
    };
    let last_success = status
        .last_success
        .and_then(|it| it.duration_since(UNIX_EPOCH).ok());
    ServiceReport {
        name: status.name.to_owned(),
        state: state.into(),
        cause,
        last_success: last_success.map_or(0, |it| it.as_secs().cast_signed()),
        restarts: status.restarts,
    }
}

/// What is wrong with a service. `None` while it runs.
pub(crate) fn problem(report: &ServiceReport) -> Option<String> {
    let ServiceReport { name, cause, .. } = report;
    match report.state() {
        State::Running => None,
        State::Degraded => Some(format!("{name} degraded: {cause}")),
        State::Failed | State::Unknown => Some(format!("{name} failed: {cause}")),
    }
}
