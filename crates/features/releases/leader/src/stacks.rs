//! Stores what a deployment has decided about its stack.

use std::collections::BTreeSet;
use std::path::Path;

use skep_manager::local_data::hostname;
use skep_manager::support::{ControlError, StackRecord, choose_home, valid_home};
use skep_objects::project_files;
use skep_objects::stack::{Files, Stack};
use skep_objects::swarmkit::ServiceSpec;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Tx, TxError, View};

use crate::records::{Result, Source};
use crate::specs::services_of;
use crate::timeline::Timeline;

/// A larger source is not stored, so that it fits into one raft entry with the specs.
const MAX_SOURCE_BYTES: usize = 256 << 10;

pub fn stored(view: &View, stack: &str) -> Result<Option<Stack>> {
    Ok(StackRecord::of(view, stack).map_err(TxError::from)?)
}

/// Stores the record that a survey has returned, and gives a Compose project its home. Returns lines for the release's log.
pub fn record(
    tx: &mut Tx,
    name: &str,
    mut new: Stack,
    specs: &[&ServiceSpec],
) -> Result<Vec<String>> {
    let old = stored(tx, name)?;
    name.clone_into(&mut new.name);
    new.home = old.as_ref().and_then(|old| valid_home(tx, old));
    new.release = old.as_ref().map_or(0, |old| old.release);
    let is_new = services_of(tx, name).next().is_none();
    // For a removed stack, the survey has decided whether its directory still counts.
    keep_written_paths(&mut new, old.as_ref().filter(|_| !is_new));
    let mut lines = Vec::new();
    if new.dialect.is_project() {
        if is_new || old.as_ref().is_none_or(|old| old.dialect != new.dialect) {
            lines.push(format!("Stack {name} follows {}", new.dialect));
        }
        let has_home = new.home.is_some();
        new.home = new.home.take().or_else(|| choose_home(tx, &new, specs));
        if let Some(home) = new.home.as_ref().filter(|_| is_new || !has_home) {
            lines.push(format!(
                "The home of stack {name} is {}",
                hostname(tx, home)
            ));
        }
    }
    StackRecord(new).put(tx)?;
    Ok(lines)
}

/// Another deployment may have added some since the survey.
fn keep_written_paths(new: &mut Stack, old: Option<&Stack>) {
    let Some(old) = old.and_then(|old| old.directory.as_ref()) else {
        return;
    };
    let new = new.directory.get_or_insert_with(|| old.clone());
    if new.files == old.files && new.path == old.path {
        new.written.extend(old.written.clone());
    }
}

pub fn store_source(tx: &mut Tx, stack: &str, source: String) -> Result<()> {
    let name = Source::name(stack);
    if source.len() > MAX_SOURCE_BYTES {
        return Ok(Source::remove_named(tx, &name)?);
    }
    Ok(Source(source).put_as(tx, &name)?)
}

pub fn set_release(tx: &mut Tx, stack: &str, release: u64) -> std::result::Result<(), TxError> {
    // The doctor reports a record that cannot be read.
    let Ok(Some(record)) = StackRecord::of(tx, stack) else {
        return Ok(());
    };
    StackRecord(Stack { release, ..record }).put(tx)
}

/// After `stack rm`, only the place of a stack's files is remembered.
pub fn note_removal(tx: &mut Tx, stack: &str) -> std::result::Result<(), TxError> {
    Source::remove_named(tx, &Source::name(stack))?;
    Timeline::remove_named(tx, &Timeline::name(stack))?;
    match StackRecord::of(tx, stack) {
        Ok(Some(record))
            if record
                .directory
                .as_ref()
                .is_none_or(|own| own.written.is_empty()) =>
        {
            StackRecord(record).remove(tx)
        }
        _ => set_release(tx, stack, 0),
    }
}

/// A request that ignores the stack's record would mount empty directories in the place of the stack's volumes.
pub fn require_record(view: &View, stack: &str) -> Result<()> {
    let directory = stored(view, stack)?.and_then(|record| record.directory);
    if directory.is_some_and(|own| own.files == Files::Copy && !own.written.is_empty()) {
        return Err(ControlError::Invalid(format!(
            "stack {stack} has a directory of its own, which this request does not name: deploy it with a current `skep stack deploy`"
        )));
    }
    Ok(())
}

/// The writable directories of a project in place that a service mounts without a stored version. No rollback changes them.
pub fn unstored_directories(view: &View, stack: &str) -> Vec<String> {
    let record = StackRecord::of(view, stack).ok().flatten();
    let directory = record.and_then(|record| record.directory);
    let written = Vec::from_iter(directory.iter().flat_map(|own| own.written.values()));
    let containers = services_of(view, stack).filter_map(|own| own.spec.as_ref()?.container_spec());
    let sources = containers
        .flat_map(project_files::bind_mounts)
        .filter(|(_, files)| files.is_none())
        .map(|(mount, _)| mount.source.clone())
        .filter(|source| {
            written
                .iter()
                .any(|path| Path::new(source).starts_with(path))
        });
    BTreeSet::from_iter(sources).into_iter().collect()
}
