//! The logs that one node keeps of its tasks, after their rotation or their container's removal.
//!
//! ```text
//! <data root>/kept-logs/incoming/…                            what the engine has handed over
//!                       SERVICE/FIRST.LAST.TASK.SLOT.zst      up to 4 MiB of Docker's JSON lines; times in nanoseconds
//!                       policy.json                           what the leader last said
//!                       clock.json                            the times that do not count towards a line's age
//! ```
//!
//! **Invariants.** An incoming file is deleted only after its segments are on disk, and gives the same names again after
//! a crash. There is no index besides the names. A search needs memory for one block of each task that wrote at the same time.

mod archive;
mod clock;
mod cursor;
mod gaps;
mod pattern;
mod retention;
mod search;
mod segment;
#[cfg(test)]
mod tests;

pub use archive::Archive;
pub use pattern::Pattern;
pub use search::{Query, search};
