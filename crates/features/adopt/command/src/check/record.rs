//! [`Record`]: all that works on a host at one time. Comparing two is pure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::fact::{Fact, Property, Subject};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    pub facts: BTreeSet<Fact>,
    /// Containers and tasks that have ended with success.
    pub(super) ended: BTreeSet<Subject>,
    /// Containers and tasks that have failed in the last minute. It says little that they run at this moment.
    pub(super) unstable: BTreeSet<Subject>,
    /// Containers whose start has failed, and is not tried again.
    pub(super) unstarted: BTreeSet<Subject>,
    /// The services that would run a task in a slot that has none. The others are complete, or were removed.
    pub(super) wanting_tasks: BTreeSet<String>,
    /// By service: how many tasks run.
    pub(super) running_tasks: BTreeMap<String, usize>,
    /// Tasks that are pulling their image, or waiting for their first health check.
    pub(super) starting: BTreeSet<Subject>,
    /// Where dockerd keeps the objects that it may remove when it stops, below its data root, by their subjects' text.
    pub(super) paths: BTreeMap<String, PathBuf>,
}

impl Record {
    pub(super) fn add(&mut self, subject: &Subject, property: Property) {
        self.facts.insert(subject.with(property));
    }

    pub(crate) fn add_firewall_rules(&mut self, rules: BTreeSet<String>) {
        for rule in rules {
            self.add(&Subject::FirewallRule(rule), Property::Exists);
        }
    }

    /// Leaves out the firewall rules that are not among these.
    pub(crate) fn retain_firewall_rules(&mut self, rules: &BTreeSet<String>) {
        self.facts.retain(
            |fact| !matches!(&fact.subject, Subject::FirewallRule(rule) if !rules.contains(rule)),
        );
    }

    /// Also expects the tasks that ran in an earlier record.
    pub(crate) fn add_running_tasks(&mut self, earlier: Self) {
        let running = earlier
            .facts
            .into_iter()
            .filter(|fact| fact.property == Property::Runs);
        self.facts.extend(running);
        self.unstable.extend(earlier.unstable);
        self.running_tasks.extend(earlier.running_tasks);
    }

    /// Leaves out what dockerd has removed since, for example for a unit that runs `docker compose down` when it stops.
    pub(crate) fn retain_stored(&mut self, docker: &Path) {
        self.facts.retain(|fact| {
            let path = self.paths.get(&fact.subject.to_string());
            path.is_none_or(|path| docker.join(path).exists())
        });
    }

    /// The same for a rollback, in which containers may get other IDs.
    pub(crate) fn retain_stored_volumes(&mut self, docker: &Path) {
        self.paths.retain(|_, path| path.starts_with("volumes"));
        self.retain_stored(docker);
    }

    /// Leaves out that containers run, unless they are among these IDs.
    pub(crate) fn retain_running(&mut self, ids: &BTreeSet<String>) {
        self.facts.retain(|fact| {
            let path = self.paths.get(&fact.subject.to_string());
            let id = path.and_then(|path| path.file_name()?.to_str());
            fact.property != Property::Runs || id.is_none_or(|id| ids.contains(id))
        });
    }

    /// The facts of this record that no longer hold in `after`.
    #[must_use]
    pub fn differences(&self, after: &Self) -> Vec<Fact> {
        let is_difference = |fact: &&Fact| {
            !after.facts.contains(fact)
                && fact
                    .prerequisite()
                    .is_none_or(|needed| after.facts.contains(&needed))
                && self.is_expected(fact, after)
        };
        self.facts.iter().filter(is_difference).cloned().collect()
    }

    fn is_expected(&self, fact: &Fact, after: &Self) -> bool {
        let needs_process = fact.needs_time() || matches!(fact.property, Property::DataOn { .. });
        if needs_process && self.unstable.contains(&fact.subject) {
            return false;
        }
        let should_run = !after.ended.contains(&fact.subject);
        match (&fact.subject, &fact.property) {
            (Subject::Task { service, .. }, Property::Runs) => {
                // In a service that lacked tasks before, another slot may have taken this one's place.
                let before = self.running_tasks.get(service);
                let is_replaced = before.is_some()
                    && after.running_tasks.get(service) >= before
                    && !self.has_data(&fact.subject);
                should_run && after.wanting_tasks.contains(service) && !is_replaced
            }
            (_, Property::Runs) => should_run,
            // A manager knows whether the task runs elsewhere.
            (_, Property::RunsHere) => should_run && !self.has_swarm(),
            _ => true,
        }
    }

    fn has_data(&self, task: &Subject) -> bool {
        let facts = self.facts.range(task.with(Property::Exists)..);
        let mut own = facts.take_while(|fact| fact.subject == *task);
        own.any(|fact| matches!(fact.property, Property::DataOn { .. }))
    }

    /// Whether it has the tasks of all nodes.
    pub(crate) fn has_swarm(&self) -> bool {
        self.facts.contains(&Subject::Swarm.with(Property::Exists))
    }

    /// What it has, in numbers: `2 running containers, 1 volume`.
    pub(crate) fn summary(&self) -> String {
        let count = |is_counted: &dyn Fn(&Fact) -> bool| {
            self.facts.iter().filter(|fact| is_counted(fact)).count()
        };
        let task_runs = if self.has_swarm() {
            Property::Runs
        } else {
            Property::RunsHere
        };
        let counts = [
            (
                "running container",
                count(&|fact| {
                    matches!(fact.subject, Subject::Container(_)) && fact.property == Property::Runs
                }),
            ),
            (
                "running task",
                count(&|fact| {
                    matches!(fact.subject, Subject::Task { .. }) && fact.property == task_runs
                }),
            ),
            (
                "name",
                count(&|fact| matches!(fact.property, Property::Name(_))),
            ),
            (
                "static IP",
                count(&|fact| matches!(fact.property, Property::StaticAddress { .. })),
            ),
            (
                "published port",
                count(&|fact| matches!(fact.property, Property::Publishes(_))),
            ),
            (
                "network",
                count(&|fact| {
                    matches!(fact.subject, Subject::Network(_)) && fact.property == Property::Exists
                }),
            ),
            (
                "firewall rule",
                count(&|fact| matches!(fact.subject, Subject::FirewallRule(_))),
            ),
        ];
        let texts = counts.into_iter().filter_map(|(what, count)| match count {
            0 => None,
            1 => Some(format!("1 {what}")),
            _ => Some(format!("{count} {what}s")),
        });
        Vec::from_iter(texts).join(", ")
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn db() -> Subject {
        Subject::Task {
            service: "db".to_owned(),
            slot: "1".to_owned(),
        }
    }

    fn data_on(node: &str) -> Property {
        Property::DataOn {
            node: node.to_owned(),
            hostname: node.to_owned(),
        }
    }

    fn manager() -> Record {
        let mut record = Record::default();
        let web = Subject::Container("web".to_owned());
        record.add(&Subject::Swarm, Property::Exists);
        for property in [
            Property::Runs,
            Property::RunsHere,
            data_on("a"),
            Property::Listens(5432),
        ] {
            record.add(&db(), property);
        }
        for property in [
            Property::Exists,
            Property::Runs,
            Property::Name("web".to_owned()),
        ] {
            record.add(&web, property);
        }
        record.add_firewall_rules(["iptables -A FORWARD -j DROP".to_owned()].into());
        record.wanting_tasks.insert("db".to_owned());
        record
    }

    fn texts(before: &Record, after: &Record) -> Vec<String> {
        before
            .differences(after)
            .iter()
            .map(Fact::as_difference)
            .collect()
    }

    #[test]
    fn a_task_may_end_or_be_scaled_away_and_may_not_leave_its_data() {
        let mut after = manager();
        after.facts.retain(|fact| fact.subject != db());
        assert_eq!(texts(&manager(), &after), ["The task db.1 does not run"]);

        let mut scaled = after.clone();
        scaled.wanting_tasks.clear();
        let mut ended = after.clone();
        ended.ended.insert(db());
        let mut failing = manager();
        failing.unstable.insert(db());
        for (before, after) in [
            (&manager(), &scaled),
            (&manager(), &ended),
            (&failing, &after),
        ] {
            assert_eq!(before.differences(after), []);
        }

        after.add(&db(), Property::Runs);
        after.add(&db(), data_on("b"));
        let moved = texts(&manager(), &after);
        assert_eq!(moved.len(), 1);
        assert!(
            moved[0].starts_with("The task db.1 runs on another node than a, which has its data")
        );
    }

    #[test]
    fn any_loss_is_reported_by_its_cause_and_no_addition_is() {
        for seed in 0..200 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let whole = manager();
            let mut part = manager();
            part.facts
                .retain(|fact| fact.property == Property::RunsHere || rng.random_bool(0.7));
            assert_eq!(part.differences(&whole), [], "seed {seed}");
            let differences = whole.differences(&part);
            assert_eq!(
                differences.is_empty(),
                part.facts == whole.facts,
                "seed {seed}"
            );
            for cause in differences.iter().filter_map(Fact::prerequisite) {
                assert!(!differences.contains(&cause), "seed {seed}");
            }
        }
    }
}
