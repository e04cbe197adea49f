//! The container in which a restored database runs: that of the volume's writer, cut off from everything that is live.

use std::path::Path;

use serde::{Deserialize, Serialize};
use skep_agent::Dependencies;
use skep_engine::{CreateContainer, Engine, ManagedContainer};
use skep_objects::api::container::{
    Config, HealthConfig, HostConfig, LogConfig, Mount, MountPoint, VolumeOptions,
};
use skep_objects::swarmkit::StoreSnapshot;
use skep_store::records::Protobuf;

use super::{BackupFailure, Backups, Result};

/// A task of the service that writes to a volume, as a manager describes it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceTask {
    /// The name under which it mounts the volume.
    pub volume: String,
    /// One task, with its secrets and configs.
    pub objects: Protobuf<StoreSnapshot>,
}

/// It has secrets.
impl std::fmt::Debug for ServiceTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ServiceTask(..)")
    }
}

/// The writer's container, and the name of the volume that is to be replaced in it.
pub(super) struct Template {
    original: CreateContainer,
    volume: String,
}

impl Backups {
    /// That of the service if a manager has sent it, and otherwise that of a container with one of the `volumes`.
    pub(super) async fn template(
        &self,
        service: Option<&ServiceTask>,
        volumes: [&str; 2],
    ) -> Result<Template> {
        if let Some(ServiceTask { volume, objects }) = service {
            let Protobuf(objects) = objects.clone();
            let task = objects.tasks.first().ok_or(BackupFailure::Broken)?;
            let dependencies = Dependencies::of(objects.secrets, objects.configs);
            let executor = self.0.host.executor();
            let original = executor.container_for(task, &dependencies).await;
            return Ok(Template {
                original: original.map_err(|error| BackupFailure::Setup(error.to_string()))?,
                volume: volume.clone(),
            });
        }
        for volume in volumes {
            if let Some(writer) = self.writer_of(volume, true).await? {
                return Ok(Template {
                    original: request_of(&self.0.engine, &writer.id).await?,
                    volume: volume.to_owned(),
                });
            }
        }
        Err(BackupFailure::Setup(format!(
            "the database has to be started for this, but nothing says how: no container here writes to {}. Create one, \
             or run this on a manager of the swarm with its service",
            volumes[0]
        )))
    }

    /// Removes the project files that were copied for [`Self::template`].
    pub(super) fn release_template(&self, service: Option<&ServiceTask>) {
        for task in service.iter().flat_map(|service| &service.objects.0.tasks) {
            self.0.host.executor().release_files(&task.id);
        }
    }
}

/// What would create the container again.
async fn request_of(engine: &Engine, id: &str) -> Result<CreateContainer> {
    let container = engine.inspect(id, false).await?;
    let mut host_config = container.host_config;
    // `-v` is not among the mounts of the configuration.
    let mounts = host_config.mounts.get_or_insert_default();
    for point in container.mounts {
        if mounts.iter().all(|mount| mount.target != point.destination) {
            mounts.push(mount_of(point));
        }
    }
    Ok(CreateContainer {
        config: Config {
            // Its tag may name another image by now.
            image: container.image,
            ..container.config
        },
        host_config,
        managed: Some(ManagedContainer {
            files: engine.files_of(id)?,
            ..ManagedContainer::default()
        }),
        ..CreateContainer::default()
    })
}

fn mount_of(point: MountPoint) -> Mount {
    let is_volume = point.kind == "volume";
    Mount {
        source: if is_volume { point.name } else { point.source },
        kind: point.kind,
        target: point.destination,
        read_only: !point.rw,
        ..Mount::default()
    }
}

impl Template {
    fn mounts(&self) -> impl Iterator<Item = &Mount> {
        self.original.host_config.mounts.iter().flatten()
    }

    fn is_own(&self, mount: &Mount) -> bool {
        mount.kind == "volume" && mount.source == self.volume
    }

    /// Where the container has the volume.
    pub fn mount_path(&self) -> Option<&str> {
        let own = self.mounts().filter(|mount| self.is_own(mount));
        Some(&own.min_by_key(|mount| mount.read_only)?.target)
    }

    /// The directories of the volume that are mounted by themselves, and so have to exist.
    pub fn subpaths(&self) -> Vec<String> {
        let own = self.mounts().filter(|mount| self.is_own(mount));
        let options = own.filter_map(|mount| mount.volume_options.as_ref());
        options.map(|options| options.subpath.clone()).collect()
    }

    /// A container with the name of the volume `scratch`, which takes the place of the real one. It has no network, labels,
    /// ports, devices or added privileges.
    pub fn request(
        &self,
        engine: &Engine,
        scratch: &str,
        has_health_check: bool,
    ) -> CreateContainer {
        let (config, host) = (
            self.original.config.clone(),
            self.original.host_config.clone(),
        );
        let no_check = HealthConfig {
            test: Some(vec!["NONE".to_owned()]),
            ..HealthConfig::default()
        };
        let is_here = |volume: &str| {
            engine
                .volumes()
                .stored(volume)
                .is_some_and(|it| it.scope == "local")
        };
        let mounts = self.mounts().filter_map(|mount| {
            if self.is_own(mount) {
                return Some(on_scratch(mount, scratch));
            }
            isolated(mount, &is_here)
        });
        let files = self.original.managed.as_ref().map(|it| it.files.clone());
        CreateContainer {
            name: scratch.to_owned(),
            config: Config {
                image: config.image,
                entrypoint: config.entrypoint,
                cmd: config.cmd,
                env: config.env,
                user: config.user,
                working_dir: config.working_dir,
                stop_signal: config.stop_signal,
                stop_timeout: config.stop_timeout,
                healthcheck: if has_health_check {
                    config.healthcheck
                } else {
                    Some(no_check)
                },
                ..Config::default()
            },
            host_config: HostConfig {
                network_mode: "none".to_owned(),
                mounts: Some(mounts.collect()),
                log_config: LogConfig {
                    driver: "local".to_owned(),
                    config: None,
                },
                cap_drop: host.cap_drop,
                group_add: host.group_add,
                init: host.init,
                memory: host.memory,
                nano_cpus: host.nano_cpus,
                shm_size: host.shm_size,
                tmpfs: host.tmpfs,
                ulimits: host.ulimits,
                userns_mode: host.userns_mode,
                ..HostConfig::default()
            },
            // Only such a container can have secrets.
            managed: files
                .filter(|it| !it.is_empty())
                .map(|files| ManagedContainer {
                    files,
                    ..ManagedContainer::default()
                }),
            ..CreateContainer::default()
        }
    }
}

fn on_scratch(mount: &Mount, scratch: &str) -> Mount {
    let options = mount.volume_options.clone().unwrap_or_default();
    Mount {
        source: scratch.to_owned(),
        volume_options: Some(VolumeOptions {
            no_copy: options.no_copy,
            subpath: options.subpath,
            ..VolumeOptions::default()
        }),
        ..mount.clone()
    }
}

/// What is read-only stays, and so does a single file, which is configuration. Any other mount starts empty.
fn isolated(mount: &Mount, has_volume: &dyn Fn(&str) -> bool) -> Option<Mount> {
    let source = Path::new(&mount.source);
    let is_kept = match mount.kind.as_str() {
        "tmpfs" => return Some(mount.clone()),
        "bind" if source.is_file() => true,
        // A socket leads to a live program, also if it is mounted read-only.
        "bind" if !source.is_dir() => return None,
        "bind" => mount.read_only,
        "volume" => mount.read_only && has_volume(&mount.source),
        _ => return None,
    };
    if is_kept {
        return Some(Mount {
            read_only: true,
            ..mount.clone()
        });
    }
    Some(Mount {
        kind: "volume".to_owned(),
        target: mount.target.clone(),
        ..Mount::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_is_live_stays_writable() {
        let check = |kind: &str, source: &str, read_only, expected: Option<(&str, bool)>| {
            let mount = Mount {
                kind: kind.to_owned(),
                source: source.to_owned(),
                read_only,
                ..Mount::default()
            };
            let found = isolated(&mount, &|name| name == "here");
            let found = found.as_ref().map(|it| (it.source.as_str(), it.read_only));
            assert_eq!(found, expected, "{mount:?}");
        };
        let empty = Some(("", false));
        check("volume", "here", false, empty);
        check("volume", "here", true, Some(("here", true)));
        check("volume", "elsewhere", true, empty);
        check("bind", "/etc", false, empty);
        check("bind", "/etc", true, Some(("/etc", true)));
        check("bind", "/etc/passwd", false, Some(("/etc/passwd", true)));
        check("bind", "/dev/null", true, None);
    }
}
