//! A separate ext4 file system as a host's data root, so that disk faults affect only that host.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use skep_lab::Host;

fn run(command: &mut Command) -> Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(())
}

/// The mount point. It is outside the host's folder, in which the lab unmounts lazily.
pub fn disk_of(host: &Host) -> PathBuf {
    host.dir.with_file_name(format!("disk-{}", host.name))
}

/// Mounts a host's disk as its data root. Returns whether the disk is new.
pub fn mount(host: &Host) -> Result<bool> {
    mount_at(host, &host.data_root(), 3 << 30)
}

/// The same for another folder and size.
pub fn mount_at(host: &Host, folder: &Path, bytes: u64) -> Result<bool> {
    let disk = disk_of(host);
    let (image, is_new) = (disk.with_extension("img"), !disk.exists());
    if is_new {
        fs::File::create(&image)?.set_len(bytes)?;
        fs::create_dir_all(&disk)?;
        run(Command::new("mkfs.ext4").args(["-q", "-m0"]).arg(&image))?;
    }
    fs::create_dir_all(folder)?;
    run(Command::new("mount")
        .args(["--make-private", "-o", "loop"])
        .args([&image, &disk]))?;
    run(Command::new("mount").arg("--bind").args([&disk, folder]))?;
    Ok(is_new)
}

/// A disk whose writes hang. It is thawed also after a panic: a process that waits for it cannot be killed.
#[derive(Debug)]
pub struct FrozenDisk(PathBuf);

impl FrozenDisk {
    pub fn of(host: &Host) -> Result<Self> {
        Self::at(disk_of(host))
    }

    pub(crate) fn at(mount_point: PathBuf) -> Result<Self> {
        let disk = Self(mount_point);
        run(Command::new("fsfreeze").arg("-f").arg(&disk.0))?;
        Ok(disk)
    }
}

impl Drop for FrozenDisk {
    fn drop(&mut self) {
        let _ = Command::new("fsfreeze").arg("-u").arg(&self.0).status();
    }
}
