//! Returns a stack to an earlier release: by request, or because an atomic release has failed.

use skep_manager::LeaderServices;
use skep_manager::support::{ControlError, hold_back_image};
use skep_objects::problems::list;
use skep_objects::project_files::mount_target;
use skep_objects::release::{Options, Origin, RollbackRequest, State};
use skep_store::records::NamedRecord as _;
use skep_store::records::formats::DataFormat;
use skep_store::{StoreObject as _, Tx, View};

use crate::apply::{is_rolled_back, prepare_rollback};
use crate::records::{Progress, Result, Specs, Stage};
use crate::replacement::Replacements;
use crate::stacks::unstored_directories;
use crate::start::{NewRelease, supersede};
use crate::{data_plan, history, images_only, objects, plan, specs, stopped, triggers};

/// Returns the rollback's number.
pub fn by_request(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    request: &RollbackRequest,
    is_deployer: bool,
) -> Result<u64> {
    if is_deployer && request.data {
        return Err(ControlError::Invalid(
            "a deployer cannot roll back data".to_owned(),
        ));
    }
    if request.data {
        // A leader of 0.3.0 would start the services on half-restored volumes.
        DataFormat::require(tx, 2, "a rollback with data")?;
    }
    let before = history::current_specs(tx, stack)?;
    if request.release.is_none() && !request.data {
        refuse_skipping(tx, stack)?;
    }
    // Before the rollback, which may remove the last label that follows an image.
    let paused = triggers::pause_for_rollback(tx, stack)?;
    let number = roll_back(tx, features, stack, request)?;
    let mut is_continued = false;
    if let Some(mut rollback) = Progress::running(tx, stack)? {
        is_continued = rollback.replacements.may_have_changed();
        if is_deployer && !rollback.stopped.is_empty() {
            return Err(ControlError::Invalid(
                "a deployer cannot abandon a rollback of data".to_owned(),
            ));
        }
        if is_deployer {
            let restored = rollback.specs(tx)?;
            images_only::check_stack(tx, features, stack, &before, &restored)?;
        }
        rollback.release.log.extend(paused);
        rollback.put(tx)?;
    }
    // The rollback that is continued has chosen its secrets already.
    if request.release.is_none() && !is_continued {
        refuse_old_secrets(tx, stack, &before)?;
    }
    Ok(number)
}

fn roll_back(
    tx: &mut Tx,
    features: &LeaderServices,
    stack: &str,
    request: &RollbackRequest,
) -> Result<u64> {
    let mut log = Vec::from_iter(supersede(tx, stack, &request.origin)?);
    let unfinished = stopped::take_over(tx, stack, request)?;
    let releases = Progress::of_stack(tx, stack)?;
    let continued = unfinished
        .as_ref()
        .filter(|rollback| request.data && !stopped::is_abandonment(rollback));
    // An unfinished rollback has the specs of its own target.
    let target = match continued {
        Some(rollback) => rollback,
        None => find_target(tx, stack, &releases, request)?,
    };
    let mut description = format!("rollback to {}", target.release.number);
    let mut restores = Vec::new();
    let mut replacements = Replacements::default();
    if let Some(rollback) = continued {
        description.clone_from(&rollback.release.description);
        (restores, replacements) = data_plan::plan_rest(tx, rollback)?;
        log.push(format!("Continuing release {}", rollback.release.number));
    } else if request.data {
        description += " with data";
        restores = data_plan::plan_restores(tx, &releases, target)?;
        replacements.target = target.release.number;
    } else if let Some(abandoned) = &unfinished {
        log.push(format!(
            "Abandoning release {}: the volumes stay as they are",
            abandoned.release.number
        ));
    }
    replacements.has_inherited_stop = unfinished.is_some();
    if let Some(abandoned) = unfinished.as_ref().filter(|_| continued.is_none()) {
        replacements.earlier_copies = abandoned.replacements.copies_for_successor();
    }
    let (wanted, mut all) = (target.specs(tx)?, target.specs(tx)?);
    let current = history::current_specs(tx, stack)?;
    history::add_current(tx, stack, &current, false)?;
    if request.keep_secrets {
        keep_secrets(tx, &mut all, &current);
    }
    current.iter().try_for_each(|it| hold_back_image(tx, it))?;
    let changed = objects::changed(tx, stack, &current, &all);
    log.extend(changed.map(|(new, old, _)| format!("Restoring {old} in the place of {new}")));
    // Otherwise the next use of a name would get the content that is being rolled back.
    objects::activate(tx, stack, &all)?;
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
    let left = unstored_directories(tx, stack).into_iter();
    log.extend(
        left.map(|path| format!("Leaving {path} as it is, because it is writable and in place")),
    );
    let release = NewRelease {
        options: Options {
            request_id: request.request_id.clone(),
            description,
            timeout_seconds: request.timeout_seconds,
            origin: request.origin.clone(),
            notify: request.notify,
            ..Options::default()
        },
        specs: all,
        steps,
        log,
        restores,
        replacements,
        stopped: unfinished
            .iter()
            .flat_map(|rollback| rollback.stopped.clone())
            .collect(),
        ..NewRelease::default()
    };
    let number = release.begin(tx, features, stack)?;
    for mut undone in Progress::of_stack(tx, stack)? {
        if (target.release.number + 1..number).contains(&undone.release.number)
            && !history::is_same(tx, stack, &undone.specs(tx)?, &wanted)
        {
            undone.release.rolled_back_by.get_or_insert(number);
            undone.put(tx)?;
        }
    }
    Ok(number)
}

fn find_target<'a>(
    view: &View,
    stack: &str,
    releases: &'a [Progress],
    request: &RollbackRequest,
) -> Result<&'a Progress> {
    let (target, what) = match request.release {
        Some(number) => (
            releases.iter().find(|own| own.release.number == number),
            format!("release {number}"),
        ),
        None if request.data => (
            data_plan::default_target(stack, releases)?,
            "good release from before its last backup".to_owned(),
        ),
        None => (
            history::last_good(view, releases)?,
            "earlier good release".to_owned(),
        ),
    };
    target.ok_or_else(|| ControlError::Precondition(format!("stack {stack} has no {what}")))
}

/// Configs and project files still get their old versions.
fn keep_secrets(view: &View, target: &mut Specs, current: &Specs) {
    for (name, entry) in &mut target.services {
        if let Some(running) = current.services.get(name) {
            specs::take_secrets(&mut entry.spec.0, &running.spec.0);
        }
    }
    // A service that the rollback creates again has none to keep.
    let created = target
        .services
        .iter_mut()
        .filter(|(name, _)| !current.services.contains_key(*name));
    let containers =
        created.filter_map(|(_, entry)| entry.spec.0.task.as_mut()?.container_spec_mut());
    for reference in containers.flat_map(|container| &mut container.secrets) {
        if let Some(newest) = objects::newest_version(view, reference) {
            (reference.secret_id, reference.secret_name) = newest;
        }
    }
    let files = specs::project_secrets(target.iter().chain(current.iter()));
    let is_kept = |id: &String| view.secret(id).is_some() && !files.contains(id);
    target.objects.retain(|id| !is_kept(id));
    let kept = current.objects.iter().filter(|id| is_kept(id));
    target.objects.extend(kept.cloned());
}

/// The last deployment may have been made for an edit that no release has. Then the release before it would be the wrong one.
fn refuse_skipping(view: &View, stack: &str) -> Result<()> {
    let releases = Progress::of_stack(view, stack)?;
    let [newest, previous, ..] = &releases[..] else {
        return Ok(());
    };
    let left = unstored_directories(view, stack);
    let is_repetition = newest.is_good()
        && previous.is_good()
        && history::is_untouched_since(view, newest)
        && history::is_same(view, stack, &newest.specs(view)?, &previous.specs(view)?);
    if left.is_empty() || !is_repetition {
        return Ok(());
    }
    Err(ControlError::Precondition(format!(
        "release {} has changed nothing that can be rolled back. If you have edited {}, undo that. To return to an earlier \
         release, name it: skep stack rollback {stack} NUMBER",
        newest.release.number,
        list(left.iter().map(String::as_str))
    )))
}

/// An old password may no longer work, or may have leaked, so the user has to choose.
fn refuse_old_secrets(view: &View, stack: &str, before: &Specs) -> Result<()> {
    let Some(rollback) = Progress::running(view, stack)? else {
        return Ok(());
    };
    let after = rollback.specs(view)?;
    let pairs = after
        .iter()
        .filter_map(|wanted| Some((before.of(specs::name(wanted)).ok()?, wanted)));
    let mounted = pairs
        .flat_map(|(current, wanted)| specs::changed_secrets(current, wanted))
        .filter(|(new, _)| mount_target(new).is_none())
        .map(|(new, old)| (new.secret_name.clone(), old.secret_name.clone()));
    let files = specs::project_secrets(before.iter().chain(after.iter()));
    let is_files = |name: &str| {
        view.secrets()
            .any(|own| own.name() == name && files.contains(&own.id))
    };
    let named = objects::changed(view, stack, before, &after)
        .filter(|(new, old, is_secret)| *is_secret && !is_files(new) && !is_files(old))
        .map(|(new, old, _)| (new, old));
    let Some((new, old)) = mounted.chain(named).next() else {
        return Ok(());
    };
    Err(ControlError::Precondition(format!(
        "the {} would replace the secret {new} with {old}. Add --keep-secrets, or, if that still works, name the release: \
         skep stack rollback {stack} NUMBER",
        rollback.release.description
    )))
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
    let origin = Origin {
        user: progress.release.origin.user.clone(),
        ..Origin::default()
    };
    let undo = |tx: &mut Tx| {
        if progress.is_first {
            let options = Options {
                description: "removal of a failed first release".to_owned(),
                origin: origin.clone(),
                notify: progress.options.notify,
                ..Options::default()
            };
            let removal = NewRelease {
                options,
                ..NewRelease::default()
            };
            return removal.begin(tx, features, &progress.stack);
        }
        let request = RollbackRequest {
            release: progress.predecessor,
            origin: origin.clone(),
            notify: progress.options.notify,
            // The last good release may have a password that was changed since.
            keep_secrets: progress.predecessor.is_none(),
            ..RollbackRequest::default()
        };
        roll_back(tx, features, &progress.stack, &request)
    };
    match undo(&mut tx.dry_run()) {
        Ok(_) => progress.release.rolled_back_by = Some(undo(tx)?),
        Err(error) => progress.release.error += &format!("\nIt was not rolled back: {error}"),
    }
    Ok(progress.put(tx)?)
}
