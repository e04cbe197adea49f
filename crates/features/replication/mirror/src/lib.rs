//! The mirror: a process between the loop device of a synchronous volume and its image. It outlives the daemon.
//!
//! - `file_system`: serves the image as a FUSE file.
//! - `write_log`: what was written, and which flushes wait.
//! - `server`: the process, which answers the daemon.
//! - `client`, `protocol`: the daemon's side.
//!
//! **Invariants.** A flush is acknowledged only when the local disk has it and the `FlushBarrier` allows it. A subscription
//! has every write since it began, and ends before a flush is acknowledged without its replica.

mod client;
mod file_system;
mod protocol;
mod server;
mod write_log;

pub use client::{Mirror, Pause, Subscription};
pub use server::main;
pub use skep_runtime::image_disk::mirror_process::ROLE;
