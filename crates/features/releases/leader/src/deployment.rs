//! Turns the specs of a deployment into a release.

use std::collections::BTreeSet;

use skep_manager::LeaderServices;
use skep_manager::support::{ControlError, hold_back_image};
use skep_objects::automation::Trigger;
use skep_objects::release::{Dependencies, Options};
use skep_objects::swarmkit::ServiceSpec;
use skep_store::records::Protobuf;
use skep_store::{Tx, View};

use crate::apply::{completed, keep_autoscaled_replicas};
use crate::messages::Deployment;
use crate::records::{Entry, Progress, Result, Specs, Stage};
use crate::start::{NewRelease, supersede};
use crate::triggers::{self, GitStack};
use crate::{data_plan, history, images_only, objects, plan, preview, specs, stacks, stopped};

/// Returns the release's number, or 0 for a commit that changes nothing. `deployer` names the key that has sent it.
pub fn deploy(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    deployment: Deployment,
    deployer: Option<String>,
) -> Result<u64> {
    let Deployment {
        mut options,
        mut services,
        stack: mut request,
    } = deployment;
    let is_partial = services.iter().any(|(_, depends_on)| depends_on.is_none());
    let changes_only_images = deployer.is_some() || options.trigger == Trigger::FollowedImage;
    if let Some(name) = deployer {
        restrict_to_deployer(&mut options, name)?;
        // An operator may deploy the stored file again, so a deployer must not replace it.
        request = None;
    } else if request.is_none() && !is_partial {
        stacks::require_record(tx, stack)?;
    }
    triggers::admit(tx, stack, &options.trigger, is_partial)?;
    refuse_while_running(tx, stack, &options, is_partial)?;
    let mut log = Vec::new();
    if !is_partial {
        let specs = services.iter_mut().map(|(spec, _)| &mut spec.0);
        log.extend(preview::renew(tx, stack, options.expires_seconds, specs)?);
    }
    let current = history::current_specs(tx, stack)?;
    let chosen = request.as_ref().map(|request| request.objects.clone());
    let chosen = chosen.unwrap_or_else(|| {
        services
            .iter()
            .flat_map(|(spec, _)| objects::mounted(&spec.0))
            .collect()
    });
    let (mut all, listed) = merge(tx, features, stack, &current, services, &chosen)?;
    all.services
        .retain(|name, _| !options.prune || listed.iter().any(|(own, _)| own == name));
    if changes_only_images {
        for (name, entry) in &mut all.services {
            if let Ok(old) = current.of(name) {
                keep_autoscaled_replicas(&mut entry.spec.0, old);
            }
        }
        images_only::check_stack(tx, features, stack, &current, &all)?;
    }
    let trigger = options.trigger.clone();
    if is_unchanged_commit(tx, features, stack, &trigger, &current, &all)? {
        triggers::note_release(tx, stack, &trigger, None)?;
        return Ok(0);
    }
    log.extend(supersede(tx, stack, &options.origin)?);
    stopped::refuse_unfinished(tx, stack)?;
    let predecessor = history::add_current(tx, stack, &current, is_partial)?;
    for (name, _) in &listed {
        hold_back_image(tx, all.of(name)?)?;
    }
    let steps = plan::steps(tx, &all, listed)?;
    let mut created = BTreeSet::new();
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
        backups: data_plan::plan_backups(tx, &all, &steps)?,
        specs: all,
        steps,
        predecessor,
        created,
        log,
        ..NewRelease::default()
    };
    let number = release.begin(tx, features, stack)?;
    triggers::note_release(tx, stack, &trigger, Some(number))?;
    Ok(number)
}

fn restrict_to_deployer(options: &mut Options, name: String) -> Result<()> {
    if options.expires_seconds.is_some() {
        return Err(ControlError::Invalid(
            "a deployer cannot use --expires".to_owned(),
        ));
    }
    options.origin.user = name;
    options.trigger = Trigger::User;
    // Superseding would leave another user's release half applied.
    options.queue = true;
    Ok(())
}

fn refuse_while_running(
    view: &View,
    stack: &str,
    options: &Options,
    is_partial: bool,
) -> Result<()> {
    let Some(running) = Progress::running(view, stack)? else {
        return Ok(());
    };
    let title = running.release.title();
    let text = format!("{title} of stack {stack} is being deployed: try again when it has ended");
    if options.queue {
        return Err(ControlError::Exists(text));
    }
    // A release with only some of the services would leave the stack half deployed.
    if is_partial && !running.release.is_applied {
        return Err(ControlError::Precondition(text));
    }
    Ok(())
}

/// The current specs with the deployment's in their place, and the first stage of each of those. `chosen` has the ids of its
/// secrets and configs.
fn merge(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    current: &Specs,
    services: Vec<(Protobuf<ServiceSpec>, Option<Dependencies>)>,
    chosen: &BTreeSet<String>,
) -> Result<(Specs, Vec<(String, Stage)>)> {
    let mut all = current.clone();
    let mut listed = Vec::<(String, Stage)>::new();
    all.objects = objects::current(tx, stack, chosen);
    for (mut spec, depends_on) in services {
        let name = specs::name(&spec.0).to_owned();
        if specs::stack(Some(&spec.0)) != Some(stack) || listed.iter().any(|(own, _)| *own == name)
        {
            return Err(ControlError::Invalid(format!(
                "service {name} is listed twice, or lacks the label of stack {stack}"
            )));
        }
        objects::use_staged(tx, stack, &mut spec.0, chosen);
        let stored = tx.service_by_name(&name).map(|service| &**service);
        // A restart is no part of a release.
        let restarts =
            stored.and_then(|service| Some(service.spec.as_ref()?.task.as_ref()?.force_update));
        spec.0.task.get_or_insert_default().force_update = restarts.unwrap_or(0);
        let needs_hook = features.pre_deploy()?.is_needed(tx, stored, &spec.0);
        let needs_hook = needs_hook
            .map_err(|error| ControlError::Invalid(format!("service {name}: {error}")))?;
        let depends_on = depends_on
            .or_else(|| Some(all.services.remove(&name)?.depends_on))
            .unwrap_or_default();
        all.services
            .insert(name.clone(), Entry { spec, depends_on });
        listed.push((
            name,
            if needs_hook {
                Stage::NeedsHook
            } else {
                Stage::Waiting
            },
        ));
    }
    Ok((all, listed))
}

/// A commit is compared with the newest release, so that it leaves changes by hand alone. `stack sync` undoes them.
fn is_unchanged_commit(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    trigger: &Trigger,
    current: &Specs,
    wanted: &Specs,
) -> Result<bool> {
    let git = triggers::record_of::<GitStack>(tx, stack)?;
    let (Trigger::Commit { .. }, Some(git)) = (trigger, git) else {
        return Ok(false);
    };
    let Some(newest) = Progress::of_stack(tx, stack)?
        .into_iter()
        .next()
        .filter(Progress::is_good)
    else {
        return Ok(false);
    };
    let released = newest.specs(tx)?;
    let bases = [&released]
        .into_iter()
        .chain(git.is_sync_pending().then_some(current));
    Ok(Vec::from_iter(bases)
        .into_iter()
        .all(|base| is_same(tx, features, stack, base, wanted)))
}

/// A spec that the control API refuses counts as a change, so that the release reports it.
fn is_same(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    one: &Specs,
    other: &Specs,
) -> bool {
    if !one.services.keys().eq(other.services.keys()) || objects::differ(tx, stack, one, other) {
        return false;
    }
    one.iter().zip(other.iter()).all(|(one, other)| {
        let mut other = other.clone();
        keep_autoscaled_replicas(&mut other, one);
        let [one, other] =
            [one, &other].map(|spec| Some(specs::normalized(&completed(tx, features, spec).ok()?)));
        one.is_some() && one == other
    })
}
