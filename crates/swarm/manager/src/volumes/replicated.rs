//! Finds replicated volumes, and the nodes that can have one.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_lease::{
    DRIVER, Member, OBSTACLE_LABEL, ReplicaSet, SyncMode, VolumeOptions, VolumeRecord as _,
    replica_set,
};
use skep_objects::data_format;
use skep_objects::swarmkit::{Mount, Node, Service, ServiceSpec, Volume, mount, node_status};
use skep_store::records::formats::DataFormat;
use skep_store::{StoreObject as _, Tx, TxError, View};

/// The replicated volume that has this name.
pub fn named<'a>(view: &'a View, name: &str) -> Option<&'a Arc<Volume>> {
    let mut found = view.by_name::<Volume>(name);
    found.find(|volume| volume.name() == name && replica_set::is_replicated(volume))
}

/// The mounts of a service that are volumes.
pub fn volume_mounts(service: &Service) -> impl Iterator<Item = &Mount> {
    let task = service.spec.as_ref().and_then(|spec| spec.task.as_deref());
    let mounts = replica_set::mounts(task).iter();
    mounts.filter(|it| it.r#type() == mount::Type::Volume)
}

/// A service other than `but` that mounts volumes of this name.
pub fn service_with<'a>(view: &'a View, name: &str, but: Option<&str>) -> Option<&'a Service> {
    let has = |service: &&Service| {
        but != Some(&service.id) && volume_mounts(service).any(|it| it.source == name)
    };
    view.services().map(|service| &**service).find(has)
}

/// Replaces the task of the service that mounts a volume, as `service update --force` does.
pub fn restart_user(tx: &mut Tx, name: &str) -> Result<(), TxError> {
    let Some(id) = service_with(tx, name, None).map(|it| it.id.clone()) else {
        return Ok(());
    };
    let restart = |service: &mut Service| {
        if let Some(task) = service.spec.as_mut().and_then(|it| it.task.as_mut()) {
            task.force_update += 1;
        }
        service.spec_version = service.meta.as_ref().and_then(|meta| meta.version);
        service.update_status = None;
    };
    tx.edit_service(&id, restart).map(drop)
}

/// Why an update has to leave the service's task running, and whether that is a failure.
pub fn update_blocker(view: &View, service: &Service) -> Option<(String, bool)> {
    let volumes = volume_mounts(service).filter_map(|mount| named(view, &mount.source));
    let blockers = volumes.filter_map(|volume| update_blocker_of(volume));
    blockers.max_by_key(|(_, has_failed)| *has_failed)
}

fn update_blocker_of(volume: &Volume) -> Option<(String, bool)> {
    let name = volume.name();
    let replica_set = match ReplicaSet::of(volume) {
        Ok(state) => state?,
        // The scheduler would not place the task's replacement.
        Err(why) => return Some((format!("volume {name}: {why}"), true)),
    };
    let conversion = replica_set.conversion.as_ref();
    let conversion = conversion.filter(|it| it.changes_driver() && !it.is_swapping())?;
    let why = format!("volume {name}: {}", replica_set.conversion_blocker()?);
    Some((why, conversion.failure.is_some()))
}

/// Why a node cannot have replicated volumes, if it cannot.
pub fn blocker(node: &Node) -> Option<&str> {
    let description = node.description.as_ref();
    let Some(engine) = description.and_then(|it| it.engine.as_ref()) else {
        return Some("it has not reported its description yet");
    };
    let mut plugins = engine.plugins.iter();
    match plugins.any(|it| it.r#type == "Volume" && it.name == DRIVER) {
        true => engine.labels.get(OBSTACLE_LABEL).map(String::as_str),
        false => Some("it has no driver skep"),
    }
}

pub fn architecture(node: &Node) -> &str {
    let platform = node
        .description
        .as_ref()
        .and_then(|it| it.platform.as_ref());
    platform.map_or("", |platform| &platform.architecture)
}

pub fn host(node: &Node) -> &str {
    node.description
        .as_ref()
        .map_or(&node.id, |it| &it.hostname)
}

pub fn state(node: &Node) -> node_status::State {
    let status = node.status.as_ref();
    status.map_or(node_status::State::Unknown, |status| status.state())
}

/// Whether a node can have a volume of this architecture, or one whose architecture is not set yet.
pub fn can_have(node: &Node, wanted: &str) -> bool {
    blocker(node).is_none() && (wanted.is_empty() || architecture(node) == wanted)
}

/// Why a task cannot have a volume on a member that is [unusable](skep_lease::ReplicaSet::unusable).
pub fn failed_on(volume: &str, member: &Member) -> String {
    let (host, why) = (&member.host, member.failure.as_deref().unwrap_or_default());
    format!("volume {volume} has failed on {host}: {why}")
}

/// The architectures with enough nodes for this number of replicas, or why there is none.
pub fn architectures_for(view: &View, copies: u8) -> Result<Vec<String>, String> {
    let (mut able, mut reasons) = (BTreeMap::<&str, usize>::new(), Vec::new());
    for node in view.nodes() {
        match blocker(node) {
            None => *able.entry(architecture(node)).or_default() += 1,
            Some(why) if reasons.len() < 3 => reasons.push(format!("; {}: {why}", host(node))),
            Some(_) => {}
        }
    }
    let most = able.values().copied().max().unwrap_or(0);
    if most >= usize::from(copies) {
        able.retain(|_, count| *count >= usize::from(copies));
        return Ok(able.into_keys().map(str::to_owned).collect());
    }
    let alike = if able.len() > 1 {
        " of one architecture"
    } else {
        ""
    };
    Err(format!(
        "copies={copies} needs {copies} nodes{alike} that can store the volume, and the swarm has {most}{}",
        reasons.concat()
    ))
}

/// Whether all managers keep the mode that one of them chooses for a volume. One of 0.3.0 would drop it.
pub fn keeps_default_mode(view: &View) -> bool {
    DataFormat::of(view) > data_format::OLDEST
}

/// The options of the replicated volumes that a spec mounts, with their names.
pub fn mounted_options<'a>(view: &View, spec: &'a ServiceSpec) -> Vec<(&'a str, VolumeOptions)> {
    let mounts = replica_set::mounts(spec.task.as_deref()).iter();
    let volumes = mounts.filter(|mount| mount.r#type() == mount::Type::Volume);
    let options = |name: &'a str| Some((name, replica_set::options_of(named(view, name)?)?));
    volumes.filter_map(|mount| options(&mount.source)).collect()
}

/// Whether the user wants this volume asynchronous. All volumes of its task are then, unless they say otherwise.
pub fn is_asynchronous_by_choice(options: &VolumeOptions) -> bool {
    options.sync == SyncMode::Off && !options.leaves_sync_open
}

/// Whether the volume is asynchronous although no user has chosen that, because it is from an earlier release.
pub fn awaits_default_mode(view: &View, volume: &Volume) -> bool {
    let is_open =
        |options: VolumeOptions| options.leaves_sync_open && options.sync == SyncMode::Off;
    let follows_sibling = || {
        let spec =
            service_with(view, volume.name(), None).and_then(|service| service.spec.as_ref());
        let siblings = spec
            .map(|spec| mounted_options(view, spec))
            .unwrap_or_default();
        // They outlast the service.
        let stored = ReplicaSet::of(volume)
            .ok()
            .flatten()
            .into_iter()
            .flat_map(|it| it.siblings);
        let stored = stored.filter_map(|id| replica_set::options_of(view.volume(&id)?));
        let mut all = siblings
            .into_iter()
            .map(|(_, options)| options)
            .chain(stored);
        all.any(|options| is_asynchronous_by_choice(&options))
    };
    replica_set::options_of(volume).is_some_and(is_open)
        && keeps_default_mode(view)
        && !follows_sibling()
}

/// Refuses the option `sync` unless every node that may get the volume supports it.
pub fn check_sync(view: &View) -> Result<(), String> {
    match view
        .nodes()
        .find(|it| blocker(it).is_none() && it.lacks_sync_volumes())
    {
        Some(node) => Err(format!(
            "{} does not support the option sync: provide /dev/fuse and restart its daemon, or give the option sync=false",
            host(node)
        )),
        None => Ok(()),
    }
}

#[cfg(any(test, feature = "testing"))]
pub mod tests {
    use skep_objects::records::notes;
    use skep_objects::swarmkit::{Annotations, Driver, VolumeSpec};

    use super::*;

    /// The replicated volume `data`, with a field of the wrong type in its state.
    pub fn undecodable_volume() -> Volume {
        let mut volume = Volume {
            id: "v1".into(),
            spec: Some(VolumeSpec {
                annotations: Some(Annotations::named("data")),
                driver: Some(Driver {
                    name: DRIVER.into(),
                    options: [("copies".into(), "2".into())].into(),
                }),
                ..VolumeSpec::default()
            }),
            ..Volume::default()
        };
        notes::set(&mut volume, "skep.copies", Some(r#"{"is_made":"yes"}"#));
        volume
    }

    #[test]
    fn an_undecodable_state_pauses_an_update() {
        let (why, has_failed) = update_blocker_of(&undecodable_volume()).unwrap();
        assert!(has_failed && why.contains("cannot be decoded"), "{why}");
    }
}
