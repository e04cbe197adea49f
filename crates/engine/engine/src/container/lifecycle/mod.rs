//! What happens to a container from its first start to its removal.

mod exit;
mod health_check;
mod kill;
mod launch;
mod log_plugin;
mod monitor;
mod pause;
mod prune;
mod remove;
mod rename;
mod restore;
mod shutdown;
mod start;
mod update;
mod wait;

use std::sync::Arc;

use super::Containers;
use super::bundle::Bundles;
use super::files::images::ContainerImages;
use super::files::mounts::Mounts;
use super::networking::Networking;
use super::streams::Streams;
use crate::background::Background;
use crate::config::EngineConfig;
use crate::metrics::Metrics;
use crate::settings::Settings;

/// Starts, stops, watches and removes containers.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    pub config: Arc<EngineConfig>,
    pub settings: Arc<Settings>,
    pub containers: Arc<Containers>,
    pub bundles: Arc<Bundles>,
    pub images: Arc<ContainerImages>,
    pub mounts: Arc<Mounts>,
    pub networking: Arc<Networking>,
    pub streams: Arc<Streams>,
    pub metrics: Arc<Metrics>,
    pub background: Arc<Background>,
}
