//! A disk that is nearly full: skep's own writes leave the reserve, and kept logs give way only down to their floor.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use skep_files::reserve::Space;
use skep_testkit::{Host, eventually, images, own_disk};

use crate::command_line::{checked, skep};
use crate::hardship::{IMAGE, hosts, import};

const DISK_BYTES: u64 = 256 << 20;

/// Fills the disk until so much is left.
fn leave_free(host: &Host, bytes: u64) {
    let path = host.data_root().join("filler");
    let filler = fs::File::create(path).unwrap();
    let free_bytes = Space::of(&host.data_root()).unwrap().free_bytes;
    let flags = rustix::fs::FallocateFlags::empty();
    rustix::fs::fallocate(&filler, flags, 0, free_bytes - bytes).unwrap();
}

#[test]
fn bulk_writes_stop_at_the_reserve_but_a_sized_volume_has_none() {
    let mut lab = hosts(1);
    let root = lab.hosts[0].data_root();
    own_disk::mount_at(&lab.hosts[0], &root, DISK_BYTES).unwrap();
    lab.hosts[0].start().unwrap();
    let host = &lab.hosts[0];
    import(host);
    checked::skep(host, "volume create -d skep -o size=32m sized");
    let line = format!("run -d --name user -v sized:/data {IMAGE} sleep 1000");
    checked::skep(host, &line);
    // Random bytes, which a backup cannot compress.
    let fill = "dd if=/dev/urandom of=/data/file bs=1M count=4";
    checked::skep(
        host,
        &format!("run --rm -v plain:/data {IMAGE} busybox {fill}"),
    );
    let reserve_bytes = Space::of(&root).unwrap().reserve_bytes();
    leave_free(host, reserve_bytes + (1 << 20));

    let archive = images::bulk(1, 40).unwrap();
    let said = host.docker_with_input(&["import", "-", "big:1"], &archive);
    let said = format!("{}{}", said.stdout, said.stderr);
    assert!(said.contains("no space left on device"), "{said}");

    let password = host.dir.join("password");
    fs::write(&password, "secret").unwrap();
    let backup = format!(
        "volume backup --password-file {} plain {}",
        password.display(),
        root.join("backups").display()
    );
    let refusal = skep(host, &backup).refused();
    assert!(refusal.contains("besides its reserve"), "{refusal}");

    // Within the reserve, a container still gets a small volume from its image.
    leave_free(host, reserve_bytes / 2);
    checked::skep(
        host,
        &format!("run --rm -v small:/etc {IMAGE} ls /etc/passwd"),
    );

    let volume = root.join("volumes/sized/_data");
    let free_bytes = Space::of(&volume).unwrap().free_bytes;
    skep_files::reserve::check(fs::File::open(volume).unwrap(), free_bytes).unwrap();
    checked::skep(host, "rm -f user");
}

#[test]
fn a_full_disk_leaves_each_service_its_newest_logs_and_the_deletion_is_reported() {
    let mut lab = hosts(1);
    let root = lab.hosts[0].data_root();
    own_disk::mount_at(&lab.hosts[0], &root, DISK_BYTES).unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    for (service, segments, bytes) in [("quiet", 1, 8000), ("noisy", 4, 1 << 20)] {
        let dir = root.join("kept-logs").join(service);
        fs::create_dir_all(&dir).unwrap();
        for number in 0..segments {
            let time = now.as_nanos() + number;
            fs::write(
                dir.join(format!("{time}.{time}.task.1.zst")),
                vec![1; bytes],
            )
            .unwrap();
        }
    }
    leave_free(&lab.hosts[0], 4 << 20);
    lab.hosts[0].start().unwrap();
    let host = &lab.hosts[0];
    eventually("the daemon's log tells of the deletion", || {
        let log = host.log_tail();
        let is_logged = log.contains("oldest kept logs of a service deleted");
        is_logged.then_some(()).ok_or(log)
    });
    for service in ["quiet", "noisy"] {
        let segments = fs::read_dir(root.join("kept-logs").join(service)).unwrap();
        assert_eq!(segments.count(), 1, "{service}");
    }

    fs::remove_file(root.join("filler")).unwrap();
    checked::skep(
        host,
        &format!("swarm init --advertise-addr {}", host.address),
    );
    eventually("the doctor tells of it", || {
        let said = skep(host, "swarm doctor").stdout;
        let is_named = said.contains("the oldest kept logs were deleted");
        is_named.then_some(()).ok_or(said)
    });
}
