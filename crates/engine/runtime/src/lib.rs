//! Runs one container: namespaces, cgroups, mounts, seccomp and the shim. Synchronous, without an async
//! runtime.
//!
//! - [`shim`]: the parent of one container, and the daemon's way to talk to it;
//! - [`oci`]: the same runtime behind the OCI command line;
//! - [`cgroup`]: limits, freezer and statistics, usable from the daemon while the shim runs;
//! - [`seccomp`]: Docker's default profile and any other, compiled to a filter;
//! - [`device_mount`]: what the host mounts for volumes;
//! - [`helper_process`]: kills a helper of the daemon that hangs;
//! - [`host_end`]: whether the host is going down;
//! - [`image_disk`]: volumes in image files, and which of their blocks were written;
//! - [`init`]: the reaper behind `--init`;
//! - [`open_files`]: the limit of the daemon, and that of its containers;
//! - [`systemd`]: what is asked of it where it runs the host;
//! - [`user`]: names of users and groups looked up in a root file system.
//!
//! Invariants: containers and execs are started only from single-threaded processes. Nothing is mounted
//! in the host's mount namespace for a container. This is the only crate with `unsafe`.
#![allow(unsafe_code)] // the one crate that forks, mounts and enters namespaces
#![warn(clippy::undocumented_unsafe_blocks)]

pub mod cgroup;
mod container;
pub mod device_mount;
#[doc(hidden)]
pub mod fuzz;
pub mod helper_process;
pub mod host_end;
pub mod image_disk;
pub mod init;
pub mod oci;
pub mod open_files;
pub mod seccomp;
pub mod shim;
mod sys;
pub mod systemd;
pub mod user;

pub use sys::memory::trim_heap;
pub use sys::mount::read_only_mount;
pub use sys::names::use_built_in_name_sources;

pub use container::{CreateError, available_capabilities, emulated_architectures};

pub use sys::privilege::make_files_as;
pub use sys::socket::{
    prefer_second_listener, receive as receive_message, send as send_message, unread_by_peer,
};
