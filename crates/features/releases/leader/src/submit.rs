//! Turns a deployment or a rollback into a stored release.

use skep_manager::LeaderServices;
use skep_manager::support::{ControlError, hold_back_image, labels_of_swarm};
use skep_objects::release::StackRequest;
use skep_objects::{ALERT_EMAIL_LABEL, WEBHOOK_LABEL};
use skep_store::{Tx, View};

use crate::messages::{Action, Deployment, Submission};
use crate::records::{Entry, Progress, Result, Stage};
use crate::specs;
use crate::start::{NewRelease, supersede};
use crate::{check, data, history, objects, plan, rollback, stacks};

/// Returns the release's number.
pub fn submit(tx: &mut Tx, features: &LeaderServices, submission: Submission) -> Result<u64> {
    let stack = &submission.stack;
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
        Action::Deploy(deployment) => deploy(tx, features, stack, deployment),
        Action::RollBack(request) => rollback::by_request(tx, features, stack, &request),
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
            deploy(&mut trial, features, stack, deployment)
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

fn deploy(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    deployment: Deployment,
) -> Result<u64> {
    let Deployment {
        options,
        services,
        stack: request,
    } = deployment;
    let is_rotation = services.iter().any(|it| it.1.is_none());
    if let Some(running) = Progress::running(tx, stack)? {
        let title = running.release.title();
        let text =
            format!("{title} of stack {stack} is being deployed: try again when it has ended");
        if options.queue {
            return Err(ControlError::Exists(text));
        }
        // A rotation has only some of the services, so it would leave the stack half deployed.
        if is_rotation && !running.release.is_applied {
            return Err(ControlError::Precondition(text));
        }
    }
    if request.is_none() && !is_rotation {
        stacks::refuse_old_client(tx, stack)?;
    }
    let mut log = Vec::from_iter(supersede(tx, stack, &options.origin)?);
    let mut all = history::current_specs(tx, stack)?;
    let mut listed = Vec::<(String, Stage)>::new();
    let predecessor = history::add_current(tx, stack, &all, is_rotation)?;
    let chosen = request.as_ref().map(|request| request.objects.clone());
    let chosen = chosen.unwrap_or_else(|| {
        let specs = services.iter().map(|(spec, _)| &spec.0);
        specs.flat_map(objects::mounted).collect()
    });
    all.objects = Some(objects::current(tx, stack, &chosen));
    for (mut spec, depends_on) in services {
        let name = specs::name(&spec.0).to_owned();
        if specs::stack(Some(&spec.0)) != Some(stack) || listed.iter().any(|it| it.0 == name) {
            return Err(ControlError::Invalid(format!(
                "service {name} is listed twice, or lacks the label of stack {stack}"
            )));
        }
        objects::use_staged(tx, stack, &mut spec.0, &chosen);
        let stored = tx.service_by_name(&name).map(|it| &**it);
        // A restart is no part of a release.
        let restarts = stored.and_then(|it| Some(it.spec.as_ref()?.task.as_ref()?.force_update));
        spec.0.task.get_or_insert_default().force_update = restarts.unwrap_or(0);
        let needs_hook = features.pre_deploy()?.is_needed(tx, stored, &spec.0);
        let stage = match needs_hook
            .map_err(|it| ControlError::Invalid(format!("service {name}: {it}")))?
        {
            true => Stage::NeedsHook,
            false => Stage::Waiting,
        };
        hold_back_image(tx, &spec.0)?;
        let depends_on = depends_on
            .or_else(|| Some(all.services.remove(&name)?.depends_on))
            .unwrap_or_default();
        all.services
            .insert(name.clone(), Entry { spec, depends_on });
        listed.push((name, stage));
    }
    all.services
        .retain(|name, _| !options.prune || listed.iter().any(|it| it.0 == *name));
    let steps = plan::steps(tx, &all, listed)?;
    let mut created = Default::default();
    if let Some(request) = request {
        log.extend(stacks::record(
            tx,
            stack,
            request.record,
            &Vec::from_iter(all.iter()),
        )?);
        stacks::store_source(tx, stack, request.source)?;
        created = request.created;
    }
    let release = NewRelease {
        options,
        backups: data::plan_backups(tx, &all, &steps)?,
        restores: Vec::new(),
        specs: all,
        steps,
        predecessor,
        created,
        log,
    };
    release.begin(tx, features, stack)
}
