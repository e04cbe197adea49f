//! [`Contents`]: writable layers and volume data. They are renamed where possible and otherwise copied: mostly while
//! containers run, the rest after they stop.

use std::path::{Path, PathBuf};

use skep_image::archive::OwnerMap;

use super::docker::DockerContainer;
use super::layers::{self, WritableLayers};
use super::volumes::DockerVolume;
use crate::copies::{self, Form, Source};
use crate::error::Result;
use crate::finding::Finding;
use crate::host::Host;
use crate::journal::Step;
use crate::meter::{COPIED_BYTES_PER_SECOND, Meter, size, time};
use crate::mounts;

/// Maximum number of copy passes while containers run.
const MAX_ROUNDS: usize = 5;

/// Finds the content of a host.
#[derive(Debug)]
pub(super) struct Contents<'a> {
    pub host: &'a Host,
    layers: WritableLayers<'a>,
    /// Whether files can be renamed from Docker's data.
    pub is_same_mount: bool,
    /// The same for writable layers, which containerd may keep elsewhere.
    are_layers_on_same_mount: bool,
    are_volumes_on_same_mount: bool,
}

/// A volume's files, or a container's writable layer.
#[derive(Debug)]
pub(super) struct Content {
    /// Folder below `copies`, whether there is a copy or not.
    copy: PathBuf,
    source: Source,
    is_same_mount: bool,
    /// Whether it is accessible while containers run.
    is_seen: bool,
}

impl<'a> Contents<'a> {
    pub fn of(host: &'a Host) -> Result<Self> {
        let can_rename = |from: &Path| mounts::can_rename(from, &host.skep, &host.docker);
        let is_same_mount = can_rename(&host.docker)?;
        Ok(Self {
            host,
            layers: WritableLayers::of(host)?,
            is_same_mount,
            are_volumes_on_same_mount: can_rename(&host.docker.join("volumes"))?,
            are_layers_on_same_mount: match &host.containerd {
                Some(root) => can_rename(root)?,
                None => is_same_mount,
            },
        })
    }

    pub fn of_volume(&self, volume: &DockerVolume) -> Content {
        Content {
            copy: copy_of_volume(self.host, &volume.name),
            source: Source {
                folder: volume.folder(self.host).join("_data"),
                form: Form::Plain,
                owners: self.host.owners.clone(),
            },
            is_same_mount: self.are_volumes_on_same_mount,
            is_seen: !volume.has_device(),
        }
    }

    /// The writable layer; dockerd has none for a container that it failed to make.
    pub fn of_container(&self, container: &DockerContainer) -> Result<Option<Content>> {
        let id = &container.record.id;
        let layer = self.layers.of_container(id)?;
        Ok(layer.map(|layer| Content {
            copy: self.host.copies().join("containers").join(id),
            source: Source {
                owners: owners_of(self.host, &container.host.userns_mode),
                ..layer
            },
            is_same_mount: self.are_layers_on_same_mount,
            is_seen: true,
        }))
    }

    /// The content that has to be copied, and can be while containers run.
    pub fn copied<'c>(
        &self,
        containers: impl IntoIterator<Item = &'c DockerContainer>,
        volumes: &[DockerVolume],
    ) -> Result<Vec<Content>> {
        let volumes = volumes.iter().filter(|volume| volume.is_here(self.host));
        let mut all: Vec<Content> = volumes.map(|volume| self.of_volume(volume)).collect();
        for container in containers {
            all.extend(self.of_container(container)?);
        }
        all.retain(|content| content.is_copied() && content.is_seen);
        Ok(all)
    }

    /// The dry run's finding about that.
    pub fn finding(&self, copied: &[Content]) -> Result<Option<Finding>> {
        let why = match layers::driver(self.host) {
            _ if copied.iter().any(|it| !it.is_same_mount) => format!(
                "{} and Docker's data are on different mounts",
                self.host.skep.display()
            ),
            _ if self.host.owners.is_some() => "Docker uses userns-remap".to_owned(),
            driver => format!("Docker uses {driver}"),
        };
        let bytes = bytes(copied)?;
        let (size, time) = (size(bytes), time(bytes / COPIED_BYTES_PER_SECOND));
        let what = format!(
            "{why}: {size} of container data will be copied before anything stops, in about {time}. Later changes are \
             copied while the containers are stopped."
        );
        Ok((!copied.is_empty()).then(|| Finding {
            copied_bytes: bytes,
            ..Finding::migrated(what)
        }))
    }
}

impl Content {
    fn is_copied(&self) -> bool {
        !self.is_same_mount || self.source.form != Form::Plain || self.source.owners.is_some()
    }

    /// The step that puts it in place, once nothing writes to it.
    pub fn step(&self, to: PathBuf) -> Result<Step> {
        if !self.is_copied() {
            return Ok(Step::Rename {
                from: self.source.folder.clone(),
                to,
            });
        }
        copies::refresh(&self.copy, &self.source, false, &mut |_| {})?;
        Ok(Step::Place {
            copy: self.copy.clone(),
            to,
        })
    }
}

/// Copies while containers run, until a pass finds few changes.
pub(super) fn copy(all: &[Content], report: Option<&mut dyn FnMut(&str)>) -> Result<()> {
    let mut meter = Meter::new("containers and volumes", bytes(all)?, report);
    let mut before = u64::MAX;
    for _ in 0..MAX_ROUNDS {
        let mut copied = 0;
        let mut on_copied = |bytes| {
            copied += bytes;
            meter.add(bytes);
        };
        for content in all {
            match copies::refresh(&content.copy, &content.source, true, &mut on_copied) {
                // Its container was removed meanwhile.
                Err(error) if error.is_missing() => {}
                done => done?,
            }
        }
        if copied < COPIED_BYTES_PER_SECOND || copied > before / 2 {
            break;
        }
        before = copied;
    }
    Ok(())
}

fn bytes(all: &[Content]) -> Result<u64> {
    let mut bytes = 0;
    for content in all {
        match content.source.bytes() {
            Err(error) if error.is_missing() => {}
            more => bytes += more?,
        }
    }
    Ok(bytes)
}

/// The path of a volume's copy before it is put in place.
fn copy_of_volume(host: &Host, name: &str) -> PathBuf {
    host.copies().join("volumes").join(name)
}

/// The id mapping of a container that uses `userns-remap`.
pub(super) fn owners_of(host: &Host, userns_mode: &str) -> Option<OwnerMap> {
    host.owners.clone().filter(|_| userns_mode != "host")
}
