//! Plans a container's mounts from binds, `--mount`, tmpfs, other containers and the image. The whole
//! plan is checked before anything is created.

mod adopted;
mod bind;
mod explicit;
pub(in crate::container) mod propagation;
mod tmpfs;
mod volume_fill;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use skep_image::ImageHold;
use skep_objects::api::container::{Config, HostConfig};
use skep_objects::api::volume::VolumeCreate;

pub(crate) use self::adopted::adopted_mounts;
use self::bind::{Mode, bind, volume};
use self::explicit::explicit_mount;
use crate::background::blocking;
use crate::config::EngineConfig;
use crate::container::files::images::ContainerImages;
use crate::container::{Container, Containers};
use crate::error::{EngineError, Result};
use crate::paths::clean;
use crate::record::{MountRecord, Record};
use crate::volume::Volumes;

/// A mount that was checked but not made.
#[derive(Debug, Clone, Default)]
pub(crate) struct PlannedMount {
    pub record: MountRecord,
    /// The volume to make or use; an empty name invents one.
    pub volume: Option<VolumeCreate>,
    /// Make the source directory when it is missing.
    pub make_source: bool,
    /// Protects a mounted image from removal until the container's record names it.
    pub image: Option<Arc<ImageHold>>,
}

/// Makes the mounts of containers and releases them.
#[derive(Debug)]
pub(crate) struct Mounts {
    pub config: Arc<EngineConfig>,
    pub containers: Arc<Containers>,
    pub images: Arc<ContainerImages>,
    pub volumes: Volumes,
}

impl Mounts {
    /// Reads and checks all mounts of a request.
    pub(crate) fn plan(
        &self,
        config: &Config,
        host: &HostConfig,
        has_writable_submounts: bool,
    ) -> Result<Vec<PlannedMount>> {
        let mut planned: BTreeMap<String, PlannedMount> = BTreeMap::new();
        for text in host.volumes_from.iter().flatten() {
            for mount in self.mounts_of(text)? {
                planned.insert(mount.record.point.destination.clone(), mount);
            }
        }
        let mut explicit: BTreeMap<String, PlannedMount> = BTreeMap::new();
        let mut add = |mut mount: PlannedMount| {
            mount.record.recursive_read_only &= !has_writable_submounts;
            let target = mount.record.point.destination.clone();
            if explicit.insert(target.clone(), mount).is_some() {
                return Err(EngineError::invalid(format!(
                    "Duplicate mount point: {target}"
                )));
            }
            Ok(())
        };
        let root = &self.config.data_root;
        for text in host.binds.iter().flatten() {
            let mut planned = bind(text, &host.volume_driver)?;
            propagation::settle(&mut planned.record, root)?;
            add(planned)?;
        }
        for mount in host.mounts.iter().flatten() {
            let mut planned = explicit_mount(mount, &self.images)?;
            propagation::settle(&mut planned.record, root)?;
            add(planned)?;
        }
        for (target, options) in host.tmpfs.iter().flatten() {
            add(tmpfs::plan(target, options)?)?;
        }
        planned.extend(explicit);
        for target in config.volumes.iter().flat_map(BTreeMap::keys) {
            let target = clean(target);
            if target == "/" {
                return Err(EngineError::invalid(
                    "invalid volume specification: '/': invalid mount config for type \"volume\": invalid specification: destination can't be '/'",
                ));
            }
            let mut anonymous = volume("", &target, true, "");
            if let Some(request) = &mut anonymous.volume {
                request.driver.clone_from(&host.volume_driver);
            }
            planned.entry(target).or_insert(anonymous);
        }
        Ok(planned.into_values().collect())
    }

    /// The mounts of another container, as `--volumes-from` takes them.
    fn mounts_of(&self, text: &str) -> Result<Vec<PlannedMount>> {
        let (name, mode) = text.split_once(':').unwrap_or((text, ""));
        if name.is_empty() {
            return Err(EngineError::invalid(
                "volumes-from specification cannot be an empty string",
            ));
        }
        let mode = Mode::parse(mode)
            .filter(|mode| mode.copy.is_none() && mode.propagation.is_empty())
            .ok_or_else(|| EngineError::invalid(format!("invalid mode: {mode}")))?;
        let take = |mount: &MountRecord| {
            let mut record = mount.clone();
            record.point.rw &= !mode.read_only;
            // The image's content is for the container that the volume was made for.
            record.copy_up = false;
            let volume = (record.point.kind == "volume").then(|| VolumeCreate {
                name: record.point.name.clone(),
                ..VolumeCreate::default()
            });
            PlannedMount {
                record,
                volume,
                make_source: false,
                image: None,
            }
        };
        // This is no "not found" error, because clients would conclude that the image is missing.
        let other = self
            .containers
            .find(name)
            .map_err(|error| EngineError::invalid(error.to_string()))?;
        Ok(other.with(|record, _| {
            record
                .mounts
                .iter()
                .filter(|mount| mount.point.kind != "tmpfs")
                .map(take)
                .collect()
        }))
    }

    /// Makes volumes and directories. `record` names the container that will hold them.
    pub(crate) fn make(
        &self,
        plan: Vec<PlannedMount>,
        record: &Record,
    ) -> Result<Vec<MountRecord>> {
        let mut made = Vec::new();
        for mut planned in plan {
            match self.make_one(&mut planned, record) {
                Ok(()) => made.push(planned.record),
                Err(error) => {
                    self.unmake(&Record {
                        mounts: made,
                        ..record.clone()
                    });
                    return Err(error);
                }
            }
        }
        Ok(made)
    }

    fn make_one(&self, planned: &mut PlannedMount, record: &Record) -> Result<()> {
        if let Some(request) = planned.volume.take() {
            let labels = record.config.labels.as_ref();
            if !labels.is_some_and(|labels| labels.contains_key("com.docker.swarm.task.id")) {
                self.volumes.refuse_outside_service(&request.name)?;
            }
            let volume =
                self.volumes
                    .create_now(request, planned.record.anonymous, Some(&record.id))?;
            planned.record.point.name = volume.name;
            planned.record.point.driver = volume.driver;
            planned.record.source = PathBuf::from(&volume.mountpoint);
            planned.record.point.source = volume.mountpoint;
        }
        let source = &planned.record.source;
        if planned.make_source && !source.exists() {
            std::fs::create_dir_all(source).map_err(|error| {
                EngineError::invalid(format!(
                    "error while creating mount source path '{}': {error}",
                    source.display()
                ))
            })?;
        }
        Ok(())
    }

    /// Undoes [`Self::make`]: releases the volumes and removes the anonymous ones.
    pub(crate) fn unmake(&self, record: &Record) {
        self.release(record, true);
    }

    /// Releases the volumes of a container; anonymous ones are removed when asked to.
    pub(crate) fn release(&self, record: &Record, anonymous_too: bool) {
        if record.damage.is_some() {
            self.volumes.release_all(&record.id);
        }
        for mount in record
            .mounts
            .iter()
            .filter(|mount| mount.point.kind == "volume")
        {
            self.volumes.release(&mount.point.name, &record.id);
            if anonymous_too
                && mount.anonymous
                && let Err(error) = self.volumes.remove_now(&mount.point.name, false)
            {
                tracing::debug!(volume.name = %mount.point.name, %error, "anonymous volume cannot be removed");
            }
        }
    }

    /// Publishes `mount` or `unmount` for each volume.
    pub(in crate::container) fn publish_mounts(&self, container: &Container, action: &str) {
        container.with(|record, _| {
            for mount in record
                .mounts
                .iter()
                .filter(|mount| mount.point.kind == "volume")
            {
                let mut attributes = BTreeMap::from([("container".to_owned(), record.id.clone())]);
                if action == "mount" {
                    attributes.insert("destination".to_owned(), mount.point.destination.clone());
                    attributes.insert("read/write".to_owned(), mount.point.rw.to_string());
                    attributes.insert("propagation".to_owned(), mount.point.propagation.clone());
                }
                self.volumes.event(action, &mount.point.name, attributes);
            }
        });
    }

    /// Gives back the volumes with which a container ran, and their devices.
    pub(in crate::container) async fn unmount_volumes(&self, container: &Container) {
        let names: Vec<String> = container.with(|record, _| record.volumes().cloned().collect());
        if names.is_empty() {
            return;
        }
        let (volumes, id) = (self.volumes.clone(), container.id.clone());
        let unmounted = blocking(move || names.iter().for_each(|name| volumes.unmount(name, &id)));
        if let Err(error) = unmounted.await {
            tracing::warn!(container.id = %container.id, %error, "unmounting the volumes of an ended container failed");
        }
    }

    /// Whether one of the container's replicated volumes was fenced. To be called before [`Self::unmount_volumes`].
    pub(in crate::container) async fn has_fenced_volume(&self, container: &Container) -> bool {
        let (volumes, names) = (self.volumes.clone(), self.volumes_with_device(container));
        if names.is_empty() {
            return false;
        }
        let is_fenced = blocking(move || names.iter().any(|name| volumes.is_fenced(name)));
        // A disk that hangs must not hold up the container's exit.
        let timeout = std::time::Duration::from_secs(2);
        matches!(tokio::time::timeout(timeout, is_fenced).await, Ok(Ok(true)))
    }

    fn volumes_with_device(&self, container: &Container) -> Vec<String> {
        let has_device = |name: &String| self.volumes.has_device(name).unwrap_or(false);
        container.with(|record, _| {
            let names = record.volumes().filter(|name| has_device(name));
            names.cloned().collect()
        })
    }
}
