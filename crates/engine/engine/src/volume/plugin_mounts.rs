//! Volumes that a plugin mounts: which containers it mounted them for, and where.
//!
//! `mounts.json` in the volume's directory has a container before the plugin is asked to mount, and until it has
//! unmounted. So after a crash the next daemon knows what is still to be given back. A container's id is the id that the
//! plugin counts its mounts by.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use skep_async::boxed;
use skep_objects::ErrorKind;
use skep_plugin::volume::VolumeDriver;
use skep_plugin::{PluginError, PluginUse, Plugins};

use super::{Volumes, no_such};
use crate::disk::{load_json, save_json};
use crate::error::{EngineError, Result};

/// How long the exit of a container waits for its volumes to be unmounted. Unmounting then continues in the background.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// The plugin's side of a volume on this host.
#[derive(Debug)]
pub(super) struct PluginMounts {
    pub driver: String,
    /// Containers that run with the volume, or are about to.
    pub users: Mutex<BTreeSet<String>>,
    /// The paths that the plugin gave, by container. Locked while the plugin mounts or unmounts.
    paths: tokio::sync::Mutex<BTreeMap<String, PathBuf>>,
    file: PathBuf,
    /// The plugin is in use as long as this exists.
    _held: PluginUse,
}

impl PluginMounts {
    /// Reads what the last daemon left in the volume's directory.
    pub(super) fn load(plugins: &Plugins, driver: &str, dir: &Path) -> Arc<Self> {
        let file = dir.join("mounts.json");
        let paths = match load_json(&file) {
            Err(error) if !error.is_missing_file() => {
                tracing::warn!(%error, "reading the mounts of a plugin's volume failed");
                BTreeMap::new()
            }
            paths => paths.unwrap_or_default(),
        };
        Arc::new(Self {
            driver: driver.to_owned(),
            users: Mutex::default(),
            paths: tokio::sync::Mutex::new(paths),
            file,
            _held: plugins.hold(driver),
        })
    }

    async fn mount(&self, plugins: &Plugins, name: &str, user: &str) -> Result<PathBuf> {
        let is_new = self.users.lock().insert(user.to_owned());
        let mut paths = self.paths.lock().await;
        let before = paths.get(user).cloned();
        // A container may have a volume in two places.
        if let Some(path) = before.clone().filter(|_| !is_new)
            && !path.as_os_str().is_empty()
        {
            return Ok(path);
        }
        let failed = |error: PluginError| {
            let text = format!("error while mounting volume '{name}': {error}");
            EngineError::refused(ErrorKind::Internal, text)
        };
        let driver = VolumeDriver::wait_for(plugins, &self.driver).await;
        let driver = driver.map_err(failed)?;
        if before.is_some() {
            // An earlier run left it. Nothing may be mounted there any more, as after a boot.
            let _ = driver.unmount(name, user).await;
        }
        paths.insert(user.to_owned(), PathBuf::new());
        save_json(&self.file, &*paths, true)?;
        let mounted = driver.mount(name, user).await;
        if mounted.as_ref().is_err_and(PluginError::is_refusal) {
            paths.remove(user);
            save_json(&self.file, &*paths, false)?;
        }
        let path = mounted.map_err(failed)?;
        paths.insert(user.to_owned(), path.clone());
        save_json(&self.file, &*paths, false)?;
        Ok(path)
    }

    /// Asks the plugin to unmount unused mounts. Failures are retried on the next call.
    async fn unmount_unused(&self, plugins: &Plugins, name: &str) {
        let mut paths = self.paths.lock().await;
        let is_unused = |user: &String| !self.users.lock().contains(user);
        let unused: Vec<String> = paths
            .keys()
            .filter(|user| is_unused(user))
            .cloned()
            .collect();
        for user in unused {
            let unmounted = async {
                let driver = VolumeDriver::wait_for(plugins, &self.driver).await?;
                driver.unmount(name, &user).await
            };
            if let Err(error) = unmounted.await {
                tracing::warn!(volume.name = %name, container.id = %user, %error, "unmounting a volume by its plugin failed");
                // If the plugin refuses, it has no such mount, as after a reboot.
                if !error.is_refusal() {
                    continue;
                }
            }
            paths.remove(&user);
            if let Err(error) = save_json(&self.file, &*paths, false) {
                tracing::warn!(volume.name = %name, %error, "writing the mounts of a plugin's volume failed");
            }
        }
    }
}

impl Volumes {
    /// What a plugin has to do with a volume; nothing for one of the local driver.
    pub(super) fn plugin_mounts(&self, name: &str) -> Result<Option<Arc<PluginMounts>>> {
        let known = self.known();
        let entry = known.get(name).ok_or_else(|| no_such(name))?;
        Ok(entry.by_plugin.clone())
    }

    /// Has a plugin mount its volume for a container. Blocks.
    pub(super) fn mount_by_plugin(
        &self,
        mounts: &PluginMounts,
        name: &str,
        user: &str,
    ) -> Result<PathBuf> {
        self.0
            .runtime
            .block_on(mounts.mount(&self.0.plugins, name, user))
    }

    /// Tells a plugin that a container has ended. Blocks, but no longer than others can wait for a plugin that hangs.
    /// Destructors call this, so it must not panic on any thread, inside the runtime or outside.
    pub(super) fn unmount_by_plugin(&self, mounts: &Arc<PluginMounts>, name: &str, user: &str) {
        mounts.users.lock().remove(user);
        let (plugins, mounts) = (self.0.plugins.clone(), mounts.clone());
        let name = name.to_owned();
        // It ends with the plugin's deadline. If the daemon ends first, the next one does it.
        let (done, unmounted) = mpsc::channel();
        self.0.runtime.spawn(boxed(async move {
            mounts.unmount_unused(&plugins, &name).await;
            let _ = done.send(());
        }));
        let _ = unmounted.recv_timeout(UNMOUNT_TIMEOUT);
    }

    /// Counts a container that ran with a plugin's volume before this daemon did.
    pub(super) fn adopt_plugin_mount(mounts: &PluginMounts, user: &str) {
        mounts.users.lock().insert(user.to_owned());
    }

    /// Unmounts what a crash left mounted, once all running containers are counted.
    pub(crate) async fn unmount_left_by_plugins(self) {
        let left: Vec<_> = self
            .known()
            .iter()
            .filter_map(|(name, entry)| Some((name.clone(), entry.by_plugin.clone()?)))
            .collect();
        let unmount = |(name, mounts): (String, Arc<PluginMounts>)| {
            let plugins = self.0.plugins.clone();
            async move { mounts.unmount_unused(&plugins, &name).await }
        };
        futures::future::join_all(left.into_iter().map(unmount)).await;
    }
}

/// Waits for a plugin. Only for threads that may block.
pub(super) fn wait<T>(answer: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(answer)
}
