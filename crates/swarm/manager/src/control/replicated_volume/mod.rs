//! What the control API checks and does for replicated volumes. Such a volume has one writer, so that whatever would
//! run two tasks with it is refused.

mod change;

use skep_lease::VolumeRecord as _;
use skep_lease::conversion::{FROM_OPTION, LABELS_OPTION, SOURCES_OPTION};
use skep_lease::replica_set::{self, asks_for_replication, driver_of, mounts};
use skep_lease::{Conversion, ConversionKind, DRIVER, ReplicaSet, SyncMode, VolumeOptions};
use skep_objects::autoscale::Autoscale;
use skep_objects::ids::new_id;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::{
    Annotations, Driver, Mount, Node, ServiceSpec, TaskState, Volume, VolumeSpec, mount,
    node_status::State,
};
use skep_store::{StoreObject as _, Tx, View};

pub use self::change::keep_grown_sizes;
use super::{error::ControlError, validate::validate_object_name};
use crate::volumes::replicated::{self as nodes, named, service_with};

type Answer<T> = Result<T, ControlError>;

fn invalid(name: &str, why: impl std::fmt::Display) -> ControlError {
    ControlError::Invalid(format!("volume {name}: {why}"))
}

/// Stores a replicated volume, or gives the one of this name these options.
pub fn create(tx: &mut Tx, annotations: Annotations, driver: Driver) -> Answer<Volume> {
    let name = annotations.name.clone();
    match named(tx, &name).cloned() {
        Some(known) => {
            if change::options(tx, &known, &driver, &new_id())? {
                // The image grows, or changes its mode, between two tasks.
                nodes::restart_user(tx, &name)?;
            }
            // The others may be about to be switched too.
            let spec = service_with(tx, &name, None).and_then(|it| it.spec.as_ref());
            spec.map_or(Ok(()), |spec| {
                refuse_beside_sync(tx, spec, |it| it.copies == 1)
            })?;
        }
        None => {
            if let Some(other) = service_with(tx, &name, None) {
                let why = format!(
                    "the service {} has volumes of this name on its nodes: to convert one, give the driver and its \
                     options in that service's mount",
                    other.name()
                );
                return Err(invalid(&name, why));
            }
            store_new(tx, annotations, driver, &new_id())?;
        }
    }
    let stored = named(tx, &name).ok_or_else(|| ControlError::not_found("volume", &name))?;
    Ok(Volume::clone(stored))
}

/// The volume is made where its first task runs, or converted from the first of the sources in its options.
fn store_new(
    tx: &mut Tx,
    mut annotations: Annotations,
    mut driver: Driver,
    conversion: &str,
) -> Answer<()> {
    let name = annotations.name.clone();
    if name.len() < 2 || validate_object_name(Some(&annotations)).is_err() {
        let why = "a replicated volume needs a name of 2 to 64 letters, digits and -_. between them, without placeholders";
        return Err(invalid(&format!("{name:?}"), why));
    }
    let sources = driver.options.remove(SOURCES_OPTION).unwrap_or_default();
    driver.options.remove(FROM_OPTION);
    if let Some(labels) = driver.options.remove(LABELS_OPTION) {
        let kept = serde_json::from_str(&labels).map_err(|why| invalid(&name, why))?;
        let given = std::mem::replace(&mut annotations.labels, kept);
        annotations.labels.remove(skep_objects::SET_ASIDE_LABEL);
        annotations.labels.extend(given);
    }
    let options = VolumeOptions::parse(&driver.options).map_err(|why| invalid(&name, why))?;
    nodes::architectures_for(tx, options.copies).map_err(|why| invalid(&name, why))?;
    let is_sync_by_default = options.leaves_sync_open && nodes::keeps_default_mode(tx);
    if options.sync != SyncMode::Off || is_sync_by_default {
        nodes::check_sync(tx).map_err(|why| invalid(&name, why))?;
    }
    let mut sources = sources.split_whitespace().map(str::to_owned);
    let source = sources.next();
    let mut replica_set = ReplicaSet {
        superseded: sources.collect(),
        is_sync_by_default,
        ..ReplicaSet::default()
    };
    if let Some(source) = source {
        let node = tx.node(&source);
        let node = node.ok_or_else(|| ControlError::not_found("node", &source))?;
        if let Some(why) = nodes::blocker(node) {
            let why = format!("it cannot be converted on {}: {why}", nodes::host(node));
            return Err(invalid(&name, why));
        }
        let kind = ConversionKind::ToReplicated;
        replica_set.conversion = Some(Conversion::new(conversion, kind, &source));
    } else if let Some(other) = service_with(tx, &name, None) {
        let why = format!(
            "the service {} mounts a local volume of this name. A rollback does not convert it: deploy with the \
             driver. If no skep node has the volume, remove the service first",
            other.name()
        );
        return Err(invalid(&name, why));
    }
    let mut spec = VolumeSpec {
        annotations: Some(annotations),
        driver: Some(driver),
        ..VolumeSpec::default()
    };
    skep_objects::records::notes::keep(&mut spec, None);
    let mut volume = Volume {
        id: new_id(),
        spec: Some(spec),
        ..Volume::default()
    };
    replica_set.write(&mut volume);
    Ok(tx.create_volume(volume).map(drop)?)
}

/// Checks a service's replicated volumes, and stores those that are new or changed. `id` is the service's. The store
/// must still have its old spec: a volume that this mounts has data on the nodes.
pub fn declare(tx: &mut Tx, spec: &mut ServiceSpec, id: &str) -> Answer<()> {
    let conversion = new_id();
    for mount in take_mounts(spec) {
        let (name, driver) = (&mount.source, driver_of(&mount));
        match (named(tx, name).cloned(), mount.r#type()) {
            (Some(_), mount::Type::Cluster) => {
                return Err(invalid(
                    name,
                    "a replicated volume is mounted with type=volume",
                ));
            }
            (Some(known), mount::Type::Volume) => {
                change::follow_mount(tx, &known, (spec, id), &mount, &conversion)?;
                if named(tx, name).is_none() {
                    continue;
                }
            }
            _ => {
                let Some(driver) = driver.filter(|driver| asks_for_replication(driver)) else {
                    // A node would refuse it later, for each task again.
                    let own = driver.filter(|driver| driver.name == DRIVER);
                    let options = own.map(|driver| VolumeOptions::parse(&driver.options));
                    options.transpose().map_err(|why| invalid(name, why))?;
                    continue;
                };
                let annotations = Annotations {
                    name: name.clone(),
                    labels: mount.volume_options.clone().unwrap_or_default().labels,
                    ..Annotations::default()
                };
                store_new(tx, annotations, driver.clone(), &conversion)?;
            }
        }
        let other = || {
            service_with(tx, name, Some(id)).map(|it| format!("the service {} uses it", it.name()))
        };
        if let Some(why) = second_writer(spec).map(str::to_owned).or_else(other) {
            let why = format!("a replicated volume is for one task at a time, and {why}");
            return Err(invalid(name, why));
        }
    }
    follow_asynchronous_siblings(tx, spec)?;
    refuse_beside_sync(tx, spec, nodes::is_asynchronous_by_choice)
}

/// A new volume without a mode takes that of its task's other volumes. One that has been in use keeps its guarantee.
fn follow_asynchronous_siblings(tx: &mut Tx, spec: &ServiceSpec) -> Answer<()> {
    let all = nodes::mounted_options(tx, spec);
    if !all
        .iter()
        .any(|(_, options)| nodes::is_asynchronous_by_choice(options))
    {
        return Ok(());
    }
    for volume in Vec::from_iter(all.iter().filter_map(|(name, _)| named(tx, name).cloned())) {
        let mut state = state_of(&volume)?;
        if state.is_sync_by_default && !state.is_made {
            state.is_sync_by_default = false;
            tx.edit_volume(&volume.id, |volume| state.write(volume))?;
        }
    }
    Ok(())
}

/// A task's volumes fail over at one point in time, so none can lag behind a synchronous one.
fn refuse_beside_sync(
    view: &skep_store::View,
    spec: &ServiceSpec,
    is_refused: fn(&VolumeOptions) -> bool,
) -> Answer<()> {
    let all = nodes::mounted_options(view, spec);
    let synchronous = all
        .iter()
        .find(|(_, options)| options.sync != SyncMode::Off);
    match synchronous.zip(all.iter().find(|(_, options)| is_refused(options))) {
        Some(((other, _), (name, _))) => Err(invalid(
            name,
            format!(
                "its task also has {other}, which is synchronous: give both volumes the same option sync"
            ),
        )),
        None => Ok(()),
    }
}

/// The mounts of a spec. The spec itself loses the options that are not to be stored.
fn take_mounts(spec: &mut ServiceSpec) -> Vec<Mount> {
    let all = mounts(spec.task.as_deref()).to_vec();
    let mut drivers = all.iter().filter_map(driver_of);
    if drivers.any(|it| asks_for_replication(it) && it.options.contains_key(SOURCES_OPTION)) {
        for driver in replica_set::replicating_drivers(spec) {
            driver.1.options.remove(SOURCES_OPTION);
            driver.1.options.remove(LABELS_OPTION);
        }
    }
    all
}

/// Why a service may have two tasks at once, if so.
fn second_writer(spec: &ServiceSpec) -> Option<&'static str> {
    let mut orders = spec.update.iter().chain(&spec.rollback);
    let labels = spec.annotations.as_ref().map(|it| &it.labels);
    match &spec.mode {
        Some(Mode::Global(_) | Mode::GlobalJob(_)) => Some("the service is global"),
        Some(Mode::Replicated(mode)) if mode.replicas > 1 => {
            Some("the service has more than one replica")
        }
        Some(Mode::ReplicatedJob(job)) if job.max_concurrent > 1 => {
            Some("the job runs more than one task at once")
        }
        _ if orders.any(|it| it.order() == UpdateOrder::StartFirst) => {
            Some("the order start-first runs two tasks at once")
        }
        _ if labels.is_some_and(Autoscale::is_asked_for) => Some("the service is autoscaled"),
        _ => None,
    }
}

/// The replication state; an empty one for a volume that is not replicated.
fn state_of(volume: &Volume) -> Answer<ReplicaSet> {
    match ReplicaSet::of(volume) {
        Ok(state) => Ok(state.unwrap_or_default()),
        Err(why) => Err(ControlError::Precondition(format!(
            "volume {}: {why}",
            volume.name()
        ))),
    }
}

/// Has all nodes delete a volume. With `force`, those that are down are not waited for, and keep what they have.
pub fn remove(tx: &mut Tx, volume: &Volume, force: bool) -> Answer<()> {
    if let Some(service) = service_with(tx, volume.name(), None) {
        return Err(ControlError::Precondition(format!(
            "remove {}: volume is in use by the service {}",
            volume.name(),
            service.name()
        )));
    }
    let mut replica_set = state_of(volume)?;
    change::refuse_while_swapping(volume, &replica_set)?;
    replica_set
        .members
        .retain(|member| !(force && member.is_down));
    if replica_set.members.is_empty() {
        return Ok(tx.remove_volume(&volume.id).map(drop)?);
    }
    tx.edit_volume(&volume.id, |volume| {
        volume.pending_delete = true;
        replica_set.write(volume);
    })?;
    Ok(())
}

/// Refuses to remove a node whose volumes would lose more than they have to. A node that runs might go on writing.
pub fn may_remove_node(view: &View, node: &Node, force: bool) -> Answer<()> {
    for volume in view.volumes().filter(|volume| !volume.pending_delete) {
        // Any node may be the primary of a volume whose state is unknown.
        let replica_set = match state_of(volume) {
            Err(_) if force && nodes::state(node) == State::Down => continue,
            state => state?,
        };
        if !replica_set.is_made || replica_set.primary() != Some(&node.id) {
            continue;
        }
        let mut others = replica_set.members.iter().filter(|it| it.node != node.id);
        let has_task = view.tasks_by_node(&node.id).any(|task| {
            task.observed_state() == TaskState::Running
                && task.volumes.iter().any(|it| it.id == volume.id)
        });
        let advice = match nodes::state(node) {
            State::Ready if has_task => "writes to it: drain the node first",
            State::Ready => "is its primary: drain the node first, or remove the volume",
            _ if !force && !others.any(|it| !it.is_leaving && !it.is_down) => {
                "is its primary, and no node with a replica is up: use force to discard its data"
            }
            _ => continue,
        };
        return Err(ControlError::Precondition(format!(
            "volume {} is replicated, and node {} {advice}",
            volume.name(),
            nodes::host(node)
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use skep_store::Store;

    use super::*;
    use crate::volumes::replicated::tests::undecodable_volume;

    #[tokio::test]
    async fn nothing_is_removed_while_the_state_of_a_volume_cannot_be_decoded() {
        let (store, volume) = (Store::in_memory(), undecodable_volume());
        let created = store.update(|tx| tx.create_volume(volume.clone()));
        created.await.unwrap();
        for force in [false, true] {
            let refused = store.update(|tx| remove(tx, &volume, force)).await;
            assert!(
                refused
                    .unwrap_err()
                    .to_string()
                    .contains("cannot be decoded")
            );
            let refused = may_remove_node(&store.view(), &Node::default(), force);
            assert!(
                refused
                    .unwrap_err()
                    .to_string()
                    .contains("cannot be decoded")
            );
        }
        assert_eq!(
            crate::LeaderServices::default()
                .unreadable_records(&store.view())
                .len(),
            1
        );
    }

    #[tokio::test]
    async fn a_mount_keeps_its_driver_while_the_state_cannot_be_decoded() {
        use skep_objects::swarmkit as proto;

        let (store, volume) = (Store::in_memory(), undecodable_volume());
        let created = store.update(|tx| tx.create_volume(volume.clone()));
        created.await.unwrap();
        let (spec, mut mount) = (proto::ServiceSpec::default(), proto::Mount::default());
        mount.set_type(proto::mount::Type::Volume);
        let options = mount.volume_options.get_or_insert_default();
        options.driver_config.get_or_insert_default().name = skep_lease::DRIVER.into();
        let refused = store.update(|tx| change::follow_mount(tx, &volume, (&spec, ""), &mount, ""));
        let why = refused.await.unwrap_err().to_string();
        assert!(why.contains("cannot be decoded"), "{why}");
    }
}
