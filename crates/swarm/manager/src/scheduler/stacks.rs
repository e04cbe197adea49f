//! The record of a stack, and the choice of a Compose project's home.

use std::cmp::Reverse;
use std::fmt::Write as _;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use skep_lease::replica_set::mounts;
use skep_objects::labels::STACK;
use skep_objects::local_data::storage::Storage;
use skep_objects::stack::Stack;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Service, ServiceSpec, node_status::State};
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record, UnreadableRecord};

use super::constraint::Constraint;
use crate::data_location::claim::Claim;
use crate::data_location::data_move::DataMove;
use crate::data_location::inventory::NodeVolume;
use crate::named::labels;
use crate::transitions::is_live;
use crate::volumes::replicated::state;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StackRecord(pub Stack);

impl Record for StackRecord {
    const KIND: &str = "skep.stack";
    type Encoding = Json;
}

impl NamedRecord for StackRecord {
    fn name(&self) -> String {
        record_name(&self.0.name)
    }
}

/// Names of records ignore case, and names of stacks may have any character.
fn record_name(stack: &str) -> String {
    let mut name = "stack/".to_owned();
    for byte in stack.bytes() {
        let _ = write!(name, "{byte:02x}");
    }
    name
}

impl StackRecord {
    pub fn of(view: &View, stack: &str) -> Result<Option<Stack>, UnreadableRecord> {
        Ok(Self::get(view, &record_name(stack))?.map(|record| record.0))
    }

    /// That of the service's Compose project. Placement does without a record that cannot be read, which the doctor reports.
    pub(crate) fn of_project(view: &View, service: &Service) -> Option<Stack> {
        let stack = Self::of(view, labels(service)?.get(STACK)?).ok()??;
        stack.dialect.is_project().then_some(stack)
    }
}

/// The stored home, unless that node is drained or removed.
#[must_use]
pub fn valid_home(view: &View, stack: &Stack) -> Option<String> {
    let node = view.node(stack.home.as_ref()?)?;
    (availability(node) != Availability::Drain).then(|| node.id.clone())
}

/// The stored home, or else the one that its running services would get now.
pub(crate) fn home(view: &View, stack: &Stack) -> Option<String> {
    valid_home(view, stack).or_else(|| {
        let is_own = |service: &&Arc<Service>| {
            labels(service).and_then(|labels| labels.get(STACK)) == Some(&stack.name)
        };
        let services = view.services().filter(is_own);
        let specs = Vec::from_iter(services.filter_map(|service| service.spec.as_ref()));
        choose_home(view, stack, &specs)
    })
}

/// The active node with the project's data, else with its paths, else the emptiest that suits the most services.
#[must_use]
pub fn choose_home(view: &View, stack: &Stack, specs: &[&ServiceSpec]) -> Option<String> {
    let with_data = Vec::from_iter(specs.iter().flat_map(|spec| nodes_with_data(view, spec)));
    let constraints = specs.iter().filter_map(|spec| {
        let placement = spec.task.as_ref()?.placement.as_ref()?;
        Constraint::parse_all(&placement.constraints).ok()
    });
    let constraints = Vec::from_iter(constraints);
    let eligible = view
        .nodes()
        .filter(|node| availability(node) == Availability::Active && state(node) != State::Down);
    let best = eligible.max_by_key(|node| {
        let data = with_data.iter().filter(|id| **id == node.id).count();
        let holders = stack.host_paths.values();
        let paths = holders.filter(|nodes| nodes.contains(&node.id)).count();
        let is_met = |all: &&Vec<Constraint>| all.iter().all(|one| one.matches(node));
        let suited = constraints.iter().filter(is_met).count();
        let (mut own_tasks, mut all_tasks) = (0, 0);
        for task in view.tasks_by_node(&node.id).filter(|task| is_live(task)) {
            let annotations = task.service_annotations.as_ref();
            let of = annotations.and_then(|own| own.labels.get(STACK));
            own_tasks += usize::from(of == Some(&stack.name));
            all_tasks += 1;
        }
        (data, paths, suited, own_tasks, Reverse(all_tasks))
    });
    best.map(|node| node.id.clone())
}

/// For each volume or directory of the service, the node that has it or is getting it.
fn nodes_with_data(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let service = spec.annotations.as_ref().map_or("", |own| &own.name);
    let mut nodes = Vec::new();
    for mount in mounts(spec.task.as_deref()) {
        let source = Storage::of_mount(mount).1;
        if let Ok(Some(claim)) = Claim::stored(view, source, service, 1) {
            let moves = DataMove::leaving(view, &claim.node).unwrap_or_default();
            let mut moves = moves.into_iter();
            let moving = moves.find(|moving| moving.sources.contains(source));
            nodes.push(moving.map_or(claim.node, |moving| moving.to));
        } else {
            let copies = NodeVolume::local(view, source).unwrap_or_default();
            let filled = copies.into_iter().filter(|copy| !copy.content.is_empty);
            nodes.extend(filled.map(|copy| copy.node));
        }
    }
    nodes
}

fn availability(node: &Node) -> Availability {
    let spec = node.spec.as_ref();
    spec.map_or(Availability::Active, |spec| spec.availability())
}
