//! Local volumes and directories on each node.
//!
//! - `session`: receives the managers' assignments, and reports to them.
//! - `content`: describes a volume or a directory.
//! - `source`, `target`: the two ends of a move, which speak `protocol`.
//!
//! **Invariant.** A move deletes only its own incomplete copy. Any other volume in its way is renamed.

mod content;
mod context;
mod protocol;
mod service;
mod session;
mod source;
mod target;

pub use service::start;
