//! The volumes whose replication has a problem, for the swarm's list of problems.

use std::time::Duration;

use skep_lease::status;
use skep_objects::problems::{Level, Problem, Subject};
use skep_store::StoreObject as _;
use tokio::time::Instant;

use crate::{ReplicatedVolumes, failover, inventory, read};

/// Replicas are behind for a moment after every handover, and unknown after an election.
const GRACE: Duration = Duration::from_secs(5);

impl ReplicatedVolumes {
    fn problem(&self, id: &str) -> Option<Problem> {
        let view = self.store.view();
        let volume = view.volume(id).filter(|volume| !volume.pending_delete)?;
        let ((replica_set, copies), reports) = (read(volume)?, self.reports(id));
        let name = volume.name();
        let problem = status::problem(&replica_set, copies, &reports);
        let (what, why, level) = match (inventory::blocker(&view, id), problem) {
            (Some(why), _) => ("waits for a node", why, Level::Bad),
            (None, Some(why)) => match status::is_first_copy(&replica_set, &reports) {
                true => ("is not fully replicated", why, Level::Odd),
                false => ("is not fully replicated", why, Level::Bad),
            },
            (None, None) => {
                let why = failover::obstacle(&view, name, &replica_set).filter(|_| copies > 1)?;
                ("cannot fail over", why, Level::Odd)
            }
        };
        Some(Problem {
            why,
            level,
            check: "volumes".to_owned(),
            text: format!("The volume {name} {what}"),
            advice: format!("to see all replicas: `docker volume inspect {name}`"),
            about: vec![Subject::new("volumes", id, name)],
            ..Problem::default()
        })
    }

    /// Notes when a volume's problem has begun. To be called after each change of its state or reports.
    pub(crate) fn note_problem(&self, id: &str) {
        let has_problem = self.problem(id).is_some();
        let since = &mut self.heard.lock().problems_since;
        if has_problem {
            since.entry(id.to_owned()).or_insert_with(Instant::now);
        } else {
            since.remove(id);
        }
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let all = self.heard.lock().problems_since.clone();
        let lasting = all.iter().filter(|(_, since)| since.elapsed() >= GRACE);
        lasting.filter_map(|(id, _)| self.problem(id)).collect()
    }
}
