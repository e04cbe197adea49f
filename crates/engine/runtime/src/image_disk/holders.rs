//! Processes that have a file system mounted in their own mount namespace.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use skep_files::mountinfo::{self, Mount};

use super::ext4::open_mounted;

/// The containers that have the image at `target` mounted, regardless of what started them.
#[derive(Debug)]
pub(super) struct Holders<'a> {
    /// As `mountinfo` writes it.
    device: String,
    target: &'a Path,
}

impl<'a> Holders<'a> {
    /// Fails if no image is mounted there.
    pub(super) fn of(target: &'a Path) -> io::Result<Self> {
        let device = open_mounted(target)?.metadata()?.dev();
        let device = format!("{}:{}", libc::major(device), libc::minor(device));
        Ok(Self { device, target })
    }

    /// Kills all their processes.
    pub(super) fn kill(&self) -> io::Result<()> {
        let own = mountinfo::read().map_err(|error| error.source)?;
        let space = std::fs::read_link("/proc/self/ns/mnt")?;
        for entry in std::fs::read_dir("/proc")?.flatten() {
            let Some(pid) = entry.file_name().to_str().and_then(|pid| pid.parse().ok()) else {
                continue;
            };
            // It may have ended meanwhile.
            if std::fs::read_link(entry.path().join("ns/mnt")).is_ok_and(|other| other != space)
                && let Ok(mounts) = std::fs::read(entry.path().join("mountinfo"))
                && self.has_elsewhere(&mountinfo::parse(&mounts), &own)
            {
                let _ = crate::sys::clone::kill(pid, libc::SIGKILL);
            }
        }
        Ok(())
    }

    /// Whether the device is mounted at a path where the host does not have it. Host services with their own mount
    /// namespace see it at the host's path, and monitoring containers see it below the data root; neither writes to it.
    fn has_elsewhere(&self, mounts: &[Mount], own: &[Mount]) -> bool {
        let folder = self.target.parent().and_then(Path::file_name);
        let folder = Path::new("volumes").join(folder.unwrap_or_default());
        self.places(mounts).any(|place| {
            let is_in_data_root = place.parent().is_some_and(|it| it.ends_with(&folder));
            !is_in_data_root && self.places(own).all(|known| known != place)
        })
    }

    fn places<'m>(&self, mounts: &'m [Mount]) -> impl Iterator<Item = &'m Path> {
        let of_device = mounts.iter().filter(|it| it.device == self.device);
        of_device.map(|it| it.point.as_path())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_container_with_the_volume_has_it_elsewhere_than_the_host() {
        let holders = Holders {
            device: "7:3".to_owned(),
            target: Path::new("/link/volumes/db/_data"),
        };
        let at = |device: &str, place: &str| {
            mountinfo::parse(format!("40 30 {device} / {place} rw - ext4 x rw\n").as_bytes())
        };
        let host = [
            at("7:3", "/data/volumes/db/_data"),
            at("7:3", "/mnt/by\\040hand"),
        ]
        .concat();
        assert!(!holders.has_elsewhere(&host, &host));
        assert!(holders.has_elsewhere(&at("7:3", "/var/lib/postgresql"), &host));
        assert!(!holders.has_elsewhere(&at("7:33", "/var/lib/postgresql"), &host));
        assert!(!holders.has_elsewhere(&at("7:3", "/rootfs/data/volumes/db/_data"), &host));
    }
}
