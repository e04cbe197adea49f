//! Places the tasks of a Compose project that have no data yet: with their host paths, or at the project's home.

use std::path::Path;

use skep_objects::ONE_OFF_LABEL;
use skep_objects::jobs::has_service_label;
use skep_objects::local_data::kind::replicas;
use skep_objects::project_files::bind_mounts;
use skep_objects::stack::Stack;
use skep_objects::swarmkit::Task;
use skep_store::records::NamedRecord as _;
use skep_store::{Tx, TxError, View};

use super::filter::Requirements;
use super::local_data::was_rejected;
use super::stacks::{StackRecord, home};
use super::{Scheduler, requirements};
use crate::data_location::names::hostname;
use crate::data_location::slot::DataSlot;
use crate::named::labels;
use crate::pass::Pass;

impl Scheduler {
    /// Returns whether the task is assigned or waits. `is_in_group` says that other tasks will follow it.
    pub(super) fn place_in_project(
        &mut self,
        task: &Task,
        is_in_group: bool,
        pass: &mut Pass<'_>,
    ) -> Result<bool, TxError> {
        let Some((stack, is_single)) = project_of(pass.tx, task) else {
            return Ok(false);
        };
        let needs = Requirements {
            volumes: self.preassigned_choices(task, pass.tx),
            ..requirements(task)
        };
        // A hook that leaves no data gains nothing there, and is not repeated if the home has just been lost.
        let is_passing =
            has_service_label(task, ONE_OFF_LABEL) && DataSlot::of_task(pass.tx, task).is_none();
        let at_home = stack
            .home
            .as_ref()
            .filter(|_| (is_single || is_in_group) && !is_passing);
        let Some((path, mut nodes)) = nodes_with_paths(pass.tx, &stack, task, is_single, &needs)
        else {
            let earlier = pass.tx.tasks_by_slot(&task.service_id, task.slot);
            let alike = Vec::from_iter(earlier.filter(|other| other.spec == task.spec).cloned());
            return match at_home.filter(|node| !was_rejected(alike.iter(), node)) {
                Some(node) => self.prefer(task, node, needs, pass),
                None => Ok(false),
            };
        };
        nodes.sort_by_cached_key(|node| {
            let replicas = self.state_of(node, task).map(|(_, _, replicas)| replicas);
            (Some(node) != at_home, replicas)
        });
        for node in &nodes {
            if self.prefer(task, node, needs.clone(), pass)? {
                return Ok(true);
            }
        }
        let hosts = nodes.iter().map(|node| hostname(pass.tx, node));
        let why = format!(
            "waiting for {}, which has {path}. To run elsewhere, copy it there and deploy again",
            skep_objects::problems::list(hosts)
        );
        for node in &nodes {
            self.wait(task, node, &why, pass)?;
        }
        Ok(true)
    }
}

/// Stores a new home if the task's project has lost its own. Every drain places tasks, also those that follow their data.
pub(super) fn renew_home(tx: &mut Tx, task: &Task) -> Result<(), TxError> {
    let Some((stack, _)) = project_of(tx, task) else {
        return Ok(());
    };
    match home(tx, &stack) {
        home @ Some(_) if home != stack.home => StackRecord(Stack { home, ..stack }).put(tx),
        _ => Ok(()),
    }
}

/// Also returns whether the service has one replica. A hook or a one-off task counts as a task of its service.
fn project_of(view: &View, task: &Task) -> Option<(Stack, bool)> {
    let mut service = view.service(&task.service_id)?;
    if let Some(id) = labels(service)?.get(ONE_OFF_LABEL) {
        service = view.service(id)?;
    }
    let is_single = replicas(service.spec.as_ref()?)? <= 1;
    Some((StackRecord::of_project(view, service)?, is_single))
}

/// One of the task's host paths that an allowed node is known to have, and the allowed nodes that have the most of them.
/// Several replicas with a path outside the project suggest that every node has its own.
fn nodes_with_paths(
    view: &View,
    stack: &Stack,
    task: &Task,
    is_single: bool,
    needs: &Requirements,
) -> Option<(String, Vec<String>)> {
    let is_of_project = |path: &str| {
        let directory = stack.directory.as_ref().map(|directory| &directory.path);
        directory.is_some_and(|own| own.is_absolute() && Path::new(path).starts_with(own))
    };
    let binds = bind_mounts(task.spec.as_ref()?.container_spec()?);
    let paths = binds
        .filter(|(_, copy)| copy.is_none())
        .map(|(mount, _)| mount)
        .filter(|mount| is_single || mount.readonly && is_of_project(&mount.source))
        .filter_map(|mount| stack.host_paths.get_key_value(&mount.source));
    let paths = Vec::from_iter(paths);
    let count = |node: &String| {
        paths
            .iter()
            .filter(|(_, nodes)| nodes.contains(node))
            .count()
    };
    let mut nodes = Vec::from_iter(paths.iter().flat_map(|(_, nodes)| nodes.iter().cloned()));
    nodes.sort();
    nodes.dedup();
    nodes.retain(|id| {
        view.node(id)
            .is_some_and(|node| needs.kind.meets_constraints(node))
    });
    let most = nodes.iter().map(count).max()?;
    nodes.retain(|node| count(node) == most);
    let first = nodes.first()?;
    let rarest = paths.iter().filter(|(_, holders)| holders.contains(first));
    let (path, _) = rarest.min_by_key(|(_, holders)| holders.len())?;
    Some(((*path).clone(), nodes))
}
