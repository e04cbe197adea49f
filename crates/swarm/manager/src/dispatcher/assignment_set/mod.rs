//! The assignments of one node: its tasks, the secrets and configs that they need, and the volumes that are attached to
//! it. A pure state machine that turns changes of the store into changes for the agent.

mod volumes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use skep_objects::swarmkit::{
    Assignment, AssignmentChange, Config, ResourceType, Secret, Task, TaskState, VolumeAssignment,
    assignment::Item, assignment_change::AssignmentAction, task_spec::Runtime,
};
use skep_store::View;

use crate::registries::with_credentials;

/// An object that a node gets because a task needs it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Dependency {
    Secret(String),
    /// A secret that a driver makes for one task: the ids of both.
    OwnSecret(String, String),
    Config(String),
}

/// The assignments that a node's agent has.
#[derive(Debug, Default)]
pub struct AssignmentSet {
    tasks: BTreeMap<String, Arc<Task>>,
    /// For each dependency, the tasks and volumes that need it.
    users: BTreeMap<Dependency, BTreeSet<String>>,
    /// Volumes that the node may mount.
    volumes: BTreeMap<String, VolumeAssignment>,
}

impl AssignmentSet {
    /// All assignments of a node, with the changes that create them.
    pub fn complete(view: &View, node: &str) -> (Self, Vec<AssignmentChange>) {
        let mut set = Self::default();
        let mut changes = Vec::new();
        for task in view.tasks_by_node(node) {
            set.set_task(view, task, &mut changes);
        }
        for volume in view.volumes() {
            set.set_volume(view, node, &volume.id, &mut changes);
        }
        (set, changes)
    }

    /// Adds or updates a task.
    pub fn set_task(&mut self, view: &View, task: &Arc<Task>, changes: &mut Vec<AssignmentChange>) {
        let state = task.observed_state();
        if state < TaskState::Assigned {
            return;
        }
        let known = self.tasks.insert(task.id.clone(), task.clone());
        match &known {
            None if state <= TaskState::Running => self.need(view, task, changes),
            Some(_) if state > TaskState::Running => self.release(task, changes),
            _ => {}
        }
        let worth_telling = known
            .is_none_or(|known| state <= TaskState::Assigned || !same_but_for_status(&known, task));
        if worth_telling {
            changes.push(change(
                AssignmentAction::Update,
                Item::Task(with_credentials(view, task)),
            ));
        }
    }

    pub fn remove_task(&mut self, id: &str, changes: &mut Vec<AssignmentChange>) {
        let Some(task) = self.tasks.remove(id) else {
            return;
        };
        self.release(&task, changes);
        let only_id = Task {
            id: id.to_owned(),
            ..Task::default()
        };
        changes.push(change(AssignmentAction::Remove, Item::Task(only_id)));
    }

    /// Adds the task as a user of its dependencies. The first user brings the dependency to the
    /// node.
    fn need(&mut self, view: &View, task: &Task, changes: &mut Vec<AssignmentChange>) {
        let made_for_it = |dependency| match dependency {
            Dependency::Secret(id) if has_driver(view, &id) => {
                Dependency::OwnSecret(id, task.id.clone())
            }
            other => other,
        };
        let needed = dependencies(task).into_iter().map(made_for_it);
        self.need_all(view, &task.id, needed.collect(), changes);
    }

    fn need_all(
        &mut self,
        view: &View,
        user: &str,
        needed: BTreeSet<Dependency>,
        changes: &mut Vec<AssignmentChange>,
    ) {
        for dependency in needed {
            let users = self.users.entry(dependency.clone()).or_default();
            if users.is_empty() {
                changes.extend(dependency.content(view));
            }
            users.insert(user.to_owned());
        }
    }

    /// Removes the task as a user of its dependencies. The last user takes the dependency off the
    /// node.
    fn release(&mut self, task: &Task, changes: &mut Vec<AssignmentChange>) {
        let mut needed = dependencies(task);
        let own = needed.iter().filter_map(|dependency| match dependency {
            Dependency::Secret(id) => Some(Dependency::OwnSecret(id.clone(), task.id.clone())),
            _ => None,
        });
        needed.extend(own.collect::<Vec<_>>());
        self.release_all(&task.id, needed, changes);
    }

    /// A task that the node has.
    pub fn task(&self, id: &str) -> Option<&Task> {
        self.tasks.get(id).map(|task| &**task)
    }

    /// Whether a task still needs the secret that a driver makes for it.
    pub fn needs_own_secret(&self, secret: &str, task: &str) -> bool {
        let own = Dependency::OwnSecret(secret.to_owned(), task.to_owned());
        self.users.contains_key(&own)
    }

    fn release_all(
        &mut self,
        user: &str,
        needed: BTreeSet<Dependency>,
        changes: &mut Vec<AssignmentChange>,
    ) {
        for dependency in needed {
            let Some(users) = self.users.get_mut(&dependency) else {
                continue;
            };
            if users.remove(user) && users.is_empty() {
                self.users.remove(&dependency);
                changes.push(dependency.removal());
            }
        }
    }
}

impl Dependency {
    /// The change that sends the object. None if it was deleted meanwhile; the task then fails
    /// without it.
    fn content(&self, view: &View) -> Option<AssignmentChange> {
        let item = match self {
            Self::Secret(id) => Item::Secret(Secret::clone(view.secret(id)?)),
            // Its content comes from the driver.
            Self::OwnSecret(id, task) => Item::Secret(Secret {
                id: format!("{id}.{task}"),
                internal: true,
                ..Secret::clone(view.secret(id)?)
            }),
            Self::Config(id) => Item::Config(Config::clone(view.config(id)?)),
        };
        Some(change(AssignmentAction::Update, item))
    }

    fn removal(self) -> AssignmentChange {
        let item = match self {
            Self::Secret(id) => Item::Secret(Secret {
                id,
                ..Secret::default()
            }),
            Self::OwnSecret(id, task) => Item::Secret(Secret {
                id: format!("{id}.{task}"),
                ..Secret::default()
            }),
            Self::Config(id) => Item::Config(Config {
                id,
                ..Config::default()
            }),
        };
        change(AssignmentAction::Remove, item)
    }
}

fn dependencies(task: &Task) -> BTreeSet<Dependency> {
    let mut needed = BTreeSet::new();
    let Some(spec) = &task.spec else {
        return needed;
    };
    for reference in &spec.resource_references {
        let id = reference.resource_id.clone();
        match reference.resource_type() {
            ResourceType::Secret => drop(needed.insert(Dependency::Secret(id))),
            ResourceType::Config => drop(needed.insert(Dependency::Config(id))),
            ResourceType::Task | ResourceType::Volume => {}
        }
    }
    if let Some(Runtime::Container(container)) = &spec.runtime {
        let secrets = container
            .secrets
            .iter()
            .map(|reference| reference.secret_id.clone());
        needed.extend(secrets.map(Dependency::Secret));
        let configs = container
            .configs
            .iter()
            .map(|reference| reference.config_id.clone());
        needed.extend(configs.map(Dependency::Config));
    }
    needed
}

/// Whether the tasks differ in their status only. Agents need not hear of that, since they report
/// it. The comparison copies nothing, and parts that both tasks share are equal at a glance.
fn same_but_for_status(task: &Task, other: &Task) -> bool {
    let Task {
        status: _,
        meta: _,
        id,
        spec,
        service_id,
        slot,
        node_id,
        annotations,
        service_annotations,
        desired_state,
        networks,
        endpoint,
        log_driver,
        spec_version,
        assigned_generic_resources,
        job_iteration,
        volumes,
    } = task;
    *id == other.id
        && *desired_state == other.desired_state
        && *node_id == other.node_id
        && *spec == other.spec
        && *service_id == other.service_id
        && *slot == other.slot
        && *annotations == other.annotations
        && *service_annotations == other.service_annotations
        && *networks == other.networks
        && *endpoint == other.endpoint
        && *log_driver == other.log_driver
        && *spec_version == other.spec_version
        && *assigned_generic_resources == other.assigned_generic_resources
        && *job_iteration == other.job_iteration
        && *volumes == other.volumes
}

fn has_driver(view: &View, secret: &str) -> bool {
    let spec = view.secret(secret).and_then(|secret| secret.spec.as_ref());
    spec.is_some_and(|spec| spec.driver.is_some())
}

pub(super) fn change(action: AssignmentAction, item: Item) -> AssignmentChange {
    AssignmentChange {
        action: action.into(),
        assignment: Some(Assignment { item: Some(item) }),
    }
}

#[cfg(test)]
mod tests;
