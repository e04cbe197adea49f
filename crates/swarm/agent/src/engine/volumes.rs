//! Cluster volumes of tasks, and what tasks of storage drivers need of the host.

use std::collections::BTreeMap;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use skep_async_trait::async_trait;
use skep_csi_node::VolumeUsers;
use skep_engine::{CreateContainer, Engine, Phase};
use skep_objects::CSI_SOCKET_LABEL as SOCKET_LABEL;
use skep_objects::api::container as api;
use skep_objects::swarmkit::mount::Type;
use skep_objects::swarmkit::{ContainerSpec, Task};

use super::Host;
use super::replicated::is_replicated;
use crate::executor::TaskError;

/// The containers of tasks with cluster volumes.
#[derive(Debug)]
pub(super) struct VolumeTasks {
    engine: Engine,
    /// By task: the container's name, and its volumes.
    tasks: Mutex<BTreeMap<String, (String, Vec<String>)>>,
}

impl VolumeTasks {
    pub(super) fn new(engine: Engine) -> Self {
        Self {
            engine,
            tasks: Mutex::default(),
        }
    }

    pub(super) fn note(&self, task: &Task, container: &str) {
        if !task.volumes.is_empty() {
            let volumes = task.volumes.iter().map(|volume| volume.id.clone());
            let known = (container.to_owned(), volumes.collect());
            self.tasks.lock().insert(task.id.clone(), known);
        }
    }

    fn containers_with(&self, volume_id: &str) -> Vec<String> {
        let tasks = self.tasks.lock();
        let with = tasks
            .values()
            .filter(|(_, volumes)| volumes.iter().any(|id| id == volume_id));
        with.map(|(container, _)| container.clone()).collect()
    }
}

#[async_trait]
impl VolumeUsers for VolumeTasks {
    async fn have_ended(&self, volume_id: &str) {
        for name in self.containers_with(volume_id) {
            let Ok(mut status) = self.engine.watch_container(&name) else {
                continue;
            };
            let runs =
                |phase: Phase| matches!(phase, Phase::Running | Phase::Paused | Phase::Restarting);
            // An error means that the container was removed.
            let _ = status.wait_for(|status| !runs(status.phase)).await;
        }
    }
}

impl Host {
    /// Waits until all volumes of a task are mounted. Returns where, by their targets.
    pub(super) async fn mounted_volumes(
        &self,
        task: &Task,
    ) -> Result<BTreeMap<String, PathBuf>, TaskError> {
        let mut paths = BTreeMap::new();
        for attachment in task.volumes.iter().filter(|it| !is_replicated(task, it)) {
            let path = self.volumes.mounted(&attachment.id).await;
            let path = path.map_err(|why| {
                TaskError::Waiting(format!("waiting for volume {}: {why}", attachment.source))
            })?;
            paths.insert(attachment.target.clone(), path);
        }
        Ok(paths)
    }

    /// The spec with the task's volumes as binds, and those volumes that are devices.
    pub(super) async fn with_volumes(
        &self,
        task: &Task,
        spec: &ContainerSpec,
    ) -> Result<(ContainerSpec, Vec<api::DeviceMapping>), TaskError> {
        let paths = self.mounted_volumes(task).await?;
        let mut spec = spec.clone();
        let mut devices = Vec::new();
        for mount in &mut spec.mounts {
            let Some(path) = paths
                .get(&mount.target)
                .filter(|_| mount.r#type() == Type::Cluster)
            else {
                continue;
            };
            let found = tokio::fs::metadata(path).await;
            if found.is_ok_and(|found| found.file_type().is_block_device()) {
                devices.push(api::DeviceMapping {
                    path_on_host: text(path),
                    path_in_container: mount.target.clone(),
                    cgroup_permissions: if mount.readonly { "r" } else { "rwm" }.to_owned(),
                });
                mount.target.clear();
                continue;
            }
            mount.set_type(Type::Bind);
            mount.source = text(path);
        }
        spec.mounts.retain(|mount| !mount.target.is_empty());
        Ok((spec, devices))
    }

    /// Gives the task of a storage driver the folder for its socket, and the one where it mounts volumes.
    pub(super) fn provide_driver_folders(
        &self,
        task: &Task,
        spec: &ContainerSpec,
        request: &mut CreateContainer,
    ) -> Result<(), TaskError> {
        let service = task.service_annotations.as_ref();
        let of_service = service.and_then(|annotations| annotations.labels.get(SOCKET_LABEL));
        let Some(socket) = spec.labels.get(SOCKET_LABEL).or(of_service) else {
            return Ok(());
        };
        let folder = Path::new(socket)
            .parent()
            .filter(|folder| folder.is_absolute());
        let folder = folder.filter(|folder| *folder != Path::new("/"));
        let folder = folder.ok_or_else(|| {
            TaskError::Fatal(format!(
                "label {SOCKET_LABEL}: {socket:?} is not the absolute path of a socket in a dedicated directory"
            ))
        })?;
        let failed = |error: std::io::Error| {
            TaskError::Fatal(format!("folders for a storage driver: {error}"))
        };
        let sockets = self.driver_folder(&task.id);
        std::fs::create_dir_all(&sockets).map_err(failed)?;
        let root = self.volumes.share_root().map_err(failed)?;
        let bind = |source: &Path, target: &Path, propagation: &str| api::Mount {
            kind: "bind".to_owned(),
            source: text(source),
            target: text(target),
            bind_options: Some(api::BindOptions {
                propagation: propagation.to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let mounts = request.host_config.mounts.get_or_insert_default();
        mounts.push(bind(&sockets, folder, ""));
        mounts.push(bind(root, root, "rshared"));
        Ok(())
    }

    /// Keeps the task of a storage driver for as long as this node's volumes need it.
    pub(super) async fn outlive_volumes(&self, task_id: &str) {
        let folder = self.driver_folder(task_id);
        if folder.exists() {
            self.volumes.outlive_volumes(&folder).await;
        }
    }

    /// A storage driver is left out: it runs until its volumes are unmounted, which may need its successor.
    pub(super) fn note_removal(&self, task: &Task, container: &str) {
        if !self.driver_folder(&task.id).exists() {
            self.removed_writers.add(task, container);
        }
    }

    fn driver_folder(&self, task_id: &str) -> PathBuf {
        // A socket path is limited to about a hundred bytes.
        let short = task_id.get(..12).unwrap_or(task_id);
        self.engine.config().exec_root.join("csi").join(short)
    }

    /// Removes the sockets of a driver whose container has exited: nothing listens on them.
    pub(super) fn forget_sockets(&self, task_id: &str) {
        let entries = std::fs::read_dir(self.driver_folder(task_id));
        for entry in entries.into_iter().flatten().flatten() {
            // The container may restart, and re-creates it.
            let _ = std::fs::remove_file(entry.path());
        }
    }

    /// Removes what a task has beside its container.
    pub(super) fn forget_volumes(&self, task_id: &str) {
        self.volume_tasks.tasks.lock().remove(task_id);
        super::project_files::remove_private_copies(self, task_id);
        // Only its socket is in it, and most tasks have none.
        let _ = skep_image::tree::remove_all(self.driver_folder(task_id));
    }
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
