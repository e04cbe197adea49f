//! Mounts the devices of volumes. The host mounts the file system at the volume's directory when the
//! first container that uses it starts, and unmounts it when the last one has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use skep_objects::ErrorKind;
use skep_runtime::device_mount::{self, DeviceMount};

use super::{Volumes, no_such};
use crate::error::{EngineError, Result};

/// How long a server may take to let its file system be mounted.
const MOUNT_TIMEOUT: Duration = Duration::from_secs(120);

/// The running containers that use a volume. The lock is held while its device is mounted or unmounted.
pub(super) type VolumeUsers = Arc<Mutex<BTreeSet<String>>>;

/// The device behind a volume with these options; none where its own directory is the content.
pub(super) fn of(options: &BTreeMap<String, String>) -> Option<DeviceMount> {
    let get = |key: &str| options.get(key).map_or("", String::as_str);
    (!get("device").is_empty()).then(|| DeviceMount {
        source: get("device").to_owned(),
        fs_type: get("type").to_owned(),
        options: get("o").to_owned(),
    })
}

impl Volumes {
    pub(super) fn device(&self, name: &str) -> Result<(Option<DeviceMount>, VolumeUsers)> {
        let known = self.known();
        let entry = known.get(name).ok_or_else(|| no_such(name))?;
        // Only those of the local driver mean a device.
        let options = entry.record.options.as_ref();
        let options = options.filter(|_| entry.record.driver.is_empty());
        Ok((options.and_then(of), entry.mounted.clone()))
    }

    /// [`Volumes::mount`] without the check for an unfinished restore. Blocks.
    pub(super) fn mount_storage(&self, name: &str, user: &str) -> Result<PathBuf> {
        if let Some(mounts) = self.plugin_mounts(name)? {
            return self.mount_by_plugin(&mounts, name, user);
        }
        let (device, mounted) = self.device(name)?;
        let data = self.data_dir(name);
        // A conversion changes the driver under this lock.
        let mut users = mounted.lock();
        if let Some(id) = self.replicated_id(name) {
            self.pass_gate(name, &id)?;
        } else if self.is_image(name) {
            self.mount_image(name)?;
        } else if let Some(device) = device.filter(|_| !device_mount::is_mounted(&data)) {
            mount_in_time(device, &data).map_err(|why| {
                let text = format!("error while mounting volume '{}': {why}", data.display());
                EngineError::refused(ErrorKind::Internal, text)
            })?;
        }
        users.insert(user.to_owned());
        Ok(data)
    }

    /// Gives back what [`Volumes::mount`] gave. Blocks.
    pub(crate) fn unmount(&self, name: &str, user: &str) {
        if let Ok(Some(mounts)) = self.plugin_mounts(name) {
            return self.unmount_by_plugin(&mounts, name, user);
        }
        let Ok((device, mounted)) = self.device(name) else {
            return;
        };
        let mut users = mounted.lock();
        users.remove(user);
        self.tell_of_users();
        // A restore writes without a container, and so without an event.
        let _ = self.0.changes.send(name.to_owned());
        if self.is_kept_by_swarm(name) {
            return;
        }
        if users.is_empty() && self.is_image(name) {
            self.unmount_image(name);
        } else if users.is_empty() && device.is_some() {
            self.take_down(name);
        }
    }

    /// Counts the users that were running with a volume before this daemon started.
    pub(crate) fn adopt(&self, name: &str, user: &str) {
        if let Ok(Some(mounts)) = self.plugin_mounts(name) {
            return Self::adopt_plugin_mount(&mounts, user);
        }
        if let Ok((_, mounted)) = self.device(name) {
            mounted.lock().insert(user.to_owned());
        }
    }

    /// Unmounts the devices that a crash left, once all running containers are counted.
    pub(crate) fn unmount_unused(&self) {
        let names: Vec<String> = self
            .known()
            .iter()
            .filter(|(_, entry)| entry.by_plugin.is_none())
            .map(|(name, _)| name.clone())
            .collect();
        for name in names {
            self.unmount(&name, "");
        }
    }

    fn take_down(&self, name: &str) {
        let data = self.data_dir(name);
        if device_mount::is_mounted(&data)
            && let Err(error) = device_mount::unmount(&data)
        {
            tracing::warn!(volume.name = %name, %error, "unmounting the device of a volume failed");
        }
    }

    /// Whether a volume keeps its content while no container runs with it.
    pub(crate) fn keeps_content(&self, name: &str) -> Result<bool> {
        let device = self.device(name)?.0;
        Ok(device.is_none_or(|device| !matches!(&*device.fs_type, "tmpfs" | "ramfs")))
    }

    /// Whether the content is elsewhere than in the volume's own directory: on a device, or with a plugin.
    pub(crate) fn has_device(&self, name: &str) -> Result<bool> {
        let elsewhere = self.device(name)?.0.is_some() || self.plugin_mounts(name)?.is_some();
        Ok(elsewhere || self.is_image(name))
    }

    pub(crate) fn is_image(&self, name: &str) -> bool {
        let known = self.known();
        known.get(name).is_some_and(|entry| entry.record.is_image())
    }
}

/// Mounts with a timeout for unresponsive servers. A mount that completes later is unmounted.
fn mount_in_time(device: DeviceMount, target: &Path) -> std::result::Result<(), String> {
    let device = with_address(device)?;
    let (done, outcome) = mpsc::channel();
    let place = target.to_owned();
    std::thread::spawn(move || {
        let mounted = device.mount(&place).map_err(|error| error.to_string());
        let is_mounted = mounted.is_ok();
        if done.send(mounted).is_err() && is_mounted {
            let _ = device_mount::unmount(&place);
        }
    });
    let ended = outcome.recv_timeout(MOUNT_TIMEOUT).unwrap_or_else(|_| {
        Err(format!(
            "no response within {} seconds",
            MOUNT_TIMEOUT.as_secs()
        ))
    });
    ended.map_err(|why| format!("failed to mount local volume: {why}"))
}

/// The kernel knows servers by their address alone; users give names, as to `mount(8)`.
fn with_address(mut device: DeviceMount) -> std::result::Result<DeviceMount, String> {
    if !matches!(&*device.fs_type, "nfs" | "nfs4" | "cifs") {
        return Ok(device);
    }
    let mut options: Vec<String> = device.options.split(',').map(str::to_owned).collect();
    let given = options.iter_mut().find_map(|option| {
        option
            .strip_prefix("addr=")
            .map(str::to_owned)
            .map(|name| (option, name))
    });
    if let Some((option, name)) = given {
        *option = format!("addr={}", address_of(&name)?);
        device.options = options.join(",");
        return Ok(device);
    }
    let share = device.source.strip_prefix("//");
    if device.fs_type == "cifs"
        && let Some((server, path)) = share.and_then(|share| share.split_once('/'))
    {
        device.source = format!("//{}/{path}", address_of(server)?);
    }
    Ok(device)
}

/// An address as it is, or the first of a name, IPv4 before IPv6.
fn address_of(name: &str) -> std::result::Result<IpAddr, String> {
    if let Ok(address) = name.parse() {
        return Ok(address);
    }
    let failed = |why: String| {
        format!("error resolving passed in network volume address: lookup {name}: {why}")
    };
    let found = (name, 0)
        .to_socket_addrs()
        .map_err(|error| failed(error.to_string()))?;
    let found: Vec<IpAddr> = found.map(|address| address.ip()).collect();
    let first = found.iter().find(|ip| ip.is_ipv4()).or(found.first());
    first
        .copied()
        .ok_or_else(|| failed("no such host".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(fs_type: &str, source: &str, options: &str) -> DeviceMount {
        let options = [("type", fs_type), ("device", source), ("o", options)];
        let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
        of(&options.into_iter().collect()).unwrap()
    }

    #[test]
    fn servers_are_looked_up_where_the_kernel_wants_an_address() {
        let check = |given: DeviceMount, source: &str, options: &str| {
            let device = with_address(given).unwrap();
            assert_eq!((&*device.source, &*device.options), (source, options));
        };
        check(
            device("nfs", ":/export", "soft,addr=localhost,ro"),
            ":/export",
            "soft,addr=127.0.0.1,ro",
        );
        check(
            device("nfs", ":/export", "addr=192.0.2.7"),
            ":/export",
            "addr=192.0.2.7",
        );
        check(
            device("cifs", "//localhost/share/a", "username=u"),
            "//127.0.0.1/share/a",
            "username=u",
        );
        check(
            device("cifs", "//localhost/share", "addr=localhost"),
            "//localhost/share",
            "addr=127.0.0.1",
        );
        check(device("ext4", "/dev/x", "addr=a"), "/dev/x", "addr=a");
        // Too long for any name server to be asked.
        let name = "x".repeat(64);
        let error = with_address(device("nfs", ":/x", &format!("addr={name}"))).unwrap_err();
        let expect = format!("error resolving passed in network volume address: lookup {name}: ");
        assert!(error.starts_with(&expect), "{error}");
    }
}
