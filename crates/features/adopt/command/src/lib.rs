//! `skep adopt`: migrates a Docker host to skep with all its data, and can roll back.
//!
//! Each of these modules uses only those above it:
//!
//! - [`error`], [`finding`], `json`, [`host`]: errors, dry-run findings, API answers, data roots.
//! - `inventory`, `downtime`: what an engine has and serves, to compare before and after.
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
//! - [`images`], [`swarm`], [`containers`]: the parts. `parts` has them all.
//! - `guard`, `leftovers`, `overlays`: what keeps dockerd from starting, and what it leaves in the kernel.
//! - `migration`, `discovery`, [`settings`]: the persistent state of a migration, and how it is gathered.
//! - `handover`: containers that outlive dockerd, one after the other.
//! - `finishing`, `migrate`, `rollback`: `--finish`, and the sequence of a migration and of a rollback.
//! - [`fleet`]: the other hosts of a swarm, over SSH.
//! - [`command`]: the command line; `lock` allows one run at a time.

mod binds;
pub mod bolt;
mod cleanup;
pub mod command;
pub mod containers;
mod copies;
mod daemon;
mod discovery;
mod docker_paths;
mod downtime;
mod drain;
pub mod error;
pub mod finding;
mod finishing;
pub mod fleet;
#[doc(hidden)]
pub mod fuzz;
mod guard;
mod handover;
pub mod host;
pub mod images;
mod inventory;
pub mod journal;
mod json;
mod layout;
mod leftovers;
mod lock;
mod meter;
mod migrate;
mod migration;
mod mounts;
mod overlays;
mod owners;
pub mod part;
mod parts;
mod purge;
mod rollback;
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
pub use purge::purged_with_docker;
