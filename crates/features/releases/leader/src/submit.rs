//! Turns a deployment or a rollback into a stored release.

use prost::Message as _;
use skep_manager::LeaderServices;
use skep_manager::support::{ControlError, hold_back_image, make_newest};
use skep_objects::project_files::mount_target;
use skep_objects::release::{Options, Release, RollbackRequest, State};
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx};

use crate::apply::{is_rolled_back, prepare_rollback};
use crate::health::millis;
use crate::messages::{Action, Deployment, Submission};
use crate::records::{Entry, Progress, Result, Specs, Stage, Step};
use crate::specs::{self, services_of};
use crate::{check, history, plan};

/// The specs of two releases fit into one raft entry.
const MAX_SPECS_BYTES: usize = 1 << 20;

/// Returns the release's number.
pub fn submit(tx: &mut Tx, features: &LeaderServices, submission: Submission) -> Result<u64> {
    let stack = &submission.stack;
    let id = match &submission.action {
        Action::Deploy(it) => &it.options.request_id,
        Action::RollBack(it) => &it.request_id,
        Action::Check(..) => "",
    };
    if let Some(same) = Progress::of_stack(tx, stack)?
        .iter()
        .find(|it| !id.is_empty() && it.options.request_id == id)
    {
        return Ok(same.release.number);
    }
    match submission.action {
        Action::Deploy(deployment) => deploy(tx, features, stack, deployment),
        Action::RollBack(request) => {
            let number = roll_back(tx, features, stack, &request, false)?;
            if request.release.is_none() {
                refuse_old_secrets(tx, stack)?;
            }
            Ok(number)
        }
        Action::Check(mut deployment, objects) => {
            let mut trial = tx.dry_run();
            check::add_objects(&mut trial, objects)?;
            for (spec, _) in &mut deployment.services {
                check::resolve_names(&trial, &mut spec.0)?;
            }
            deploy(&mut trial, features, stack, deployment)
        }
    }
}

fn deploy(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    deployment: Deployment,
) -> Result<u64> {
    let Deployment { options, services } = deployment;
    let is_rotation = services.iter().any(|it| it.1.is_none());
    // A rotation has only some of the services, so it would leave the stack half deployed.
    if let Some(running) = Progress::running(tx, stack)?.filter(|it| !it.release.is_applied)
        && is_rotation
    {
        return Err(ControlError::Precondition(format!(
            "release {} of stack {stack} is being deployed: try again when it has ended",
            running.release.number
        )));
    }
    supersede(tx, stack)?;
    let (mut all, mut listed) = (
        history::current_specs(tx, stack)?,
        Vec::<(String, Stage)>::new(),
    );
    let predecessor = history::add_current(tx, stack, &all, is_rotation)?;
    for (mut spec, depends_on) in services {
        let name = specs::name(&spec.0).to_owned();
        if specs::stack(Some(&spec.0)) != Some(stack) || listed.iter().any(|it| it.0 == name) {
            return Err(ControlError::Invalid(format!(
                "service {name} is listed twice, or lacks the label of stack {stack}"
            )));
        }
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
    begin(tx, features, stack, options, &all, steps, predecessor)
}

/// With `keeps_secrets`, the services keep their current versions of secrets.
fn roll_back(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    request: &RollbackRequest,
    keeps_secrets: bool,
) -> Result<u64> {
    supersede(tx, stack)?;
    let releases = Progress::of_stack(tx, stack)?;
    let (target, what) = match request.release {
        Some(number) => (
            releases.iter().find(|it| it.release.number == number),
            format!("release {number}"),
        ),
        None => (
            history::last_good(tx, &releases)?,
            "earlier good release".to_owned(),
        ),
    };
    let target =
        target.ok_or_else(|| ControlError::Precondition(format!("stack {stack} has no {what}")))?;
    let (wanted, mut all) = (target.specs(tx)?, target.specs(tx)?);
    let current = history::current_specs(tx, stack)?;
    history::add_current(tx, stack, &current, false)?;
    for (name, entry) in all.services.iter_mut().filter(|_| keeps_secrets) {
        if let Some(running) = current.services.get(name) {
            specs::take_secrets(&mut entry.spec.0, &running.spec.0);
        }
    }
    current.iter().try_for_each(|it| hold_back_image(tx, it))?;
    // Otherwise the next use of a name would get the content that is being rolled back.
    for container in all.iter().filter_map(|it| it.container_spec()) {
        let secrets = container.secrets.iter().map(|it| &it.secret_id);
        for id in secrets.chain(container.configs.iter().map(|it| &it.config_id)) {
            make_newest(tx, stack, id)?;
        }
    }
    let mut listed = Vec::new();
    for (name, entry) in &mut all.services {
        if prepare_rollback(tx, features, &mut entry.spec.0)? {
            listed.push((name.clone(), Stage::Waiting));
        }
    }
    let mut steps = plan::steps(tx, &all, listed)?;
    for step in &mut steps {
        step.is_rollback = true;
    }
    let options = Options {
        request_id: request.request_id.clone(),
        description: format!("rollback to {}", target.release.number),
        timeout_seconds: request.timeout_seconds,
        ..Options::default()
    };
    let number = begin(tx, features, stack, options, &all, steps, None)?;
    for mut undone in Progress::of_stack(tx, stack)? {
        if (target.release.number + 1..number).contains(&undone.release.number)
            && !history::is_same(&undone.specs(tx)?, &wanted)
        {
            undone.release.rolled_back_by.get_or_insert(number);
            undone.put(tx)?;
        }
    }
    Ok(number)
}

/// An old password may no longer work, or may have leaked, so the user has to name the release that has it.
fn refuse_old_secrets(tx: &Tx, stack: &str) -> Result<()> {
    let Some(rollback) = Progress::running(tx, stack)? else {
        return Ok(());
    };
    for wanted in rollback.specs(tx)?.iter() {
        let current = tx
            .service_by_name(specs::name(wanted))
            .and_then(|it| it.spec.as_ref());
        let mut changed = current
            .into_iter()
            .flat_map(|it| specs::changed_secrets(it, wanted));
        if let Some((new, old)) = changed.find(|it| mount_target(it.0).is_none()) {
            return Err(ControlError::Precondition(format!(
                "the {} would replace the secret {} with {}. If that still works, name the release: skep stack rollback {stack} NUMBER",
                rollback.release.description, new.secret_name, old.secret_name
            )));
        }
    }
    Ok(())
}

/// Ends the running release. If it is atomic, the same transaction begins its rollback.
pub fn fail(
    tx: &mut Tx,
    features: &LeaderServices,
    mut progress: Progress,
    error: String,
) -> Result<()> {
    progress
        .release
        .changed
        .retain(|it| !tx.service_by_name(it).is_some_and(|it| is_rolled_back(it)));
    history::end(tx, &mut progress, State::Failed, error)?;
    if !progress.options.atomic {
        return Ok(());
    }
    let undo = |tx: &mut Tx| match progress.is_first {
        false => roll_back(
            tx,
            features,
            &progress.stack,
            &RollbackRequest {
                release: progress.predecessor,
                ..RollbackRequest::default()
            },
            // The last good release may have a password that was changed since.
            progress.predecessor.is_none(),
        ),
        true => {
            let options = Options {
                description: "removal of a failed first release".to_owned(),
                ..Options::default()
            };
            begin(
                tx,
                features,
                &progress.stack,
                options,
                &Specs::default(),
                Vec::new(),
                None,
            )
        }
    };
    match undo(&mut tx.dry_run()) {
        Ok(_) => progress.release.rolled_back_by = Some(undo(tx)?),
        Err(error) => progress.release.error += &format!("\nIt was not rolled back: {error}"),
    }
    Ok(progress.put(tx)?)
}

/// A correction must not have to wait for the timeout of the release that it corrects.
fn supersede(tx: &mut Tx, stack: &str) -> Result<()> {
    if let Some(mut running) = Progress::running(tx, stack)? {
        history::end(
            tx,
            &mut running,
            State::Superseded,
            "a newer release has superseded it".to_owned(),
        )?;
    }
    Ok(())
}

fn begin(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    options: Options,
    all: &Specs,
    steps: Vec<Step>,
    predecessor: Option<u64>,
) -> Result<u64> {
    if all.iter().map(|it| it.encoded_len()).sum::<usize>() > MAX_SPECS_BYTES {
        // The client then updates the services one by one.
        return Err(ControlError::Unimplemented(format!(
            "the specs of a release are limited to {MAX_SPECS_BYTES} bytes"
        )));
    }
    for name in all.services.keys() {
        if tx
            .service_by_name(name)
            .is_some_and(|it| specs::stack(it.spec.as_ref()) != Some(stack))
        {
            return Err(ControlError::Exists(format!(
                "service {name} already exists outside stack {stack}"
            )));
        }
    }
    let names = Vec::from_iter(services_of(tx, stack).map(|it| it.name().to_owned()));
    let mut progress = Progress {
        stack: stack.to_owned(),
        release: Release {
            description: options.description.clone(),
            ..Release::default()
        },
        options,
        has_begun: steps.iter().all(|it| it.stage != Stage::NeedsHook),
        steps,
        predecessor,
        is_first: names.is_empty(),
        removals: names
            .into_iter()
            .filter(|it| !all.services.contains_key(it))
            .collect(),
        progressed_at: millis(tx.now()),
        ..Progress::default()
    };
    history::add(tx, &mut progress, all)?;
    check::try_steps(tx, features, &progress, all)?;
    Ok(progress.release.number)
}
