//! Faults of the hosts' disks.

use std::fs;
use std::process::Command;

use skep_runtime::image_disk::end_writing;
use skep_testkit::own_disk::{FrozenDisk, disk_of};
use skep_testkit::{Host, eventually};

use crate::soak::faults::Heal;
use crate::soak::peers::run;
use crate::soak::site::Site;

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
    let free = fill_disk(site.host(index));
    Box::new(move |_, _| free())
}

/// Returns the function that frees the space.
pub fn fill_disk(host: &Host) -> impl FnOnce() + use<> {
    let filler = disk_of(host).join("filler");
    // It takes what is free, and then fails.
    Command::new("fallocate")
        .args(["-l", "4G"])
        .arg(&filler)
        .output()
        .unwrap();
    move || {
        fs::remove_file(&filler).unwrap();
        // Or a power loss in the next step would bring it back.
        let disk = fs::File::open(filler.parent().unwrap());
        disk.unwrap().sync_all().unwrap();
    }
}

pub fn freeze(site: &mut Site, index: usize) -> Heal {
    let disk = FrozenDisk::of(site.host(index)).unwrap();
    Box::new(|_, _| drop(disk))
}
