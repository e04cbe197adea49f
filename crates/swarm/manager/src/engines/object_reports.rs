//! What the nodes report about tasks, services and volumes: as errors on those objects, and as problems.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_objects::problems::{Problem, Subject, list};
use skep_objects::skep_v1::{ServiceReport, service_report::State};
use skep_objects::swarmkit::{Node, Task};
use skep_store::{StoreObject as _, View};
use tokio::time::Instant;

use crate::volumes::replicated::host;

/// A cause that returns within this time, as on a task's replacement, is a problem before it is due.
const MEMORY: Duration = Duration::from_secs(30);

/// Causes by `kind/id`, and by the node that reports them.
#[derive(Debug, Default)]
pub(crate) struct ObjectCauses(BTreeMap<String, BTreeMap<String, String>>);

impl ObjectCauses {
    pub(super) fn add(&mut self, object: &str, node: &str, cause: &str) {
        let by_node = self.0.entry(object.to_owned()).or_default();
        by_node.insert(node.to_owned(), cause.to_owned());
    }

    /// What a task's node says about it, or else any node about its service.
    pub fn of_task(&self, task: &Task) -> Option<&String> {
        if self.0.is_empty() {
            return None;
        }
        let own = self.0.get(&format!("tasks/{}", task.id));
        own.and_then(|by_node| by_node.get(task.node_id.as_str()))
            .or_else(|| {
                let by_node = self.0.get(&format!("services/{}", task.service_id))?;
                by_node.values().next()
            })
    }

    /// Other nodes may have another volume of this name.
    pub fn of_volume(&self, name: &str, node: &str) -> Option<&String> {
        self.0.get(&format!("volumes/{name}"))?.get(node)
    }
}

/// Each service or volume has its own problems, so that one does not hide another's alert.
#[derive(Debug, Default)]
pub(super) struct ObjectProblems {
    /// By subject and source, with the hosts that report it.
    found: BTreeMap<(Subject, String), (Problem, Vec<String>)>,
    /// When each was last a problem.
    listed: BTreeMap<(Subject, String), Instant>,
}

impl ObjectProblems {
    pub fn add(&mut self, view: &View, node: &Node, report: &ServiceReport) {
        let service = |id: &str| Some(Subject::new("services", id, view.service(id)?.name()));
        for (object, cause) in &report.objects {
            let subject = match object.split_once('/') {
                Some(("tasks", id)) => view.task(id).and_then(|task| service(&task.service_id)),
                Some(("services", id)) => service(id),
                Some(("volumes", name)) => Some(Subject::new("volumes", name, name)),
                _ => None,
            };
            let Some(subject) = subject else { continue };
            // A volume's cause may differ from one attempt to the next, and is not worth another alert.
            let (text, source) = match subject.kind.as_str() {
                "volumes" => (format!("{} degraded", report.name), node.id.clone()),
                _ => (format!("{} does not work", subject.name), cause.clone()),
            };
            let listed = self.listed.get(&(subject.clone(), source.clone()));
            if report.state() == State::Running && listed.is_none_or(|at| at.elapsed() > MEMORY) {
                continue;
            }
            let problem = Problem {
                check: "features".to_owned(),
                source: source.clone(),
                text,
                why: cause.clone(),
                about: vec![subject.clone()],
                ..Problem::default()
            };
            let (_, hosts) = self
                .found
                .entry((subject, source))
                .or_insert((problem, Vec::new()));
            hosts.push(host(node).to_owned());
        }
    }

    /// The problems that were added since the last call.
    pub fn take(&mut self) -> impl Iterator<Item = Problem> + use<> {
        self.listed.retain(|_, at| at.elapsed() <= MEMORY);
        self.listed
            .extend(self.found.keys().map(|key| (key.clone(), Instant::now())));
        std::mem::take(&mut self.found)
            .into_values()
            .map(|(problem, mut hosts)| {
                hosts.dedup();
                let text = format!(
                    "{} on {}",
                    problem.text,
                    list(hosts.iter().map(String::as_str))
                );
                Problem { text, ..problem }
            })
    }
}

#[cfg(test)]
mod tests {
    use skep_store::Store;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_cause_that_is_not_due_only_continues_a_problem() {
        let (store, mut problems) = (Store::in_memory(), ObjectProblems::default());
        let mut count = |state: State| {
            let report = ServiceReport {
                state: state.into(),
                objects: ["volumes/a", "volumes/b"]
                    .map(|it| (it.to_owned(), "cause".to_owned()))
                    .into(),
                ..ServiceReport::default()
            };
            problems.add(&store.view(), &Node::default(), &report);
            problems.take().count()
        };
        assert_eq!(
            [State::Running, State::Degraded, State::Running].map(&mut count),
            [0, 2, 2]
        );
        tokio::time::sleep(MEMORY * 2).await;
        assert_eq!(count(State::Running), 0);
    }
}
