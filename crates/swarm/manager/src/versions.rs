//! Versions of secrets and configs: `skep secret update` and `skep config update` replace `app` with `app.v2`.

use std::sync::Arc;

use skep_objects::labels::STACK;
use skep_objects::swarmkit::{Annotations, Config, Secret};
use skep_objects::{VERSION_LABEL, VERSION_OF_LABEL};
use skep_store::{Tx, TxError, View};

pub fn newest_secret<'a>(view: &'a View, name: &str) -> Option<&'a Secret> {
    newest_secret_of(view.secrets().map(Arc::as_ref), name)
}

pub fn newest_secret_of<'a>(
    all: impl Iterator<Item = &'a Secret>,
    name: &str,
) -> Option<&'a Secret> {
    newest(all, name, |it| it.annotations())
}

pub fn newest_config<'a>(view: &'a View, name: &str) -> Option<&'a Config> {
    newest(view.configs().map(Arc::as_ref), name, |it| it.annotations())
}

/// Makes an object that is created under the name of existing versions the newest of them. Docker's clients do not know
/// that the name is taken.
pub(crate) fn supersede<'a>(
    new: Option<&mut Annotations>,
    existing: impl Iterator<Item = &'a Annotations>,
) {
    let Some(new) = new else {
        return;
    };
    let versions = existing.filter(|it| it.labels.get(VERSION_OF_LABEL) == Some(&new.name));
    if let Some(last) = versions.filter_map(number).max() {
        new.labels
            .insert(VERSION_LABEL.to_owned(), last.saturating_add(1).to_string());
    }
}

/// Makes the secret or config with this id the newest version, if it belongs to this stack.
pub fn make_newest(tx: &mut Tx, stack: &str, id: &str) -> Result<(), TxError> {
    let secret = tx.secret(id).and_then(|it| it.annotations());
    let own = secret.or_else(|| tx.config(id)?.annotations());
    let Some(mut own) = own
        .filter(|it| it.labels.get(STACK).is_some_and(|it| it == stack))
        .cloned()
    else {
        return Ok(());
    };
    let (name, is_secret) = (
        own.labels.get(VERSION_OF_LABEL).unwrap_or(&own.name),
        secret.is_some(),
    );
    let newest = match is_secret {
        true => newest_secret(tx, name).and_then(|it| it.annotations()),
        false => newest_config(tx, name).and_then(|it| it.annotations()),
    };
    let other = newest.filter(|newest| newest.name != own.name || is_staged(newest));
    let Some(last) = other.map(rank) else {
        return Ok(());
    };
    own.labels
        .insert(VERSION_LABEL.to_owned(), last.saturating_add(1).to_string());
    match is_secret {
        true => tx
            .edit_secret(id, |it| {
                it.spec.get_or_insert_default().annotations = Some(own)
            })
            .map(drop),
        false => tx
            .edit_config(id, |it| {
                it.spec.get_or_insert_default().annotations = Some(own)
            })
            .map(drop),
    }
}

/// Keeps the version number, which `docker stack deploy` does not send.
pub(crate) fn keeping_number(
    new: Option<Annotations>,
    old: Option<&Annotations>,
) -> Option<Annotations> {
    let mut new = new?;
    if let Some(number) = old.and_then(number) {
        new.labels
            .entry(VERSION_LABEL.to_owned())
            .or_insert_with(|| number.to_string());
    }
    Some(new)
}

/// Whether it waits for its release. No name resolves to it while there is another version.
#[must_use]
pub fn is_staged(object: &Annotations) -> bool {
    rank(object) == 0
}

/// The first version has no label.
#[must_use]
pub fn rank(object: &Annotations) -> u64 {
    number(object).unwrap_or(1)
}

fn number(object: &Annotations) -> Option<u64> {
    object.labels.get(VERSION_LABEL)?.parse().ok()
}

fn newest<'a, T>(
    all: impl Iterator<Item = &'a T>,
    name: &str,
    annotations: fn(&T) -> Option<&Annotations>,
) -> Option<&'a T> {
    let is_version = |it: &Annotations| {
        it.name == name || it.labels.get(VERSION_OF_LABEL).is_some_and(|of| of == name)
    };
    all.filter(|it| annotations(it).is_some_and(is_version))
        .max_by_key(|it| annotations(it).map(rank))
}
