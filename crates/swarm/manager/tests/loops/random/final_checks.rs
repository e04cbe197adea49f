//! Rules that hold in the end, when nothing is left to do.

use std::collections::BTreeSet;

use skep_manager::parts::{rebalance, service as facts, service::Mode};
use skep_objects::swarmkit::{Service, TaskState};
use skep_store::StoreObject;

use super::Fixture;
use crate::loops::sim::image;

impl Fixture {
    pub fn check_end(&self) {
        let view = self.sim.view();
        for service in view.services() {
            match Mode::of(service) {
                Mode::Replicated { .. } | Mode::Global => self.check_service(service),
                Mode::ReplicatedJob { .. } | Mode::GlobalJob => self.check_job(service),
            }
        }
        for task in view.tasks() {
            let orphan = view.service(&task.service_id).is_none();
            assert!(
                !orphan,
                "a task outlives its service: {:#?}",
                self.sim.summary()
            );
        }
    }

    fn fitting(&self, service: &Service) -> Vec<String> {
        let spec = facts::task_spec(service);
        let view = self.sim.view();
        view.nodes()
            .filter(|node| facts::meets_constraints(node, &spec))
            .map(|node| node.id.clone())
            .collect()
    }

    fn what(&self, service: &Service) -> String {
        format!(
            "{:?} {:?}\n{:#?}",
            facts::spec(service),
            service.update_status,
            self.sim.summary()
        )
    }

    fn check_service(&self, service: &Service) {
        let live = self.sim.live(&service.id);
        let what = || self.what(service);
        let fitting = self.fitting(service);
        let placement = facts::task_spec(service)
            .into_inner()
            .placement
            .unwrap_or_default();
        let mode = Mode::of(service);
        let (slots, places) = match mode {
            Mode::Replicated { replicas } if placement.max_replicas > 0 => {
                let most = u64::try_from(fitting.len()).unwrap() * placement.max_replicas;
                (replicas, replicas.min(most))
            }
            Mode::Replicated { replicas } if fitting.is_empty() => (replicas, 0),
            Mode::Replicated { replicas } => (replicas, replicas),
            _ => (fitting.len() as u64, fitting.len() as u64),
        };
        assert_eq!(live.len() as u64, slots, "{}", what());
        let running: Vec<_> = live
            .iter()
            .filter(|task| task.observed_state() == TaskState::Running)
            .collect();
        assert_eq!(running.len() as u64, places, "{}", what());
        for task in &live {
            let place = &task.node_id;
            assert!(
                place.is_empty() || fitting.iter().any(|id| id == place),
                "{}",
                what()
            );
            assert_eq!(image(task), "nginx:last", "{}", what());
        }
        if let Mode::Replicated { .. } = mode {
            let numbers: BTreeSet<_> = live.iter().map(|task| task.slot).collect();
            assert_eq!(
                numbers.len(),
                live.len(),
                "a slot has two tasks: {}",
                what()
            );
            self.check_balance(service, &fitting);
        }
    }

    /// Checks that services with automatic rebalancing are balanced, and that no request is left.
    fn check_balance(&self, service: &Service, fitting: &[String]) {
        let view = self.sim.view();
        let open = view
            .resources_by_kind(<rebalance::RebalanceRequest as skep_store::records::Record>::KIND)
            .any(|request| request.name() == service.id);
        let all_run = self.sim.count_running(&service.id) == self.sim.live(&service.id).len();
        assert!(
            !open || !all_run,
            "a request is open: {}",
            self.what(service)
        );
        let placement = facts::task_spec(service)
            .into_inner()
            .placement
            .unwrap_or_default();
        if !rebalance::is_automatic(service, &view)
            || !rebalance::is_spread(service, &view)
            || !all_run
            || !placement.preferences.is_empty()
        {
            return;
        }
        let running = self.sim.running(&service.id);
        let counts = fitting
            .iter()
            .map(|id| running.get(id).copied().unwrap_or(0));
        let (least, most) = (counts.clone().min(), counts.max());
        let uneven = most.unwrap_or(0) - least.unwrap_or(0);
        assert!(uneven < 2, "{running:?} {}", self.what(service));
    }

    fn check_job(&self, service: &Service) {
        let what = || self.what(service);
        let fitting = self.fitting(service);
        let iteration = |of: Option<skep_objects::swarmkit::Version>| of.map_or(0, |v| v.index);
        let status = service.job_status.as_ref();
        let current = iteration(status.and_then(|status| status.job_iteration));
        let mut completed = BTreeSet::new();
        for task in self.sim.tasks(&service.id) {
            let done = task.observed_state() == TaskState::Complete;
            if done && iteration(task.job_iteration) == current {
                let place = match Mode::of(service) {
                    Mode::GlobalJob => task.node_id.to_string(),
                    _ => task.slot.to_string(),
                };
                assert!(completed.insert(place), "completed twice: {}", what());
            }
        }
        let wanted = match Mode::of(service) {
            Mode::ReplicatedJob { .. } if fitting.is_empty() => return,
            Mode::ReplicatedJob { total, .. } => total,
            _ => fitting.len() as u64,
        };
        let max = facts::task_spec(service)
            .placement
            .as_ref()
            .map_or(0, |placement| placement.max_replicas);
        assert!(
            completed.len() as u64 == wanted || max > 0,
            "{} of {wanted} completed: {}",
            completed.len(),
            what()
        );
    }
}
