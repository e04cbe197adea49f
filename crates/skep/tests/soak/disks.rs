//! Each host's own ext4 file system, and its faults.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use skep_runtime::image_disk::end_writing;
use skep_testkit::{Host, eventually};

use crate::faults::Heal;
use crate::peers::run;
use crate::site::Site;

/// The mount point. It is outside the host's folder, in which the lab unmounts lazily.
fn disk_of(host: &Host) -> PathBuf {
    host.dir.with_file_name(format!("disk-{}", host.name))
}

/// Mounts a host's disk as its data root. Returns whether the disk is new.
pub fn mount(host: &Host) -> bool {
    let disk = disk_of(host);
    let (image, is_new) = (disk.with_extension("img"), !disk.exists());
    if is_new {
        fs::File::create(&image).unwrap().set_len(3 << 30).unwrap();
        fs::create_dir_all(&disk).unwrap();
        run(Command::new("mkfs.ext4").args(["-q", "-m0"]).arg(&image));
    }
    fs::create_dir_all(host.data_root()).unwrap();
    run(Command::new("mount")
        .args(["--make-private", "-o", "loop"])
        .args([&image, &disk]));
    run(Command::new("mount")
        .arg("--bind")
        .args([&disk, &host.data_root()]));
    is_new
}

/// Ends everything on these hosts, and discards the writes that they have not synced.
pub fn lose_power(hosts: &mut [Host]) {
    for host in &mut *hosts {
        host.kill();
        end_writing(&disk_of(host)).unwrap();
    }
    for host in hosts {
        host.lose_power();
        let disk = disk_of(host);
        run(Command::new("umount").arg("--lazy").arg(&disk));
        // Until then, a mount would find the old file system.
        eventually("the disk's loop device is released", || {
            let devices = run(Command::new("losetup")
                .arg("-j")
                .arg(disk.with_extension("img")));
            devices.is_empty().then_some(()).ok_or(devices)
        });
    }
}

pub fn fail(site: &mut Site, index: usize) -> Heal {
    end_writing(&disk_of(site.host(index))).unwrap();
    Box::new(|site, index| {
        lose_power(&mut site.cluster.hosts[index..=index]);
        site.power_on(index);
    })
}

pub fn fill(site: &mut Site, index: usize) -> Heal {
    let filler = disk_of(site.host(index)).join("filler");
    // It takes what is free, and then fails.
    Command::new("fallocate")
        .args(["-l", "4G"])
        .arg(&filler)
        .output()
        .unwrap();
    Box::new(move |_, _| {
        fs::remove_file(&filler).unwrap();
        // Or a power loss in the next step would bring it back.
        let disk = fs::File::open(filler.parent().unwrap());
        disk.unwrap().sync_all().unwrap();
    })
}

/// Thaws also after a panic: a process that waits for a frozen disk cannot be killed.
struct FrozenDisk(PathBuf);

impl Drop for FrozenDisk {
    fn drop(&mut self) {
        let _ = Command::new("fsfreeze").arg("-u").arg(&self.0).status();
    }
}

pub fn freeze(site: &mut Site, index: usize) -> Heal {
    let disk = FrozenDisk(disk_of(site.host(index)));
    run(Command::new("fsfreeze").arg("-f").arg(&disk.0));
    Box::new(|_, _| drop(disk))
}
