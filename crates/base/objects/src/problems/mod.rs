//! The problems of a swarm, most severe first: what an operator should know when checking it or when alerted.
//!
//! The rules are pure. The managers apply them to their store, and the dashboard to what a dockerd answers.

mod facts;
mod groups;
mod nodes;
mod services;
pub mod upgrade;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::facts::{NodeFacts, ServiceFacts};
pub use self::groups::list;
pub use self::nodes::{FULL_DISK_ADVICE, FULL_PERCENT, spare_managers};
use crate::task_row::TaskRow;

/// The error of a container that was running when its host went down.
pub const ENDED_WITH_HOST: &str = "the container ended with its host";
/// The error of a container that was killed to make sure that a replicated volume has one writer.
pub const FENCED: &str = "the container was killed because its replicated volume was fenced";
/// The end of the error of a task whose cluster volume another task has.
pub const VOLUME_IN_USE: &str = "is in use by another task";
/// The status message that a node gets with its own object while the ingress network has no address for it.
pub const NO_INGRESS_ADDRESS: &str = "this node has no address on the ingress network, which is full: it serves no published ports and no domains";

/// The meaning of a task's error, for which SwarmKit has only text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TaskCause {
    /// Its host went down, or no longer meets its constraints.
    NodeChanged,
    Fenced,
    VolumeInUse,
    Other,
}

impl TaskCause {
    fn parse(error: &str) -> Self {
        match error {
            crate::explain::CONSTRAINTS_UNMET => Self::NodeChanged,
            _ if error.contains(ENDED_WITH_HOST) => Self::NodeChanged,
            _ if error.contains(FENCED) => Self::Fenced,
            _ if error.ends_with(VOLUME_IN_USE) => Self::VolumeInUse,
            _ => Self::Other,
        }
    }
}

/// The kinds of problems, named as the checks of `swarm doctor`.
pub const CHECKS: [&str; 12] = [
    "quorum",
    "nodes",
    "reports",
    "disk",
    "features",
    "services",
    "certificates",
    "addresses",
    "volumes",
    "upgrade",
    "backups",
    "encryption",
];

/// Whether a problem is shown in red, and sent as an alert.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// An operator has to act.
    #[default]
    Bad,
    /// May need no action: displayed, but no alert is sent.
    Odd,
}

/// An object that has a problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subject {
    /// `services`, `nodes`, `volumes`, `networks`, `secrets` or `swarm`, as in the paths of the API.
    pub kind: String,
    pub id: String,
    pub name: String,
}

/// How the status message of a node begins while a second host uses its identity. That host's address follows.
pub const CLONED_NODE: &str = "a second host with this node's identity is refused:";

/// One problem, of one or several services or nodes that have it for the same reason.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    pub level: Level,
    /// One of [`CHECKS`].
    pub check: String,
    /// Tells the problems of one subject within a check apart, such as by the name of a background service.
    pub source: String,
    /// `web is not running`.
    pub text: String,
    /// The reason, or what follows from it.
    pub why: String,
    /// All tasks run again, and it is listed until they have proved stable.
    pub is_recovering: bool,
    /// The remedy, unless `why` has it.
    pub advice: String,
    pub about: Vec<Subject>,
    /// The subjects' ids, each with a way in which it has the problem. A new one is worth another alert.
    #[serde(skip)]
    pub symptoms: Vec<(String, Symptom)>,
}

/// A way in which a service lacks tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    TasksFail,
    TasksWait,
    AllTasksFail,
    AllTasksWait,
    UpdateStopped,
}

impl Problem {
    /// Whether it is [`Level::Bad`], and still so.
    #[must_use]
    pub fn needs_operator(&self) -> bool {
        self.level == Level::Bad && !self.is_recovering
    }

    /// All of it in one line, for where the subjects are not links.
    #[must_use]
    pub fn line(&self) -> String {
        let names = || self.about.iter().map(|one| one.name.as_str());
        let text = match self.about.len() > 1
            && !names().any(|name| self.text.split([' ', ',']).any(|word| word == name))
        {
            true => format!("{} ({})", self.text, list(names())),
            false => self.text.clone(),
        };
        match self.why.as_str() {
            "" => text,
            why => format!("{text}: {why}"),
        }
    }
}

impl Subject {
    #[must_use]
    pub fn new(kind: &str, id: &str, name: &str) -> Self {
        Self {
            kind: kind.to_owned(),
            id: id.to_owned(),
            name: name.to_owned(),
        }
    }
}

/// All problems of a swarm. `now` is in milliseconds since 1970.
pub fn problems(
    nodes: &[NodeFacts],
    services: &[ServiceFacts],
    tasks: &[TaskRow],
    now: i64,
) -> Vec<Problem> {
    let mut by_service: BTreeMap<&str, Vec<&TaskRow>> = BTreeMap::new();
    for task in tasks {
        by_service.entry(&task.service).or_default().push(task);
    }
    let down = nodes.iter().filter(|node| node.state == "down");
    let down: BTreeMap<&str, &str> = down.map(|node| (&*node.id, &*node.name)).collect();
    let of_services = services.iter().filter_map(|service| {
        let tasks = by_service.get(service.id.as_str());
        let mut tasks = tasks.cloned().unwrap_or_default();
        tasks.retain(|task| !service.is_job || task.iteration == service.iteration);
        // The task of a global service waits for its node, and is not missing anywhere else.
        tasks.retain(|task| service.replicas.is_some() || !down.contains_key(&*task.node));
        services::problem(service, &tasks, &down, now)
    });
    let mut found = nodes::problems(nodes);
    found.extend(groups::by_reason(of_services));
    found.sort_by_key(|problem| problem.level);
    found
}

#[cfg(test)]
mod tests;
