//! The actor that mounts one volume on this node and releases it, as [`step::next`] says.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use skep_async::Backoff;
use skep_csi::messages::{
    CapacityRange, NodeExpandVolumeRequest, NodePublishVolumeRequest, NodeRpc,
    NodeStageVolumeRequest, NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest,
};
use skep_csi::{CsiError, capability};
use skep_files::ignore_not_found;
use skep_objects::swarmkit::VolumeAssignment;
use skep_objects::swarmkit::update_volume_status_request::VolumeStatusUpdate;
use skep_plugin::PluginUse;
use tokio::sync::watch;
use tracing::{debug, warn};

use super::NodeVolumes;
use super::drivers::NodeDriver;
use super::step::{self, Action, Desired, DesiredVolume, Have, Stage};

const FIRST_RETRY_DELAY: Duration = Duration::from_millis(300);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);
/// A driver that restarts is not reported to the doctor.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// A volume's state as tasks see it.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Where it is mounted on this host.
    pub(super) path: Option<PathBuf>,
    /// Empty while nothing has failed.
    pub(super) problem: String,
}

pub(super) struct Mounting {
    id: String,
    volumes: NodeVolumes,
    orders: watch::Receiver<Desired>,
    progress: watch::Sender<Progress>,
    have: Have,
    /// The driver that had the last call.
    driver: Option<Arc<NodeDriver>>,
    /// Keeps the plugin that is its driver from being disabled while the volume is mounted.
    plugin: Option<PluginUse>,
}

impl Mounting {
    /// `record` is what an earlier daemon left.
    pub(super) fn new(
        id: String,
        volumes: NodeVolumes,
        orders: watch::Receiver<Desired>,
        progress: watch::Sender<Progress>,
        record: Option<VolumeAssignment>,
    ) -> Self {
        Self {
            id,
            volumes,
            orders,
            progress,
            have: Have {
                record,
                stage: Stage::Unsure,
                expanded_for: None,
            },
            driver: None,
            plugin: None,
        }
    }

    /// Runs until the volume is released.
    pub(super) async fn run(mut self) {
        let mut backoff = Backoff::doubling(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
        let mut drivers = self.volumes.drivers().watch();
        let mut reported = None;
        loop {
            drop(drivers.borrow_and_update());
            self.reset_if_driver_ended();
            let wanted = self.orders.borrow_and_update().clone();
            let action = step::next(&wanted, &self.have);
            if action == Action::Idle {
                reported = None;
                let is_over = matches!(wanted, Desired::Nothing) && self.have.record.is_none();
                if is_over && self.volumes.give_back(&self.id) {
                    return;
                }
                tokio::select! {
                    changed = self.orders.changed() => if changed.is_err() { return },
                    Ok(()) = drivers.changed() => {}
                }
                continue;
            }
            match self.perform(action, &wanted).await {
                Ok(()) => {
                    backoff.reset();
                    reported = None;
                }
                Err(problem) => {
                    let delay = backoff.next_delay();
                    warn!(volume.name = %self.id, ?action, error = %problem, ?delay, "cluster volume is not ready on this node");
                    if reported.is_none() {
                        let cause = format!("volume {}: {problem}", self.id);
                        reported = self
                            .volumes
                            .0
                            .status
                            .lock()
                            .as_ref()
                            .map(|it| it.degrade_after(REPORT_DELAY, cause));
                    }
                    self.progress
                        .send_modify(|progress| progress.problem = problem);
                    tokio::select! {
                        () = tokio::time::sleep(delay) => {}
                        changed = self.orders.changed() => if changed.is_err() { return },
                        // Its driver may be there now.
                        Ok(()) = drivers.changed() => {}
                    }
                }
            }
        }
    }

    /// A driver's mounts may disappear when it exits, so all calls are repeated with its replacement. Until then, no
    /// task gets the folder, which may be empty.
    fn reset_if_driver_ended(&mut self) {
        let drivers = self.volumes.drivers();
        if self.driver.take_if(|last| !drivers.has(last)).is_some() {
            self.have.stage = Stage::Unsure;
            self.progress.send_modify(|progress| progress.path = None);
        }
    }

    /// Takes one step. It may be taken again after an error.
    async fn perform(&mut self, action: Action, wanted: &Desired) -> Result<(), String> {
        debug!(volume.name = %self.id, ?action, "running a cluster volume step on this node");
        let volume = match wanted {
            Desired::Volume(volume) => Some(volume),
            Desired::Unknown | Desired::Nothing => None,
        };
        match (action, volume) {
            (Action::Record, Some(volume)) => self.record(&volume.assignment),
            (Action::Stage, Some(volume)) => self.stage(volume).await,
            (Action::Publish, Some(volume)) => self.publish(volume).await,
            (Action::Expand, Some(volume)) => self.expand(volume).await,
            (Action::Unpublish, _) => self.unpublish().await,
            (Action::Unstage, _) => self.unstage().await,
            (
                Action::Idle | Action::Record | Action::Stage | Action::Publish | Action::Expand,
                _,
            ) => Ok(()),
        }
    }

    /// The driver that was called for the volume, and the volume as it knows it.
    fn driver(&mut self) -> Result<(Arc<NodeDriver>, VolumeAssignment), String> {
        let record = self.have.record.clone().unwrap_or_default();
        let name = record.driver.as_ref().map_or("", |driver| &driver.name);
        let driver = self.volumes.drivers().for_node(name);
        let driver = driver.ok_or_else(|| format!("this node does not run the driver {name}"))?;
        if self.plugin.is_none() {
            self.plugin = self.volumes.drivers().hold(&driver);
        }
        self.driver = Some(driver.clone());
        Ok((driver, record))
    }

    fn record(&mut self, assignment: &VolumeAssignment) -> Result<(), String> {
        let written = self.volumes.0.records.write(assignment);
        written.map_err(|error| format!("cannot write the volume's state file: {error}"))?;
        self.have.record = Some(assignment.clone());
        self.have.stage = Stage::Unsure;
        Ok(())
    }

    async fn stage(&mut self, volume: &DesiredVolume) -> Result<(), String> {
        let (driver, record) = self.driver()?;
        if driver.can.has(NodeRpc::StageUnstageVolume) {
            let path = driver.places.staged.join(&self.id);
            make_folder(&driver.places.staged_on_host.join(&self.id)).await?;
            let request = NodeStageVolumeRequest {
                volume_id: record.volume_id,
                publish_context: record.publish_context,
                staging_target_path: text(&path),
                volume_capability: Some(capability::of(&record.access_mode.unwrap_or_default())),
                secrets: volume.secrets.clone(),
                volume_context: record.volume_context,
            };
            driver.driver.call(request).await.map_err(said)?;
        }
        self.have.stage = Stage::Staged;
        Ok(())
    }

    async fn publish(&mut self, volume: &DesiredVolume) -> Result<(), String> {
        let (driver, record) = self.driver()?;
        // The driver creates the last path component itself.
        make_folder(&driver.places.published_on_host).await?;
        let access = record.access_mode.unwrap_or_default();
        let request = NodePublishVolumeRequest {
            volume_id: record.volume_id,
            publish_context: record.publish_context,
            staging_target_path: self.staging_path(&driver),
            target_path: text(&driver.places.published.join(&self.id)),
            volume_capability: Some(capability::of(&access)),
            readonly: capability::is_read_only(&access),
            secrets: volume.secrets.clone(),
            volume_context: record.volume_context,
        };
        driver.driver.call(request).await.map_err(said)?;
        self.have.stage = Stage::Published;
        let path = driver.places.published_on_host.join(&self.id);
        self.progress.send_replace(Progress {
            path: Some(path),
            problem: String::new(),
        });
        Ok(())
    }

    async fn expand(&mut self, volume: &Arc<DesiredVolume>) -> Result<(), String> {
        let (driver, record) = self.driver()?;
        if volume.expand_to_bytes > 0 && driver.can.has(NodeRpc::ExpandVolume) {
            let request = NodeExpandVolumeRequest {
                capacity_range: Some(CapacityRange {
                    required_bytes: volume.expand_to_bytes,
                    limit_bytes: 0,
                }),
                volume_id: record.volume_id,
                volume_path: text(&driver.places.published.join(&self.id)),
                staging_target_path: self.staging_path(&driver),
                volume_capability: Some(capability::of(&record.access_mode.unwrap_or_default())),
                secrets: volume.secrets.clone(),
            };
            let answer = driver.driver.call(request).await.map_err(said);
            self.volumes.report(VolumeStatusUpdate {
                id: self.id.clone(),
                unpublished: false,
                // The size in the answer is optional.
                expanded_to_bytes: answer
                    .as_ref()
                    .map_or(0, |it| it.capacity_bytes.max(volume.expand_to_bytes)),
                expansion_error: answer.as_ref().err().cloned().unwrap_or_default(),
            });
            answer?;
        }
        self.have.expanded_for = Some(volume.clone());
        Ok(())
    }

    async fn unpublish(&mut self) -> Result<(), String> {
        self.progress.send_replace(Progress::default());
        self.volumes.0.users.have_ended(&self.id).await;
        let (driver, record) = self.driver()?;
        let request = NodeUnpublishVolumeRequest {
            volume_id: record.volume_id,
            target_path: text(&driver.places.published.join(&self.id)),
        };
        driver.driver.call(request).await.map_err(said)?;
        remove_empty(&driver.places.published_on_host.join(&self.id)).await?;
        self.have.stage = Stage::Staged;
        Ok(())
    }

    async fn unstage(&mut self) -> Result<(), String> {
        let (driver, record) = self.driver()?;
        if driver.can.has(NodeRpc::StageUnstageVolume) {
            let path = driver.places.staged.join(&self.id);
            let request = NodeUnstageVolumeRequest {
                volume_id: record.volume_id,
                staging_target_path: text(&path),
            };
            driver.driver.call(request).await.map_err(said)?;
            remove_empty(&driver.places.staged_on_host.join(&self.id)).await?;
        }
        let removed = self.volumes.0.records.remove(&self.id);
        removed.map_err(|error| format!("cannot delete the volume's state file: {error}"))?;
        self.have.record = None;
        self.have.stage = Stage::Unsure;
        self.plugin = None;
        Ok(())
    }

    /// Empty for drivers that do not stage.
    fn staging_path(&self, driver: &NodeDriver) -> String {
        match driver.can.has(NodeRpc::StageUnstageVolume) {
            true => text(&driver.places.staged.join(&self.id)),
            false => String::new(),
        }
    }
}

fn said(error: CsiError) -> String {
    error.to_string()
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

async fn make_folder(path: &Path) -> Result<(), String> {
    let made = tokio::fs::create_dir_all(path).await;
    made.map_err(|error| format!("create {}: {error}", path.display()))
}

/// Removes what a driver should have removed: an empty folder, or the empty file of a device. Whatever has content stays,
/// and so does what is still mounted.
async fn remove_empty(path: &Path) -> Result<(), String> {
    let Ok(found) = tokio::fs::symlink_metadata(path).await else {
        return Ok(());
    };
    let removed = match found.is_dir() {
        true => tokio::fs::remove_dir(path).await,
        false => tokio::fs::remove_file(path).await,
    };
    ignore_not_found(removed).map_err(|error| format!("remove {}: {error}", path.display()))
}
