//! What the API reports about containers.

mod filters;
mod inspect;
mod list;
pub(super) mod run;
mod stats;
mod status_text;
mod top;

use std::sync::Arc;

use super::Containers;
use super::files::images::ContainerImages;
use super::networking::Networking;
use super::streams::exec_records::Execs;
use crate::config::EngineConfig;

/// Describes containers.
#[derive(Debug)]
pub(crate) struct Views {
    pub config: Arc<EngineConfig>,
    pub containers: Arc<Containers>,
    pub execs: Arc<Execs>,
    pub images: Arc<ContainerImages>,
    pub networking: Arc<Networking>,
}
