//! Checks tasks whose node was chosen when they were created.

use skep_objects::swarmkit::Task;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_store::TxError;

use super::filter::{Refusal, Refusals, Requirements};
use super::groups::with_problem;
use super::{Scheduler, is_schedulable, requirements};
use crate::pass::Pass;
use crate::transitions;

impl Scheduler {
    pub(super) fn plan_preassigned(
        &mut self,
        id: &str,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        let Some(task) = pass
            .tx
            .task(id)
            .filter(|task| is_schedulable(task))
            .cloned()
        else {
            return Ok(());
        };
        let Some(at) = self.cluster.node_index(&task.node_id) else {
            // The transaction may have a node whose event has not arrived yet.
            let blocked = self.blocked_preassigned.entry(task.node_id.to_string());
            blocked.or_default().insert(id.to_owned());
            return Ok(());
        };
        let volumes = self.preassigned_choices(&task, pass.tx);
        let requirements = Requirements {
            volumes: volumes.clone(),
            ..requirements(&task)
        };
        let service = self.cluster.service_index(&task.service_id);
        let here = self.cluster.tasks_of(service, at);
        let refusal = self
            .cluster
            .node(at)
            .and_then(|state| requirements.refusal(state, here))
            // An attached container already runs on its node, so the node's availability does not
            // matter.
            .filter(|refusal| !(is_attachment(&task) && *refusal == Refusal::NotReady));
        let now = pass.now;
        if let Some(refusal) = refusal {
            let mut refusals = Refusals::of(&requirements);
            refusals.add(refusal);
            let blocked = self.blocked_preassigned.entry(task.node_id.to_string());
            blocked.or_default().insert(id.to_owned());
            let text = with_problem(refusals.explain(), volumes.as_deref());
            pass.tx
                .edit_task(id, |task| transitions::explain(task, &text, now))?;
            return Ok(());
        }
        let message = "scheduler confirmed task can run on preassigned node";
        self.assign(&task, at, requirements, message, pass)
    }
}

/// Whether the task attaches a container outside services to a network.
fn is_attachment(task: &Task) -> bool {
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    matches!(runtime, Some(Runtime::Attachment(_)))
}
