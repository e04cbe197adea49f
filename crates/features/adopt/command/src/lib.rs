//! `skep adopt`: migrates a Docker host to skep with all its data, and can roll back.
//!
//! Each of these modules uses only those above it:
//!
//! - [`error`], [`fact`], [`finding`], `json`, [`host`]: errors, what works on a host, dry-run findings, API answers, data roots.
//! - `layout`, `binds`, `purge`: what dockerd creates, what containers mount, what Docker's packages delete.
//! - [`bolt`]: reads the databases of dockerd and containerd.
//! - `owners`, `file`: copy one file with its metadata, and map its owner for the other engine.
//! - `mounts`, `tree`: folders, which are linked, and removed without what is mounted in them.
//! - `copies`: what cannot be renamed; `meter` reports copy progress.
//! - [`journal`]: what was changed, on disk before it happens, to resume or roll back after a crash. `step` does and
//!   undoes each change, and `undo_check` finds what would keep it from being undone.
//! - `cleanup`: what `--finish` removes and keeps. `docker_paths`: the links at Docker's paths.
//! - [`part`]: the trait for one kind of data, and the phases of a migration.
//! - `systemd`, `daemon`: an engine's daemon as a service or a process.
//! - `drain`: a node's tasks go to other nodes before its host is migrated.
//! - `leftovers`, `overlays`: what dockerd leaves in the kernel.
//! - [`check`]: records what works, and compares it before and after.
//! - [`images`], [`swarm`], [`containers`]: the parts. `parts` has them all.
//! - `guard`: what keeps dockerd from starting.
//! - `migration`, `discovery`, [`settings`]: the persistent state of a migration, and how it is gathered.
//! - `handover`: containers that outlive dockerd, one after the other.
//! - `rollback_plan`: what a rollback announces or refuses.
//! - `finishing`, `migrate`, `rollback`: `--finish`, and the sequence of a migration and of a rollback.
//! - [`fleet`]: the other hosts of a swarm, over SSH.
//! - [`command`]: the command line; `output` prints its lists, and `lock` allows one run at a time.

mod backup_mount;
mod binds;
pub mod bolt;
pub mod check;
mod cleanup;
pub mod command;
pub mod containers;
mod copies;
mod daemon;
mod discovery;
mod docker_paths;
mod drain;
pub mod error;
pub mod fact;
pub mod finding;
mod finishing;
pub mod fleet;
#[doc(hidden)]
pub mod fuzz;
mod guard;
mod handover;
pub mod host;
pub mod images;
pub mod journal;
mod json;
mod layout;
mod leftovers;
mod lock;
mod meter;
mod migrate;
mod migration;
mod mounts;
mod output;
mod overlays;
mod owners;
pub mod part;
mod parts;
mod purge;
mod rollback;
mod rollback_plan;
pub mod settings;
mod start;
mod step;
pub mod swarm;
mod systemd;
mod tree;
mod undo_check;

pub use command::COMMANDS;
pub use docker_paths::DockerPaths;
pub use finishing::prepare_package_removal;
pub use migrate::recover;
pub use migration::can_undo;
pub use purge::purged_with_docker;
