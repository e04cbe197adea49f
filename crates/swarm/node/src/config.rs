//! The configuration that a daemon passes to its swarm node.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use skep_agent::Executor;
use skep_engine::Attachments;

use crate::features::Features;
use crate::manager::Managers;
use crate::{LocalEngine, SwarmHost};

/// How long init and join wait for the node to be active.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// How often a node whose certificate has expired by its own clock checks whether the clock was corrected.
pub(crate) const CLOCK_CHECK: Duration = Duration::from_secs(30);

/// The configuration of a node.
pub struct SwarmConfig {
    /// `<data root>/swarm`.
    pub state_dir: PathBuf,
    /// The address or interface to advertise if none is given (`--swarm-default-advertise-addr`).
    pub default_advertise_addr: Option<String>,
    /// The host's networks.
    pub host: Arc<dyn SwarmHost>,
    pub executor: Arc<dyn Executor>,
    /// Containers outside services on attachable networks.
    pub attachments: Attachments,
    pub managers: Arc<dyn Managers>,
    /// The longest delay of a task's stop signal, while other nodes drain its connections.
    pub drain_deadline: Duration,
    /// How long init and join wait for the node to be active.
    pub connect_timeout: Duration,
    /// How often a node whose certificate has expired checks whether its clock was corrected.
    pub clock_check: Duration,
    /// The connection to this daemon's own API, for managers.
    pub engine: LocalEngine,
    pub features: Features,
}

impl std::fmt::Debug for SwarmConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SwarmConfig")
            .field("state_dir", &self.state_dir)
            .finish_non_exhaustive()
    }
}
