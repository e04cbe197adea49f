//! No depth of a directory tree overflows a stack of the daemon.

use std::path::Path;
use std::process::Command;

use rustix::fs::{Mode, OFlags, mkdirat, open, openat};
use skep_testkit::{Lab, LabSpec};

use super::{docker, import_image};

/// Close to the most that a path can name.
const LONGEST_PATH: usize = 1900;
/// Only descriptors reach this far.
const BEYOND_PATHS: usize = 25_000;

fn nest(top: &Path, levels: usize) {
    let mut dir = open(top, OFlags::DIRECTORY, Mode::empty()).unwrap();
    for _ in 0..levels {
        mkdirat(&dir, "d", Mode::RWXU).unwrap();
        dir = openat(&dir, "d", OFlags::DIRECTORY, Mode::empty()).unwrap();
    }
}

#[test]
fn deep_trees_are_read_and_removed() {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
    let host = &mut lab.hosts[0];
    // A disk takes a minute for so many directories.
    std::fs::create_dir(host.data_root()).unwrap();
    let mut mount = Command::new("mount");
    mount.args(["-t", "tmpfs", "tmpfs"]).arg(host.data_root());
    assert!(mount.status().unwrap().success());
    host.start().unwrap();
    import_image(host);
    let id = docker(host, "create -v data:/data small true").ok();
    let container = host.data_root().join("containers").join(&id);
    nest(&container.join("upper"), LONGEST_PATH);
    let changes = docker(host, &format!("diff {id}")).ok();
    assert_eq!(changes.lines().count(), LONGEST_PATH);
    let archive = host.dir.join("root.tar");
    docker(host, &format!("export -o {} {id}", archive.display())).ok();
    docker(host, &format!("commit {id} deep")).ok();
    // Fills the volume from the image.
    docker(host, "run --rm --network none -v /d deep ls /d/d/d").ok();
    docker(host, "rmi deep").ok();

    let volume = host.data_root().join("volumes/data");
    let other = container.join("upper/other");
    std::fs::create_dir(&other).unwrap();
    nest(&other, BEYOND_PATHS);
    nest(&volume.join("_data"), BEYOND_PATHS);
    docker(host, &format!("rm {id}")).ok();
    docker(host, "volume rm data").ok();
    assert!(!container.exists() && !volume.exists());
}
