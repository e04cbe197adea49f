//! Namespaces that a container shares with another one.

use std::path::PathBuf;

use skep_objects::ErrorKind;

use super::preparation::Preparation;
use crate::container::files::shared_memory;
use crate::container::spec::oci;
use crate::error::{EngineError, Result};

impl Preparation {
    /// The namespaces of other containers that the modes of this one name.
    pub(super) fn joined(&self) -> Result<oci::JoinedNamespaces> {
        let host = &self.record.host_config;
        let of = |namespace: &str, mode: &str| -> Result<Option<i32>> {
            let Some(other) = oci::shared(mode) else {
                return Ok(None);
            };
            let other = self
                .bundles
                .containers
                .find(other)
                .map_err(|error| cannot_join(namespace, error))?;
            let state = other.state();
            if !state.running || state.pid == 0 {
                return Err(cannot_join(namespace, other.not_running()));
            }
            Ok(Some(state.pid))
        };
        let pid = of("PID", &host.pid_mode)?;
        let ipc = of("IPC", &host.ipc_mode)?;
        Ok(oci::JoinedNamespaces {
            pid: pid.map(|pid| PathBuf::from(format!("/proc/{pid}/ns/pid"))),
            ipc: ipc.map(|pid| PathBuf::from(format!("/proc/{pid}/ns/ipc"))),
            shm: self.shared_memory()?,
        })
    }

    /// Returns the directory of a shared `/dev/shm`. The runtime mounts a private one.
    fn shared_memory(&self) -> Result<Option<PathBuf>> {
        let mode = &self.record.host_config.ipc_mode;
        if mode == "shareable" {
            let size = self.record.host_config.shm_size;
            return shared_memory::mount(&self.container.bundle, size).map(Some);
        }
        let Some(other) = oci::shared(mode) else {
            return Ok(None);
        };
        let other = self.bundles.containers.find(other)?;
        if other.with(|record, _| record.host_config.ipc_mode != "shareable") {
            return Err(cannot_join(
                "IPC",
                format!(
                    "container {}: non-shareable IPC: create it with --ipc=shareable",
                    other.id
                ),
            ));
        }
        Ok(Some(shared_memory::place(&other.bundle)))
    }
}

/// Reports a container whose namespaces cannot be joined. The fault is in the container's
/// configuration, not in the request.
fn cannot_join(namespace: &str, why: impl std::fmt::Display) -> EngineError {
    EngineError::refused(
        ErrorKind::Internal,
        format!("failed to join {namespace} namespace: {why}"),
    )
}
