//! The secrets and configs of a release: activates their versions, restores them, and removes those without a use.

use std::collections::{BTreeMap, BTreeSet};

use skep_manager::LeaderServices;
use skep_manager::support::{
    is_staged, make_newest, newest_config, newest_secret, rank, remove_config, remove_secret,
};
use skep_objects::labels::STACK;
use skep_objects::project_files::mount_target;
use skep_objects::release::State;
use skep_objects::secret_variables::name_of;
use skep_objects::swarmkit::{
    Annotations, RemoveConfigRequest, RemoveSecretRequest, SecretReference, ServiceSpec,
};
use skep_objects::{DASHBOARD_STACK_LABEL, DASHBOARD_VARIABLES_LABEL, VERSION_OF_LABEL};
use skep_store::records::Record as _;
use skep_store::{StoreObject as _, Tx, View};

use crate::records::{Progress, Result, Specs};

/// A staged version that is this old belongs to a client that was killed.
const ABANDONED_SECONDS: i64 = 24 * 3600;

/// A version of a secret or config.
struct Version<'a> {
    id: &'a str,
    is_secret: bool,
    annotations: &'a Annotations,
    created: i64,
}

impl Version<'_> {
    /// The name that users know.
    fn name(&self) -> &str {
        let of = self.annotations.labels.get(VERSION_OF_LABEL);
        of.unwrap_or(&self.annotations.name)
    }

    fn is_newest(&self, view: &View) -> bool {
        let newest = if self.is_secret {
            newest_secret(view, self.name()).map(|secret| &secret.id)
        } else {
            newest_config(view, self.name()).map(|config| &config.id)
        };
        newest.is_some_and(|id| id == self.id)
    }
}

/// Without the copies of its file that the dashboard keeps.
fn versions_of<'a>(view: &'a View, stack: &'a str) -> impl Iterator<Item = Version<'a>> {
    let secrets = view
        .secrets()
        .map(|own| (&own.id, true, own.annotations(), &own.meta));
    let configs = view
        .configs()
        .map(|own| (&own.id, false, own.annotations(), &own.meta));
    secrets
        .chain(configs)
        .filter_map(move |(id, is_secret, annotations, meta)| {
            let labels = &annotations?.labels;
            let is_of_dashboard = labels.contains_key(DASHBOARD_STACK_LABEL)
                || labels.contains_key(DASHBOARD_VARIABLES_LABEL);
            (labels.get(STACK)? == stack && !is_of_dashboard).then_some(Version {
                id,
                is_secret,
                annotations: annotations?,
                created: meta.as_ref()?.created_at?.seconds,
            })
        })
}

/// For each of the stack's names, the id of its newest version among those in `chosen`, or else among all.
pub fn current(view: &View, stack: &str, chosen: &BTreeSet<String>) -> BTreeSet<String> {
    let mut versions = Vec::from_iter(versions_of(view, stack));
    versions.sort_by_key(|version| (chosen.contains(version.id), rank(version.annotations)));
    let by_name = versions
        .iter()
        .map(|version| ((version.is_secret, version.name()), version.id));
    // A later entry replaces an earlier one.
    let by_name = BTreeMap::from_iter(by_name);
    by_name.into_values().map(str::to_owned).collect()
}

/// Whether a name has another version in the two sets. A name that only one has is no difference, and neither is a removed version.
pub fn differ(view: &View, stack: &str, one: &Specs, other: &Specs) -> bool {
    changed(view, stack, one, other).next().is_some()
}

/// The names of both versions, and whether they are secrets.
pub fn changed(
    view: &View,
    stack: &str,
    old: &Specs,
    new: &Specs,
) -> impl Iterator<Item = (String, String, bool)> + use<> {
    let by_name = |specs: &Specs| {
        let own = versions_of(view, stack).filter(|version| specs.objects.contains(version.id));
        BTreeMap::from_iter(own.map(|version| {
            let name = (version.is_secret, version.name().to_owned());
            (name, version.annotations.name.clone())
        }))
    };
    let new = by_name(new);
    by_name(old).into_iter().filter_map(move |(name, before)| {
        let after = new.get(&name).filter(|after| **after != before)?;
        Some((before, after.clone(), name.0))
    })
}

/// `secret://` variables were resolved by name, which does not find a staged version.
pub fn use_staged(view: &View, stack: &str, spec: &mut ServiceSpec, chosen: &BTreeSet<String>) {
    let container = spec
        .task
        .as_mut()
        .and_then(|task| task.container_spec_mut());
    let references = container.into_iter().flat_map(|own| &mut own.secrets);
    for reference in references.filter(|reference| name_of(reference).is_some()) {
        let mut versions = versions_of(view, stack);
        let Some(resolved) = versions.find(|version| version.id == reference.secret_id) else {
            continue;
        };
        // A variable may name a version, as in `secret://app.v2`.
        let wanted = name_of(reference).unwrap_or_default();
        let is_by_name =
            [wanted.to_owned(), format!("{stack}_{wanted}")].contains(&resolved.name().to_owned());
        let staged = versions_of(view, stack).find(|version| {
            version.is_secret && chosen.contains(version.id) && version.name() == resolved.name()
        });
        if let Some(staged) = staged.filter(|_| is_by_name) {
            staged.id.clone_into(&mut reference.secret_id);
            reference.secret_name.clone_from(&staged.annotations.name);
        }
    }
}

/// The id and name of the newest version of a secret. `None` for project files, and if it was removed.
pub fn newest_version(view: &View, reference: &SecretReference) -> Option<(String, String)> {
    let own = view.secret(&reference.secret_id)?.annotations()?;
    let newest = newest_secret(view, own.labels.get(VERSION_OF_LABEL).unwrap_or(&own.name))?;
    let is_files = mount_target(reference).is_some();
    (!is_files).then(|| (newest.id.clone(), newest.name().to_owned()))
}

/// Makes the names resolve to the release's versions, for later deployments and for the labels that name them.
pub fn activate(tx: &mut Tx, stack: &str, specs: &Specs) -> Result<()> {
    for id in &specs.objects {
        make_newest(tx, stack, id)?;
    }
    Ok(())
}

pub fn mounted(spec: &ServiceSpec) -> impl Iterator<Item = String> {
    spec.container_spec().into_iter().flat_map(|container| {
        let secrets = container.secrets.iter().map(|own| own.secret_id.clone());
        secrets.chain(container.configs.iter().map(|own| own.config_id.clone()))
    })
}

/// The ids that rollbacks of all stacks need.
pub fn kept(view: &View) -> Result<BTreeSet<String>> {
    let mut kept = BTreeSet::new();
    for progress in Progress::all(view) {
        let progress = progress.map_err(skep_store::TxError::from)?;
        if progress.release.state != State::Failed {
            let specs = progress.specs(view)?;
            kept.extend(specs.iter().flat_map(mounted));
            kept.extend(specs.objects);
        }
    }
    Ok(kept)
}

/// After a release has succeeded, removes the versions that no name, service or release needs, and all that was created for
/// a failed release that it has undone.
pub fn collect(tx: &mut Tx, features: &LeaderServices, progress: &Progress) -> Result<()> {
    let (stack, now) = (&progress.stack, tx.now().seconds);
    let releases = Progress::of_stack(tx, stack)?.into_iter();
    let undone = releases.filter(|other| {
        other.options.atomic
            && other.release.state == State::Failed
            && other.release.rolled_back_by == Some(progress.release.number)
    });
    let undone = BTreeSet::from_iter(undone.flat_map(|failed| failed.created));
    let is_obsolete = |version: &Version<'_>| {
        if is_staged(version.annotations) {
            return now > version.created + ABANDONED_SECONDS;
        }
        !version.is_newest(tx)
    };
    let unneeded = versions_of(tx, stack).filter(|own| undone.contains(own.id) || is_obsolete(own));
    let mut unneeded = Vec::from_iter(unneeded.map(|own| (own.id.to_owned(), own.is_secret)));
    if unneeded.is_empty() {
        return Ok(());
    }
    // A record that cannot be read may need any of them.
    let Ok(kept) = kept(tx) else {
        return Ok(());
    };
    let previous = tx.services().flat_map(|service| &service.previous_spec);
    let previous = BTreeSet::from_iter(previous.flat_map(mounted));
    unneeded
        .retain(|(id, _)| !kept.contains(id) && (undone.contains(id) || !previous.contains(id)));
    for (id, is_secret) in unneeded {
        // One that a service or a label uses is refused, and stays.
        if is_secret {
            let _ = remove_secret(tx, features, &RemoveSecretRequest { secret_id: id });
        } else {
            let _ = remove_config(tx, features, &RemoveConfigRequest { config_id: id });
        }
    }
    Ok(())
}
