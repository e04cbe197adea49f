//! Keeps the daemon's sockets usable in the containers and plugins that outlived the previous daemon.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::Engine;
use crate::background::blocking;

/// How long the daemon's start waits. A container with a hung file system is handled in the background after that.
const REMOUNT_TIMEOUT: Duration = Duration::from_secs(2);

impl Engine {
    /// Mounts `sockets` again in every running container and plugin that bind-mounts an earlier file of their name.
    pub async fn remount_sockets(&self, sockets: Vec<PathBuf>) {
        let sockets: Arc<[PathBuf]> = sockets.into();
        let containers = self.containers.all().into_iter();
        let running = containers.filter(|container| container.state().running);
        let bundles = running.map(|container| container.bundle.clone());
        let remounts = bundles.chain(self.managed_plugins.bundles()).map(|bundle| {
            let sockets = sockets.clone();
            blocking(move || remount(&bundle, &sockets))
        });
        let all = futures::future::join_all(remounts);
        if tokio::time::timeout(REMOUNT_TIMEOUT, all).await.is_err() {
            tracing::warn!("API socket is not yet remounted in all containers that use it");
        }
    }
}

fn remount(bundle: &Path, sockets: &[PathBuf]) {
    match skep_runtime::shim::remount_sockets(bundle, sockets) {
        Ok(replaced) => {
            for path in replaced {
                tracing::info!(bundle = %bundle.display(), path = %path.display(), "API socket remounted in a running container");
            }
        }
        Err(error) => {
            tracing::error!(bundle = %bundle.display(), %error, "remounting the API socket in a running container failed; restart the container if it uses the socket");
        }
    }
}
