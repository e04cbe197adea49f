//! Adds, ends and removes the releases of a stack, and finds the last good one.

use std::collections::{BTreeMap, BTreeSet};

use skep_manager::support::{KeptBackups, Notice, keep_images};
use skep_objects::release::{Release, State};
use skep_objects::swarmkit::ServiceSpec;
use skep_store::records::{NamedRecord as _, Protobuf, Record as _};
use skep_store::{StoreObject as _, Tx, TxError, View};

use crate::health::Health;
use crate::records::{Entry, Progress, Result, Specs};
use crate::specs::{self, normalized, services_of};
use crate::timeline::Timeline;
use crate::{eviction, objects, stacks, stopped, triggers};

const KEPT_RELEASES: usize = 10;

/// Stores a release under the next number.
pub fn add(tx: &mut Tx, progress: &mut Progress, all: &Specs) -> Result<()> {
    let earlier = Progress::of_stack(tx, &progress.stack)?;
    progress.release.number = earlier.first().map_or(1, |it| it.release.number + 1);
    progress.release.created = tx.now().seconds;
    progress.put(tx)?;
    all.put_as(tx, &progress.specs_name())?;
    stacks::set_release(tx, &progress.stack, progress.release.number)?;
    keep_images(tx, &progress.name(), &Vec::from_iter(all.iter()))?;
    if earlier.len() >= KEPT_RELEASES
        && let Some(evicted) = eviction::choose(&earlier)
    {
        Timeline::add(tx, evicted)?;
        remove(tx, evicted)?;
    }
    Ok(())
}

pub fn remove(tx: &mut Tx, progress: &Progress) -> std::result::Result<(), TxError> {
    keep_images(tx, &progress.name(), &[])?;
    KeptBackups::remove_named(tx, &KeptBackups::record_name(&progress.name()))?;
    Specs::remove_named(tx, &progress.specs_name())?;
    progress.remove(tx)
}

pub fn end(
    tx: &mut Tx,
    progress: &mut Progress,
    state: State,
    error: String,
) -> std::result::Result<(), TxError> {
    let release = &mut progress.release;
    (release.state, release.error, release.finished) = (state, error, Some(tx.now().seconds));
    progress.final_versions = versions(tx, &progress.stack);
    progress.steps.clear();
    stopped::note_end(tx, progress)?;
    triggers::note_end(tx, progress)?;
    if progress.options.notify {
        Notice::add(tx, result_text(progress))?;
    }
    progress.put(tx)
}

/// Without the task's output, which does not belong in an alert.
fn result_text(Progress { stack, release, .. }: &Progress) -> String {
    let (title, what) = (release.title(), &release.description);
    match release.error.lines().next() {
        None if !release.warnings.is_empty() => {
            format!(
                "⚠️ stack {stack}: {title} runs ({what}), but {}",
                release.warnings.join("; ")
            )
        }
        None => format!("✅ stack {stack}: {title} has succeeded ({what})"),
        Some(why) => {
            let failure = format!("❌ stack {stack}: {title} did not succeed ({what}): {why}");
            [&[failure], &release.warnings[..]].concat().join(". ")
        }
    }
}

fn versions(view: &View, stack: &str) -> BTreeMap<String, u64> {
    let all = services_of(view, stack);
    all.map(|it| (it.id.clone(), it.spec_version.unwrap_or_default().index))
        .collect()
}

/// Whether no client has updated the stack since this release ended. An automatic rollback lowers a version.
pub fn is_untouched_since(view: &View, progress: &Progress) -> bool {
    let now = versions(view, &progress.stack);
    now.iter()
        .all(|(id, version)| progress.final_versions.get(id) >= Some(version))
}

/// The specs that the services have now, with the dependencies of the last release.
pub fn current_specs(view: &View, stack: &str) -> Result<Specs> {
    let last = Progress::of_stack(view, stack)?
        .first()
        .map(|it| it.specs(view));
    let mut last = last.transpose()?.unwrap_or_default();
    let services = services_of(view, stack).map(|it| {
        let depends_on = last
            .services
            .remove(it.name())
            .map(|it| it.depends_on)
            .unwrap_or_default();
        let spec = Protobuf(it.spec.clone().unwrap_or_default());
        (it.name().to_owned(), Entry { spec, depends_on })
    });
    let mut specs = Specs {
        services: services.collect(),
        objects: BTreeSet::new(),
    };
    // A rotation creates its version before its release.
    let mounted = specs.iter().flat_map(objects::mounted).collect();
    specs.objects = objects::current(view, stack, &mounted);
    Ok(specs)
}

/// Records a stack that other commands have deployed or changed, so that a rollback can return to it. One that does not
/// work is recorded only if `is_required`, and not as good. Returns the release that has the current specs.
pub fn add_current(
    tx: &mut Tx,
    stack: &str,
    current: &Specs,
    is_required: bool,
) -> Result<Option<u64>> {
    let earlier = Progress::of_stack(tx, stack)?;
    let mut changed = Vec::from_iter(current.services.keys().cloned());
    if let Some(good) = earlier.iter().find(|it| it.is_good()) {
        let all = good.specs(tx)?;
        let is_untouched = versions(tx, stack) == good.final_versions
            && !objects::differ(tx, stack, &all, current);
        if is_untouched || is_same(tx, stack, &all, current) {
            return Ok(Some(good.release.number));
        }
        changed.retain(|name| !all.of(name).is_ok_and(|it| is_running(tx, it)));
    }
    // A superseded release has not passed its monitoring period. Without a good one, it is still better than nothing.
    let has_good = earlier.iter().any(Progress::is_good);
    let is_partial = |it: &Progress| {
        let is_unproven = has_good && it.release.state == State::Superseded;
        it.release.state == State::Failed || !it.release.is_applied || is_unproven
    };
    let is_up = |it: Health| it.up >= it.wanted;
    let works = !earlier
        .first()
        .is_some_and(|it| is_partial(it) && is_untouched_since(tx, it))
        && services_of(tx, stack).all(|it| it.job_status.is_some() || is_up(Health::of(tx, it)));
    if current.services.is_empty() || !works && !is_required {
        return Ok(None);
    }
    let release = Release {
        description: "found running".to_owned(),
        changed,
        is_applied: true,
        ..Release::default()
    };
    let mut progress = Progress {
        stack: stack.to_owned(),
        release,
        ..Progress::default()
    };
    add(tx, &mut progress, current)?;
    end(
        tx,
        &mut progress,
        if works {
            State::Succeeded
        } else {
            State::Superseded
        },
        String::new(),
    )?;
    Ok(Some(progress.release.number))
}

fn is_running(view: &View, spec: &ServiceSpec) -> bool {
    view.service_by_name(specs::name(spec))
        .is_some_and(|it| specs::runs(it, spec))
}

/// Whether the services have this release's specs. They may have been scaled or restarted.
fn is_deployed(view: &View, progress: &Progress, all: &Specs) -> Result<bool> {
    let unscaled = |spec: &ServiceSpec| ServiceSpec {
        mode: None,
        ..normalized(spec)
    };
    let current = current_specs(view, &progress.stack)?;
    Ok(versions(view, &progress.stack) == progress.final_versions
        || current.iter().map(unscaled).eq(all.iter().map(unscaled)))
}

pub fn is_same(view: &View, stack: &str, one: &Specs, other: &Specs) -> bool {
    one.iter().map(normalized).eq(other.iter().map(normalized))
        && !objects::differ(view, stack, one, other)
}

/// The newest good release, except the one that is deployed if the last deployment has succeeded.
pub fn last_good<'a>(view: &View, releases: &'a [Progress]) -> Result<Option<&'a Progress>> {
    let mut deployed = None;
    if let Some(newest) = releases.first().filter(|it| it.is_good()) {
        let all = newest.specs(view)?;
        deployed = is_deployed(view, newest, &all)?.then_some(all);
    }
    for good in releases.iter().filter(|it| it.is_good()) {
        let all = good.specs(view)?;
        if !deployed
            .as_ref()
            .is_some_and(|it| is_same(view, &good.stack, it, &all))
        {
            return Ok(Some(good));
        }
    }
    Ok(None)
}
