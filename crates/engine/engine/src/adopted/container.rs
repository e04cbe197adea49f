//! A migrated container: its record and its state. Its writable layer goes into the directory `upper` next to them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use skep_objects::api::container::{Config, HostConfig, MountPoint};
use skep_objects::api::network::EndpointSettings;

use super::{AdoptedVolume, RecordFile};
use crate::container::adopted_mounts;
use crate::error::Result;
use crate::record::{MountRecord, Record, RunState};
use crate::timestamp;

/// A container that does not run.
#[derive(Debug, Clone, Default)]
pub struct AdoptedContainer {
    pub id: String,
    /// Without the slash.
    pub name: String,
    /// As the API tells it.
    pub created: String,
    /// The name by which its image was asked for.
    pub image: String,
    /// The id of that image here.
    pub image_id: String,
    /// With the image's settings.
    pub config: Config,
    pub host_config: HostConfig,
    /// What was asked for at each network, by the networks' names.
    pub endpoints: BTreeMap<String, EndpointSettings>,
    pub path: String,
    pub args: Vec<String>,
    /// All but those in memory, which are in the configuration.
    pub mounts: Vec<AdoptedMount>,
    pub state: AdoptedState,
}

/// A mount of a container.
#[derive(Debug, Clone, Default)]
pub struct AdoptedMount {
    pub point: MountPoint,
    /// Whether it is an anonymous volume, which is removed with the container.
    pub anonymous: bool,
}

/// The container's state in the other engine.
#[derive(Debug, Clone, Default)]
pub struct AdoptedState {
    pub exit_code: i64,
    pub error: String,
    /// In the API's format; Go's zero time if it never started.
    pub started_at: String,
    pub finished_at: String,
    pub oom_killed: bool,
    pub restart_count: i64,
    /// A user stopped it: the restart policy does not start it again.
    pub manually_stopped: bool,
    pub was_started: bool,
}

impl AdoptedContainer {
    /// Where the container is, below the data root.
    #[must_use]
    pub fn folder(id: &str) -> PathBuf {
        Path::new("containers").join(id)
    }

    /// Names of the folders that a container has: what it wrote, overlayfs's own, and where both are mounted.
    pub const FOLDERS: [&str; 3] = ["upper", "work", "rootfs"];

    /// Its record and its state.
    ///
    /// # Errors
    /// They cannot be written as JSON, or a mount contradicts itself.
    pub fn records(&self, data_root: &Path) -> Result<[RecordFile; 2]> {
        let record = Record {
            version: 1,
            id: self.id.clone(),
            name: self.name.clone(),
            created: self.created.clone(),
            image: self.image.clone(),
            image_id: self.image_id.clone(),
            config: self.config.clone(),
            host_config: self.host_config.clone(),
            endpoints: self.endpoints.clone(),
            path: self.path.clone(),
            args: self.args.clone(),
            mounts: self.mounts(data_root)?,
            ..Record::default()
        };
        let state = &self.state;
        let runs = u64::from(state.was_started);
        let state = RunState {
            exit_code: state.exit_code,
            error: state.error.clone(),
            started_at: timestamp::parse(&state.started_at),
            finished_at: timestamp::parse(&state.finished_at),
            oom_killed: state.oom_killed,
            restart_count: state.restart_count,
            manually_stopped: state.manually_stopped,
            starts: runs,
            exits: runs,
            ..RunState::default()
        };
        let folder = Self::folder(&self.id);
        Ok([
            RecordFile::of(folder.join("container.json"), &record)?,
            RecordFile::of(folder.join("state.json"), &state)?,
        ])
    }

    /// What the configuration says of each mount, at the places that the other engine gave them.
    fn mounts(&self, data_root: &Path) -> Result<Vec<MountRecord>> {
        let mut asked = adopted_mounts(&self.host_config)?;
        let mut mounts = Vec::new();
        for mount in &self.mounts {
            let point = &mount.point;
            let mut record = asked.remove(&point.destination).unwrap_or_default();
            let mode = match record.point.mode.as_str() {
                "" => point.mode.clone(),
                asked => asked.to_owned(),
            };
            record.point = MountPoint {
                mode,
                ..point.clone()
            };
            if point.kind == "volume" {
                let data = data_root.join(AdoptedVolume::data(&point.name));
                record.point.source = data.display().to_string();
            }
            record.source = PathBuf::from(&record.point.source);
            record.anonymous = mount.anonymous;
            // That was done when it was made.
            record.copy_up = false;
            mounts.push(record);
        }
        mounts.extend(asked.into_values().filter(|it| it.point.kind == "tmpfs"));
        mounts.sort_by(|one, other| one.point.destination.cmp(&other.point.destination));
        Ok(mounts)
    }
}
