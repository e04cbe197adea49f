//! What the control API checks and does for replicated volumes. Such a volume has one writer, so that whatever would
//! run two tasks with it is refused.

use skep_lease::VolumeRecord as _;
use skep_lease::replica_set::{self, asks_for_replication, driver_of, mounts};
use skep_lease::{DRIVER, ReplicaSet, VolumeOptions};
use skep_objects::autoscale::Autoscale;
use skep_objects::ids::new_id;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::{
    Annotations, Driver, Mount, Node, Service, ServiceSpec, TaskState, Volume, VolumeSpec, mount,
    node_status::State,
};
use skep_store::{StoreObject as _, Tx, View};

use super::{error::ControlError, validate::validate_object_name};
use crate::volumes::replicated::{self as nodes, named};

type Answer<T> = Result<T, ControlError>;

fn invalid(name: &str, why: impl std::fmt::Display) -> ControlError {
    ControlError::Invalid(format!("volume {name}: {why}"))
}

/// Stores a replicated volume, or returns the one that has this name and these options. It is made where its first task
/// runs.
pub fn create(tx: &mut Tx, annotations: Annotations, driver: Driver) -> Answer<Volume> {
    let name = annotations.name.clone();
    if name.len() < 2 || validate_object_name(Some(&annotations)).is_err() {
        let why = "a replicated volume needs a name of 2 to 64 letters, digits and -_. between them, without placeholders";
        return Err(invalid(&format!("{name:?}"), why));
    }
    let options = VolumeOptions::parse(&driver.options).map_err(|why| invalid(&name, why))?;
    if let Some(known) = named(tx, &name) {
        return check_same(known, Some(&driver)).map(|()| Volume::clone(known));
    }
    nodes::architectures_for(tx, options.copies).map_err(|why| invalid(&name, why))?;
    if let Some(other) = service_with(tx, &name, None) {
        let why = format!(
            "the service {} has volumes of this name on its nodes, and an existing volume cannot be replicated: \
             use a new name, and restore a backup into it",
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
    ReplicaSet::default().write(&mut volume);
    Ok(Volume::clone(&*tx.create_volume(volume)?))
}

/// Refuses a driver or options that differ from the volume's, and a volume that is being removed.
fn check_same(volume: &Volume, driver: Option<&Driver>) -> Answer<()> {
    let name = volume.name();
    if volume.pending_delete {
        return Err(ControlError::Precondition(format!(
            "volume {name} is being removed"
        )));
    }
    let Some(driver) = driver.filter(|it| it.name != DRIVER || !it.options.is_empty()) else {
        return Ok(());
    };
    let options = (driver.name == DRIVER).then(|| VolumeOptions::parse(&driver.options));
    match options.transpose().map_err(|why| invalid(name, why))? == replica_set::options_of(volume)
    {
        true => Ok(()),
        false => Err(ControlError::Exists(format!(
            "volume {name} already exists as a replicated volume with other options, which cannot be changed"
        ))),
    }
}

/// A service other than `but` that mounts volumes of this name.
fn service_with<'a>(view: &'a View, name: &str, but: Option<&str>) -> Option<&'a Service> {
    let has = |service: &&Service| {
        let task = service.spec.as_ref().and_then(|spec| spec.task.as_deref());
        let is_meant = |it: &Mount| it.r#type() == mount::Type::Volume && it.source == name;
        but != Some(&service.id) && mounts(task).iter().any(is_meant)
    };
    view.services().map(|service| &**service).find(has)
}

/// Checks a service's replicated volumes, and stores those that are new. `id` is the service's. The store must still
/// have its old spec: a volume that this mounts has data on the nodes.
pub fn declare(tx: &mut Tx, spec: &ServiceSpec, id: &str) -> Answer<()> {
    for mount in mounts(spec.task.as_deref()) {
        let (name, driver) = (&mount.source, driver_of(mount));
        match (named(tx, name), mount.r#type()) {
            (Some(_), mount::Type::Cluster) => {
                return Err(invalid(
                    name,
                    "a replicated volume is mounted with type=volume",
                ));
            }
            (Some(known), mount::Type::Volume) => check_same(known, driver)?,
            _ => {
                // A node would refuse it later, for each task again.
                let own = driver.filter(|driver| driver.name == DRIVER);
                let options = own.map(|driver| VolumeOptions::parse(&driver.options));
                options.transpose().map_err(|why| invalid(name, why))?;
                let Some(driver) = driver.filter(|driver| asks_for_replication(driver)) else {
                    continue;
                };
                let annotations = Annotations {
                    name: name.clone(),
                    labels: mount.volume_options.clone().unwrap_or_default().labels,
                    ..Annotations::default()
                };
                create(tx, annotations, driver.clone())?;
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
    Ok(())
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
}
