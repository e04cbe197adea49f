//! Creates containers from an OCI configuration, and further processes in them.
//!
//! Up to three processes take part:
//!
//! ```text
//!  asker (shim, or skep oci)    waits for reports; for the shim it is the parent of the init
//!    └─ creator                 makes cgroups, joins namespaces, clones; short-lived
//!         └─ init               mounts, pivots, drops rights, reports Ready, waits, executes
//! ```
//!
//! The requesting process is itself the creator if creation has no side effects on it ([`can_be_created_by_shim`]), as
//! with most containers. Otherwise the init is cloned with `CLONE_PARENT`, so that the shim is the one to wait for it.

mod attributes;
mod cgroup_mount;
mod console;
mod copy_up;
mod create;
mod credentials;
mod devices;
mod emulators;
mod error;
mod exec;
mod foreign;
mod hooks;
mod idmap;
mod init;
mod listener;
mod mapped_root;
mod mount_options;
mod mounts;
mod namespaces;
mod overlay;
mod paths;
mod process;
mod program;
mod refusal;
pub(crate) mod report;
mod rootfs;
mod socket_mounts;
mod state;

pub(crate) use console::resize;
pub(crate) use create::{Creation, Maker, can_be_created_by_shim, create};
pub use credentials::available_capabilities;
pub use emulators::emulated_architectures;
pub use error::CreateError;
pub(crate) use error::errno_text;
pub(crate) use exec::{ExecContext, enter};
pub(crate) use hooks::run_all as run_all_hooks;
pub(crate) use mount_options::{FLAG_WORDS, MountOptions, PROPAGATION_WORDS};
pub use overlay::OverlaySpec;
pub use refusal::{Refusal, RefusalKind};
pub(crate) use socket_mounts::remount_sockets;
pub(crate) use state::state_of;

/// Mounts a root file system in this process's mount namespace, which must be its own.
pub(crate) fn prepare_rootfs(
    rootfs: &std::path::Path,
    overlay: Option<&OverlaySpec>,
) -> Result<(), CreateError> {
    rootfs::prepare(rootfs, overlay, None)
}
