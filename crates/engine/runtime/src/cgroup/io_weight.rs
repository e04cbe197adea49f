//! Whether this kernel supports block I/O weights for cgroups: many are built without a scheduler that does,
//! and then have no file for weights.

use std::fs;
use std::path::Path;

use super::CgroupPaths;
use super::layout::Layout;

/// Whether containers can have weights for block I/O here.
#[must_use]
pub fn weighs_block_io() -> bool {
    let root = Layout::of_host().and_then(|layout| layout.paths_for(Path::new("/")));
    root.is_ok_and(|root| has_weights(&root, Path::new("/sys/block")))
}

/// The files for weights are in the cgroups below the root. The root has others, which come with them.
fn has_weights(root: &CgroupPaths, disks: &Path) -> bool {
    let has_any = |dir: &Path, files: &[&str]| files.iter().any(|file| dir.join(file).exists());
    match root.v2() {
        Some(dir) => has_any(dir, &["io.cost.qos"]) || knows_bfq(disks),
        None => root
            .controller("blkio")
            .is_some_and(|dir| has_any(dir, &["blkio.weight", "blkio.bfq.io_service_bytes"])),
    }
}

/// Whether a disk can have the scheduler BFQ.
fn knows_bfq(disks: &Path) -> bool {
    let disks = fs::read_dir(disks).into_iter().flatten().flatten();
    let mut schedulers = disks.map(|disk| fs::read_to_string(disk.path().join("queue/scheduler")));
    schedulers.any(|known| known.is_ok_and(|known| known.contains("bfq")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_are_detected_by_their_files() {
        let dir = std::env::temp_dir().join(format!("skep-weights-{}", std::process::id()));
        let disk = dir.join("disks/sda/queue");
        fs::create_dir_all(&disk).unwrap();
        let v1 = CgroupPaths {
            v1: [("blkio".to_owned(), dir.clone())].into(),
            unified: None,
        };
        let v2 = CgroupPaths {
            unified: Some(dir.clone()),
            ..CgroupPaths::default()
        };
        let found = || [&v1, &v2].map(|root| has_weights(root, &dir.join("disks")));
        assert_eq!(found(), [false, false]);
        fs::write(dir.join("blkio.bfq.io_service_bytes"), "").unwrap();
        fs::write(disk.join("scheduler"), "[none] mq-deadline bfq\n").unwrap();
        assert_eq!(found(), [true, true]);
        fs::write(disk.join("scheduler"), "[none] mq-deadline\n").unwrap();
        assert_eq!(found(), [true, false]);
        fs::write(dir.join("io.cost.qos"), "").unwrap();
        assert_eq!(found(), [true, true]);
        fs::remove_dir_all(dir).unwrap();
    }
}
