//! Local volumes and directories on each node.
//!
//! - `session`: receives the managers' assignments, and reports to them.
//! - `content`: describes a volume or a directory.
//! - `watches`: finds out whether tasks write to their host paths, by the evidence in `writes`.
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
mod watches;
mod writes;

pub use service::start;
