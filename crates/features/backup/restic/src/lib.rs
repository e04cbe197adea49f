//! Backups of folders: encrypted, each blob stored once, in the format of restic, which can read and restore them.
//!
//! The daemon starts a separate process for each [`Job`] ([`Running`]), which runs [`worker::main`]. So a backup's
//! memory is freed when it exits, and a crash affects only that process.
//!
//! A module uses only those below it:
//!
//! - `client`, `worker` - the daemon's side of a job, and the process that does it; `input` - the dump between them.
//! - `job` - what can be asked for.
//! - `prune` - removes old backups; `retention`, `retention_policy` - which these are.
//! - `check` - verifies a repository.
//! - `schedule` - when new ones are due.
//! - `read`, `write` - restores, and makes backups.
//! - `repository` - keys, packs, indexes, locks and snapshots.
//! - `store` - folders and servers that keep files; `destination` - how users name them.
//! - `parallel`, `ids`, `format`, `error`.

mod check;
mod client;
mod destination;
mod error;
mod format;
#[doc(hidden)]
pub mod fuzz;
mod ids;
mod input;
mod job;
mod parallel;
mod progress;
mod prune;
mod read;
mod repository;
mod retention;
mod store;
pub mod worker;
mod write;

pub use check::{Checked, Subset};
pub use client::{DumpWriter, Running};
pub use destination::{Credentials, Destination, VARIABLES};
pub use error::{BackupError, FailureKind};
pub use format::reserved::{DUMP_FILE, RESERVED_NAMES};
pub use format::timestamp::Timestamp;
pub use ids::{IdMap, IdRange};
pub use job::{Backup, Event, Job, Outcome, Task};
pub use progress::Pause;
pub use repository::{Choice, Replicas, VolumeSnapshot};
pub use retention::Retention;
pub use write::{Consistency, Dump, MAX_PAUSE, NewBackup, Progress};

fn host_name() -> String {
    let name = rustix::system::uname();
    name.nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod dump_tests;
#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod history_tests;
#[cfg(test)]
mod tests;
