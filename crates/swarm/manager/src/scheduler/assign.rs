//! Assigns one task to a given node.

use std::sync::Arc;

use skep_objects::swarmkit::{Task, TaskState};
use skep_store::TxError;

use super::Scheduler;
use super::filter::Requirements;
use super::nodes::NodeIndex;
use crate::data_location::names::is_path;
use crate::data_location::recording::note_assignment;
use crate::data_location::slot::DataSlot;
use crate::pass::Pass;
use crate::transitions::{self, Owner};

pub(super) const ASSIGNED: &str = "scheduler assigned task to node";

impl Scheduler {
    /// The caller has checked that the node meets the requirements.
    pub(super) fn assign(
        &mut self,
        task: &Task,
        at: NodeIndex,
        needs: Requirements,
        message: &str,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        let Some(node) = self.cluster.node(at).map(|it| Arc::clone(&it.node)) else {
            return Ok(());
        };
        let attachments = needs.volumes.and_then(|it| it.on(&node));
        let service = self.cluster.service_index(&task.service_id);
        let generic = self
            .cluster
            .place(&task.id, service, at, &Arc::new(needs.demand));
        let now = pass.now;
        let task = pass.tx.edit_task(&task.id, |task| {
            if transitions::advance(task, Owner::Scheduler, TaskState::Assigned, message, now) {
                task.node_id = node.id.as_str().into();
                task.assigned_generic_resources = generic;
                task.volumes = attachments.unwrap_or_default();
            }
        })?;
        self.note_volumes(&task, true);
        note_data(&task, pass)
    }
}

/// Records where an assigned task has its data. A bind mount is not created on another node than its first one: as in
/// Docker, a node that lacks the path rejects the task.
pub(super) fn note_data(task: &Task, pass: &mut Pass<'_>) -> Result<(), TxError> {
    let Some(slot) = DataSlot::of_task(pass.tx, task) else {
        return Ok(());
    };
    for (data, claim) in slot.claims(pass.tx)? {
        if data.is_created
            && !data.is_data()
            && task.node_id != *claim.node
            && is_path(&data.source)
        {
            pass.tx
                .edit_task(&task.id, |it| forbid_creation(it, &data.source))?;
        }
    }
    note_assignment(pass.tx, &slot, task)
}

fn forbid_creation(task: &mut Task, path: &str) {
    let container = task.spec.as_mut().and_then(|it| it.container_spec_mut());
    let mounts = container.into_iter().flat_map(|it| &mut it.mounts);
    for options in mounts
        .filter(|it| it.source == path)
        .filter_map(|it| it.bind_options.as_mut())
    {
        options.createmountpoint = false;
    }
}
