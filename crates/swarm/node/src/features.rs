//! The features of a daemon, and the status of their services.

use std::sync::Arc;

use skep_agent::{NodeServices, StartNodeService};
use skep_manager::{LeaderService, LeaderServices};
use skep_objects::skep_v1::{ServiceReport, service_report::State};
use skep_supervisor::Supervisor;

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
        skep_agent::service_reports(&self.node.supervisor)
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
