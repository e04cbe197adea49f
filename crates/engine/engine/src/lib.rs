//! One host's objects: containers, images, volumes, local networks, logs, events.
//!
//! [`Engine`] has a method for each request; the API server and the agent use nothing else.

pub mod adopted;
mod background;
pub mod config;
mod container;
mod disk;
mod engine;
mod error;
pub mod events;
mod filters;
pub mod fuzz;
mod image_changes;
mod instance;
mod interface;
mod logs;
pub mod metrics;
pub mod network;
mod node;
mod paths;
mod plugin;
mod record;
mod settings;
mod signal;
mod timestamp;
pub mod volume;
mod volume_content;

pub use config::{AddressPool, DefaultBridge, EngineConfig, OWN_RUNTIME, Runtime};
pub use container::confinement::apparmor::is_enabled as has_apparmor;
pub use container::confinement::selinux::labels_containers;
pub use container::{ContainerRun, Step, StepEnd, StepMount, StepOutput, StepSource};
pub use engine::Engine;
pub use error::{EngineError, Result};
pub use filters::Filters;
pub use image_changes::apply_changes;
pub use interface::{
    ArchivePutOptions, AttachOptions, AttachedStreams, BoxStream, CommitOptions, ContainerStatus,
    CreateContainer, CreatedContainer, HealthState, InMemoryFile, ListOptions, LogOptions,
    LogRecord, Logs, ManagedContainer, OverlayAttachment, Phase, Reader, RemoveOptions, StreamKind,
    SwarmInfo, WaitCondition, Writer,
};
pub use logs::{handover as log_handover, parse as parse_log_line};
pub use network::{AttachRequest, Attacher, Attachment, Attachments, PendingRequest, host_subnets};
pub use node::processors;
pub use plugin::{ManagedPlugins, PluginRequest};
pub use signal::parse as signal_number;
pub use skep_net::TcpSockets;
pub use volume_content::VolumeContent;

/// Names of the log drivers, as `info` lists them.
#[must_use]
pub fn log_drivers() -> Vec<&'static str> {
    logs::DRIVERS
        .into_iter()
        .filter(|name| *name != "none")
        .collect()
}

/// Whether this kernel can limit the memory of containers.
#[must_use]
pub fn limits_memory() -> bool {
    skep_runtime::cgroup::Controllers::of_host().memory
}

/// Whether the host's cgroups are of version 2 only.
#[must_use]
pub fn cgroup_v2() -> bool {
    container::cgroup_v2()
}

/// Qualified names of the devices that specifications in these directories describe.
#[must_use]
pub fn cdi_devices(dirs: &[std::path::PathBuf]) -> Vec<String> {
    container::CdiRegistry::load(dirs).all()
}
