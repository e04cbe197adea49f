//! Input and output of a container, and further processes in it.

mod attach;
mod detach_keys;
pub(super) mod exec;
mod exec_message;
pub(super) mod exec_records;
mod input;
mod logs;
mod output;

use std::sync::Arc;

use skep_plugin::Plugins;

use self::exec_records::Execs;
use super::Containers;
use super::files::images::ContainerImages;
use super::networking::Networking;
use crate::background::Background;
use crate::config::EngineConfig;
use crate::settings::Settings;

/// Connects clients to the streams of containers, and runs further processes in them.
#[derive(Debug)]
pub(crate) struct Streams {
    pub config: Arc<EngineConfig>,
    pub settings: Arc<Settings>,
    pub containers: Arc<Containers>,
    pub execs: Arc<Execs>,
    pub images: Arc<ContainerImages>,
    pub networking: Arc<Networking>,
    pub plugins: Plugins,
    pub background: Arc<Background>,
}
