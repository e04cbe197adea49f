//! What the nodes report of their background services, as problems. A node that stops reporting is one too.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_objects::problems::{Problem, Subject, list};
use skep_objects::skep_v1::{ServiceReport, service_report::State};
use skep_objects::swarmkit::{Node, node_status};
use skep_store::View;
use tokio::time::Instant;

use super::object_reports::{ObjectCauses, ObjectProblems};
use crate::volumes::replicated::{host, state};

/// Nodes report their load every 15 seconds.
const SILENCE: Duration = Duration::from_secs(45);

/// The reports of one term.
#[derive(Debug, Default)]
pub(super) struct NodeHealth {
    nodes: BTreeMap<String, Reported>,
    of_objects: ObjectProblems,
}

#[derive(Debug)]
struct Reported {
    /// Of the last report, or of when the node was last seen not to be ready.
    at: Instant,
    unhealthy: Vec<ServiceReport>,
}

impl NodeHealth {
    fn of(&mut self, node: &str) -> &mut Reported {
        self.nodes
            .entry(node.to_owned())
            .or_insert_with(|| Reported {
                at: Instant::now(),
                unhealthy: Vec::new(),
            })
    }

    pub fn note_report(&mut self, node: &str) {
        self.of(node).at = Instant::now();
    }

    pub fn set_unhealthy(&mut self, node: &str, services: Vec<ServiceReport>) {
        self.of(node).unhealthy = services;
    }

    /// What the nodes that are ready say about objects.
    pub fn object_causes(&self, view: &View) -> ObjectCauses {
        let mut causes = ObjectCauses::default();
        for (id, reported) in &self.nodes {
            let is_ready = |_: &_| {
                view.node(id)
                    .is_some_and(|it| state(it) == node_status::State::Ready)
            };
            let services = reported.unhealthy.iter().filter(is_ready);
            for (object, cause) in services.flat_map(|it| &it.objects) {
                causes.add(object, id, cause);
            }
        }
        causes
    }

    /// Nodes with the same cause share a problem. A node that is down is a problem already.
    pub fn problems(&mut self, view: &View) -> Vec<Problem> {
        let reports =
            |node: &Node| state(node) == node_status::State::Ready && !node.runs_dockerd();
        self.nodes
            .retain(|id, _| view.node(id).is_some_and(|node| reports(node)));
        let (mut silent, mut by_cause) = (Vec::new(), BTreeMap::<_, Vec<Subject>>::new());
        let mut of_objects = std::mem::take(&mut self.of_objects);
        for node in view.nodes().filter(|node| reports(node)) {
            let subject = || Subject::new("nodes", &node.id, host(node));
            let reported = self.of(&node.id);
            if reported.at.elapsed() > SILENCE {
                silent.push(subject());
            }
            for service in &reported.unhealthy {
                if !service.objects.is_empty() {
                    of_objects.add(view, node, service);
                    continue;
                }
                let is_degraded = service.state() == State::Degraded;
                let key = (service.name.clone(), is_degraded, service.cause.clone());
                by_cause.entry(key).or_default().push(subject());
            }
        }
        let about_objects = of_objects.take();
        self.of_objects = of_objects;
        let unhealthy = by_cause
            .into_iter()
            .map(|((name, is_degraded, why), about)| {
                let state = if is_degraded { "degraded" } else { "failed" };
                Problem {
                    check: "features".to_owned(),
                    text: format!("{name} {state} on {}", names(&about)),
                    source: name,
                    why,
                    advice: "the daemon log there may have details".to_owned(),
                    about,
                    ..Problem::default()
                }
            });
        let silent = (!silent.is_empty()).then(|| Problem {
            check: "reports".to_owned(),
            text: format!("No status reports come from {}", names(&silent)),
            why: "heartbeats still arrive, so the disk or a part of the daemon may hang".to_owned(),
            advice: "see the daemon log and the kernel log there".to_owned(),
            about: silent,
            ..Problem::default()
        });
        unhealthy.chain(about_objects).chain(silent).collect()
    }
}

fn names(nodes: &[Subject]) -> String {
    list(nodes.iter().map(|node| node.name.as_str()))
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::NodeStatus;
    use skep_store::{Store, Tx};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_cause_is_listed_once_and_a_ready_node_has_to_report() {
        use node_status::State::{Down, Ready};
        let store = Store::in_memory();
        let mut health = NodeHealth::default();
        for (id, state) in [("a", Ready), ("b", Ready), ("c", Down)] {
            let node = Node {
                id: id.to_owned(),
                status: Some(NodeStatus {
                    state: state.into(),
                    ..NodeStatus::default()
                }),
                ..Node::default()
            };
            store
                .update(|tx: &mut Tx| tx.create_node(node))
                .await
                .unwrap();
            let service = ServiceReport {
                name: "reverse proxy".to_owned(),
                state: State::Failed.into(),
                ..ServiceReport::default()
            };
            health.set_unhealthy(id, vec![service]);
        }
        let texts = |health: &mut NodeHealth| -> Vec<String> {
            health
                .problems(&store.view())
                .into_iter()
                .map(|it| it.text)
                .collect()
        };
        assert_eq!(texts(&mut health), ["reverse proxy failed on a and b"]);
        tokio::time::sleep(SILENCE * 2).await;
        health.note_report("a");
        health.set_unhealthy("a", Vec::new());
        assert_eq!(
            texts(&mut health),
            ["reverse proxy failed on b", "No status reports come from b"]
        );
    }
}
