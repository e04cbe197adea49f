//! Logs of containers: their options, and how they are read.
//!
//! The shim writes the log, whether or not a daemon runs. The engine only reads the files, so a slow
//! reader delays nothing.

mod follow;
mod gelf;
pub mod handover;
mod options;
pub(crate) mod plugin;
mod read;
mod remote;
mod rotated_files;
mod size;
mod tag;

pub(crate) use follow::open;
pub(crate) use options::{DRIVERS, log_path, spec, validate};
pub use read::parse;
pub(crate) use size::total_bytes;
