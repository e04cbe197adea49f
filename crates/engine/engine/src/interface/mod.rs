//! What callers give to the engine, and what they get from it.

mod requests;
mod status;
mod streams;

pub use requests::{
    ArchivePutOptions, AttachOptions, CommitOptions, CreateContainer, CreatedContainer,
    InMemoryFile, ListOptions, LogOptions, ManagedContainer, OverlayAttachment, RemoveOptions,
    WaitCondition,
};
pub use status::{ContainerStatus, HealthState, Phase, SwarmInfo};
pub use streams::{AttachedStreams, BoxStream, LogRecord, Logs, Reader, StreamKind, Writer};
