//! From a Dockerfile to a graph of steps and the configuration of the image. Pure: what it must know of base
//! images it asks for ([`Missing`]), and is called again.
//!
//! Only stages that the target needs are looked at.

mod address;
mod arguments;
mod checks;
mod commands;
mod compile;
mod copies;
mod graph;
mod metadata;
mod names;
mod options;
mod outline;
mod references;
mod repository;
mod runs;
mod scans;
mod sources;
mod stage;

pub(crate) use arguments::is_proxy;
pub(crate) use checks::enabled_warnings;
pub use compile::classic::{ClassicBase, ClassicStage, ClassicStep, classic_stage};
pub use compile::{BaseImage, ImageRequest, KnownImages, Plan, PlanError, PlannedImage, compile};
pub use graph::{
    CopyStep, CopyText, Graph, MountStep, Node, NodeId, Operation, RunStep, SourceFiles,
};
pub use options::{BuildOptions, NetworkChoice};
pub use outline::{Outline, Parameter};
pub(crate) use repository::KEEP_GIT_DIR;
pub use repository::Repository;
pub(crate) use sources::INPUT;
pub use stage::HistoryStep;
pub(crate) use stage::clean;
