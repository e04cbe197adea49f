//! What a container sees as files: its root, its mounts, what the engine writes into it, and archives of it.

mod archive;
mod changes;
mod commit;
pub(super) mod etc_files;
pub(super) mod images;
mod link_target;
mod listing;
mod marks;
pub(super) mod memory_files;
pub(super) mod mount_id;
pub(super) mod mounts;
pub(super) mod rootfs;
pub(super) mod shared_memory;
mod stopped_root;
mod unpack;
pub(super) mod working_dir;

use std::sync::Arc;

use self::images::ContainerImages;
use super::Containers;
use crate::config::EngineConfig;
use crate::metrics::Metrics;
use crate::volume::Volumes;

/// Reads and writes the files of containers, and makes images of them.
#[derive(Debug)]
pub(crate) struct Files {
    pub config: Arc<EngineConfig>,
    pub containers: Arc<Containers>,
    pub images: Arc<ContainerImages>,
    pub volumes: Volumes,
    pub metrics: Arc<Metrics>,
}
