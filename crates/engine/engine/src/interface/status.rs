//! Status types that the agent and the API exchange with the engine.

/// Where a container is in its life; see [`crate::Engine::watch_container`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    /// Never started.
    #[default]
    Created,
    Running,
    Paused,
    /// Its process ended and the restart policy will start it again.
    Restarting,
    Exited,
    /// Being removed.
    Removing,
    /// Could not be removed whole.
    Dead,
    /// Gone.
    Removed,
}

/// Health as the health check sees it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum HealthState {
    /// No health check.
    #[default]
    None,
    /// No verdict yet.
    Starting,
    /// The last probe succeeded.
    Healthy,
    /// As many probes in a row failed as `Retries` says.
    Unhealthy,
}

impl HealthState {
    /// Docker's word for it.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Starting => "starting",
            Self::Healthy => "healthy",
            Self::Unhealthy => "unhealthy",
        }
    }
}

/// What the agent follows of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerStatus {
    /// Where it is in its life.
    pub phase: Phase,
    /// In the host's pid namespace; 0 when not running.
    pub pid: i32,
    /// Of the last run; 0 while it runs.
    pub exit_code: i64,
    /// Of the last end, also when it runs again.
    pub last_exit_code: i64,
    /// Whether the last run ended for want of memory.
    pub oom_killed: bool,
    pub error: String,
    /// Health check's verdict.
    pub health: HealthState,
    pub starts: u64,
    pub exits: u64,
    /// A requested restart is under way. The container will run again after its end.
    pub comes_back: bool,
    /// The last run was told to stop.
    pub was_stopped: bool,
}

/// What the engine needs to know about the swarm that its host is a member of.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SwarmInfo {
    pub node_id: String,
    /// Address that the other nodes send overlay traffic to.
    pub data_path_addr: String,
    /// VXLAN port; 0 is 4789.
    pub data_path_port: u16,
}
