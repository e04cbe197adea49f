//! Turns a deployment or a rollback into a stored release.

use skep_manager::LeaderServices;
use skep_manager::support::{ControlError, labels_of_swarm};
use skep_objects::release::StackRequest;
use skep_objects::{ALERT_EMAIL_LABEL, WEBHOOK_LABEL};
use skep_store::{Tx, View};

use crate::messages::{Action, Submission};
use crate::records::{Progress, Result};
use crate::{check, deployment, rollback, stacks};

/// Returns the release's number.
pub fn submit(tx: &mut Tx, features: &LeaderServices, submission: Submission) -> Result<u64> {
    let stack = &submission.stack;
    let is_deployer = submission.deployer.is_some();
    let id = match &submission.action {
        Action::Deploy(it) => &it.options.request_id,
        Action::RollBack(it) => &it.request_id,
        Action::Check(..) | Action::Survey(_) | Action::Record(_) => "",
    };
    if let Some(same) = Progress::of_stack(tx, stack)?
        .iter()
        .find(|it| !id.is_empty() && it.options.request_id == id)
    {
        return Ok(same.release.number);
    }
    let notifies = match &submission.action {
        Action::Deploy(deployment) | Action::Check(deployment, _) => deployment.options.notify,
        Action::RollBack(request) => request.notify,
        Action::Survey(_) | Action::Record(_) => false,
    };
    if notifies && !has_alert_channel(tx) {
        return Err(ControlError::Invalid(
            "--notify needs an alert channel: set one with `skep swarm update --webhook` or `--alert-email`".to_owned(),
        ));
    }
    match submission.action {
        Action::Deploy(deployment) => {
            deployment::deploy(tx, features, stack, deployment, submission.deployer)
        }
        Action::RollBack(mut request) => {
            request.origin.user = submission.deployer.unwrap_or(request.origin.user);
            rollback::by_request(tx, features, stack, &request, is_deployer)
        }
        Action::Record(record) => stacks::record(tx, stack, record, &[]).map(|_| 0),
        Action::Survey(_) => Err(ControlError::Invalid("a survey is no release".to_owned())),
        Action::Check(mut deployment, objects) => {
            let mut trial = tx.dry_run();
            deployment.options.queue = false;
            // A viewer's plan, and that of the dashboard's editor, come without a survey.
            let record = stacks::stored(&trial, stack)?.unwrap_or_default();
            deployment.stack.get_or_insert_with(|| {
                Box::new(StackRequest {
                    record,
                    ..StackRequest::default()
                })
            });
            check::add_objects(&mut trial, objects)?;
            for (spec, _) in &mut deployment.services {
                check::resolve_names(&trial, &mut spec.0)?;
            }
            // These specs lack what their images add, so a deployer's are compared only when they are submitted.
            deployment::deploy(&mut trial, features, stack, deployment, None)
        }
    }
}

fn has_alert_channel(view: &View) -> bool {
    let labels = view
        .the_cluster()
        .and_then(|cluster| labels_of_swarm(cluster));
    let is_set = |name: &str| {
        labels
            .and_then(|labels| labels.get(name))
            .is_some_and(|value| !value.is_empty())
    };
    is_set(WEBHOOK_LABEL) || is_set(ALERT_EMAIL_LABEL)
}
