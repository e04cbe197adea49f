//! Changes of a replicated volume that exists: its options, and the start or cancellation of a conversion.

use skep_lease::conversion::{FROM_OPTION, LABELS_OPTION, SOURCES_OPTION};
use skep_lease::replica_set::{driver_of, options_of};
use skep_lease::{
    Conversion, ConversionKind, DRIVER, ReplicaSet, SyncMode, VolumeOptions, VolumeRecord as _,
};
use skep_objects::swarmkit::{Driver, Mount, ServiceSpec, Volume, node_status::State};
use skep_store::{StoreObject as _, Tx, View};

use super::{Answer, invalid, state_of};
use crate::control::error::ControlError;
use crate::orchestrator::service::meets_constraints;
use crate::volumes::replicated as nodes;

/// Applies what a mount in a service's new spec says of the volume. `conversion` is the id for one that begins.
pub(super) fn follow_mount(
    tx: &mut Tx,
    volume: &Volume,
    (spec, service): (&ServiceSpec, &str),
    mount: &Mount,
    conversion: &str,
) -> Answer<()> {
    refuse_removed(volume)?;
    let name = volume.name();
    let old = tx.service(service).and_then(|service| {
        let mut mounts = nodes::volume_mounts(service);
        mounts.find(|it| it.source == name).cloned()
    });
    follow_labels(tx, &volume.id, old.as_ref(), mount)?;
    let new = driver_of(mount);
    let is_changed = new != old.as_ref().and_then(driver_of);
    let present = match state_of(volume) {
        // A mount with the same driver needs no change of the state.
        Err(_) if !is_changed => return Ok(()),
        state => state?.conversion,
    };
    let present = present.filter(Conversion::changes_driver);
    let has_failed = present.as_ref().is_some_and(|it| it.failure.is_some());
    if !is_changed && !has_failed {
        return Ok(());
    }
    let is_local = new.is_some_and(|it| it.name == "local" && it.options.is_empty());
    let own = new.filter(|it| it.name == DRIVER);
    if new.is_some() && !is_local && own.is_none() {
        return Err(ControlError::Exists(format!(
            "volume {name} already exists as a replicated volume with other options: it can only be converted to \
             the driver local, without options"
        )));
    }
    if let Some(driver) = own.filter(|it| !it.options.is_empty()) {
        options(tx, volume, driver, conversion)?;
    }
    let source = present.as_ref().and_then(|it| tx.node(&it.node));
    let down = source.filter(|it| nodes::state(it) == State::Down);
    let down = down.map(|it| nodes::host(it).to_owned());
    let mut state = match present.map(|it| it.kind) {
        Some(ConversionKind::ToReplicated) if own.is_none() => {
            refuse_while_swapping(volume, &state_of(volume)?)?;
            if let Some(host) = down {
                let why = format!(
                    "its data is on {host}, which is down, and the task would find an empty volume elsewhere: bring \
                     the node back, or remove it"
                );
                return Err(invalid(name, why));
            }
            // The data is still in the local volume.
            return Ok(tx.remove_volume(&volume.id).map(drop)?);
        }
        Some(ConversionKind::ToLocal) => state_of(volume)?,
        _ if is_local => state_of(volume)?,
        _ => return Ok(()),
    };
    refuse_while_swapping(volume, &state)?;
    if is_local && state.members.is_empty() {
        return Ok(tx.remove_volume(&volume.id).map(drop)?);
    }
    let begun = is_local.then(|| to_local(tx, name, &state, spec, conversion));
    state.conversion = begun.transpose()?;
    Ok(tx.edit_volume(&volume.id, |it| state.write(it)).map(drop)?)
}

/// For a rollback: gives mounts the size of their volumes, where those have grown since.
pub fn keep_grown_sizes(view: &View, spec: &mut ServiceSpec) {
    let container = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    for mount in container.into_iter().flat_map(|it| &mut it.mounts) {
        if let Some(size) = grown_size(view, mount)
            && let Some(driver) = mount
                .volume_options
                .as_mut()
                .and_then(|it| it.driver_config.as_mut())
        {
            driver.options.insert("size".to_owned(), size);
        }
    }
}

fn grown_size(view: &View, mount: &Mount) -> Option<String> {
    let driver = driver_of(mount).filter(|it| it.name == DRIVER)?;
    let wanted = VolumeOptions::parse(&driver.options).ok()?.size?;
    let volume = nodes::named(view, &mount.source)?;
    let stored = volume.spec.as_ref()?.driver.as_ref()?.options.get("size")?;
    (wanted < reached_size(volume, &state_of(volume).ok()?)?).then(|| stored.clone())
}

/// A size that the image has not reached can be taken back.
fn reached_size(volume: &Volume, state: &ReplicaSet) -> Option<u64> {
    let size = options_of(volume)?.size?;
    Some(size.min(state.image_bytes.unwrap_or(size)))
}

/// Nodes without the task's container know only the volume's own labels, and backups depend on them.
fn follow_labels(tx: &mut Tx, id: &str, old: Option<&Mount>, new: &Mount) -> Answer<()> {
    let labels = |mount: &Mount| mount.volume_options.clone().unwrap_or_default().labels;
    let (old, new) = (old.map(labels).unwrap_or_default(), labels(new));
    if old != new {
        tx.edit_volume(id, |volume| {
            let spec = volume.spec.get_or_insert_default();
            let stored = &mut spec.annotations.get_or_insert_default().labels;
            stored.retain(|key, _| !old.contains_key(key));
            stored.extend(new);
        })?;
    }
    Ok(())
}

/// A local volume does not follow its task, so the service has to stay on the node that gets it.
fn to_local(
    view: &View,
    name: &str,
    state: &ReplicaSet,
    spec: &ServiceSpec,
    id: &str,
) -> Answer<Conversion> {
    let primary = state.primary().filter(|_| state.is_made);
    let primary = primary.ok_or_else(|| invalid(name, "it is being created: try again"))?;
    let task = spec.task.as_deref();
    let eligible = view.nodes();
    let eligible = eligible.filter(|node| task.is_none_or(|it| meets_constraints(node, it)));
    if !eligible.map(|node| node.id.as_str()).eq([primary]) {
        let why = format!(
            "as a local volume it stays on its primary, and the task would find an empty one elsewhere: add the \
             constraint node.hostname=={}",
            state.host(primary)
        );
        return Err(invalid(name, why));
    }
    Ok(Conversion::new(id, ConversionKind::ToLocal, primary))
}

/// Gives a volume other options. A conversion to a replicated volume begins again if it has failed, or was for another
/// size. Returns whether the image has to be remounted.
pub(super) fn options(
    tx: &mut Tx,
    volume: &Volume,
    driver: &Driver,
    conversion: &str,
) -> Answer<bool> {
    refuse_removed(volume)?;
    let (name, mut driver) = (volume.name(), driver.clone());
    let is_stored =
        |key: &String| ![FROM_OPTION, SOURCES_OPTION, LABELS_OPTION].contains(&key.as_str());
    driver.options.retain(|key, _| is_stored(key));
    let mut new = VolumeOptions::parse(&driver.options).map_err(|why| invalid(name, why))?;
    let (old, mut state) = (options_of(volume), state_of(volume)?);
    // A volume that has left its mode open all along waits for a planned restart.
    let was_open = old.as_ref().is_some_and(|old| old.leaves_sync_open);
    let takes_default = if was_open {
        state.is_sync_by_default
    } else {
        nodes::keeps_default_mode(tx)
    };
    state.is_sync_by_default = new.leaves_sync_open && takes_default;
    if state.is_sync_by_default {
        new.sync = SyncMode::On;
    }
    let is_resized = old.as_ref().is_none_or(|old| old.size != new.size);
    let restarts = state.conversion.clone().filter(|it| {
        it.kind == ConversionKind::ToReplicated && (is_resized || it.failure.is_some())
    });
    if old.as_ref() == Some(&new) && restarts.is_none() {
        return Ok(false);
    }
    refuse_while_swapping(volume, &state)?;
    let other = |why: &str| {
        ControlError::Exists(format!(
            "volume {name} already exists as a replicated volume with other options: {why}"
        ))
    };
    if !driver.options.contains_key("copies") {
        return Err(other("give copies too, or the driver local to convert it"));
    }
    let sizes = reached_size(volume, &state).zip(new.size);
    let grows = is_resized && sizes.is_some_and(|(present, new)| new > present);
    if is_resized && sizes.is_none_or(|(present, new)| new < present) && restarts.is_none() {
        return Err(other(
            "its size can only grow, and cannot be added or left out",
        ));
    }
    let is_sync = |it: &VolumeOptions| it.sync != SyncMode::Off;
    let switches = old.as_ref().is_some_and(is_sync) != is_sync(&new);
    if switches && is_sync(&new) {
        nodes::check_sync(tx).map_err(|why| invalid(name, why))?;
    }
    if old.is_none_or(|old| new.copies > old.copies) {
        nodes::architectures_for(tx, new.copies).map_err(|why| invalid(name, why))?;
    }
    if let Some(before) = restarts {
        state.conversion = Some(Conversion::new(conversion, before.kind, &before.node));
    }
    tx.edit_volume(&volume.id, |volume| {
        volume.spec.get_or_insert_default().driver = Some(driver);
        state.write(volume);
    })?;
    Ok((grows || switches) && state.is_made)
}

fn refuse_removed(volume: &Volume) -> Answer<()> {
    match volume.pending_delete {
        true => Err(ControlError::Precondition(format!(
            "volume {} is being removed",
            volume.name()
        ))),
        false => Ok(()),
    }
}

pub(super) fn refuse_while_swapping(volume: &Volume, state: &ReplicaSet) -> Answer<()> {
    match state.converting().filter(|it| it.is_committed) {
        Some(conversion) => Err(ControlError::Precondition(format!(
            "volume {}: {}. Try again when that has ended",
            volume.name(),
            conversion.describe(state.host(&conversion.node))
        ))),
        None => Ok(()),
    }
}
