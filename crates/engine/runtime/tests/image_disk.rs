//! Volumes in image files, on this machine's kernel. Needs root.

use std::fs::File;
use std::io::{Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use skep_runtime::image_disk::written::{Range, Written};
use skep_runtime::image_disk::{self, Frozen, LoopDevice};

const MIB: u64 = 1024 * 1024;

/// A mounted image, which is unmounted at the end.
struct Volume {
    dir: PathBuf,
}

impl Volume {
    fn new(name: &str, bytes: u64) -> Self {
        let dir = std::env::temp_dir().join(format!("skep-image-{name}-{}", std::process::id()));
        std::fs::create_dir_all(dir.join("data")).unwrap();
        let volume = Self { dir };
        image_disk::make(&volume.image(), bytes).unwrap();
        volume.mount();
        volume
    }

    fn image(&self) -> PathBuf {
        self.dir.join("image")
    }

    fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    fn mount(&self) {
        image_disk::mount(&self.image(), &self.data(), |_| {}).unwrap();
    }

    fn unmount(&self) {
        image_disk::unmount(&self.image(), &self.data()).unwrap();
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = image_disk::unmount(&self.image(), &self.data());
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

fn write_somewhere(file: &Path, seed: u64, count: u64) {
    let mut file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(file)
        .unwrap();
    let mut number = seed;
    for _ in 0..count {
        number = number
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let at = number % (8 * MIB / 8192) * 8192;
        file.seek(SeekFrom::Start(at)).unwrap();
        file.write_all(&[(number >> 56) as u8; 8192]).unwrap();
    }
    file.sync_data().unwrap();
}

fn read(image: &File, range: Range) -> Vec<u8> {
    let mut bytes = vec![0; usize::try_from(range.length).unwrap()];
    image.read_exact_at(&mut bytes, range.offset).unwrap();
    bytes
}

#[test]
fn a_copy_of_marked_blocks_is_the_image_of_that_moment() {
    let volume = Volume::new("marks", 64 * MIB);
    let device = LoopDevice::under(&volume.data())
        .unwrap()
        .expect("a loop device");
    let written = Written::watch(device.minor().unwrap(), 64 * MIB).unwrap();
    device.settle().unwrap();
    let image = File::open(volume.image()).unwrap();
    let whole = |_: &Frozen| std::fs::read(volume.image()).unwrap();
    let mut copy = whole(&Frozen::new(&volume.data()).unwrap());
    let _ = written.take();
    for round in 0..20 {
        write_somewhere(&volume.data().join("file"), round, 50);
        std::fs::write(volume.data().join(format!("small{round}")), "x").unwrap();
        let frozen = Frozen::new(&volume.data()).unwrap();
        let taken = written.take();
        assert!(!taken.is_incomplete && !taken.ranges.is_empty());
        for range in taken.ranges {
            let at = usize::try_from(range.offset).unwrap();
            let bytes = read(&image, range);
            copy[at..at + bytes.len()].copy_from_slice(&bytes);
        }
        assert!(copy == whole(&frozen), "round {round}");
    }
}

#[test]
fn a_mount_that_lives_on_elsewhere_writes_no_more() {
    let volume = Volume::new("leak", 64 * MIB);
    let mut elsewhere = Command::new("unshare")
        .args([
            "--mount",
            "--propagation",
            "private",
            "sh",
            "-c",
            "echo; read line; echo more > \"$0\"",
        ])
        .arg(volume.data().join("late"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut begun = [0];
    std::io::Read::read_exact(elsewhere.stdout.as_mut().unwrap(), &mut begun).unwrap();
    std::fs::write(volume.data().join("kept"), "x").unwrap();
    volume.unmount();
    volume.mount();
    assert_eq!(std::fs::read(volume.data().join("kept")).unwrap(), b"x");
    drop(elsewhere.stdin.take());
    assert!(
        !elsewhere.wait().unwrap().success(),
        "its file system has ended"
    );
    assert!(!volume.data().join("late").exists());
    std::fs::write(volume.data().join("new"), "x").unwrap();
}

#[test]
fn writing_ends_at_once_and_the_next_mount_has_what_was_synced() {
    let volume = Volume::new("end", 64 * MIB);
    write_somewhere(&volume.data().join("synced"), 1, 1);
    let frozen = Frozen::new(&volume.data()).unwrap();
    image_disk::end_writing(&volume.data()).expect("also while it stands still");
    drop(frozen);
    assert!(std::fs::write(volume.data().join("late"), "x").is_err());
    // There is nothing left to sync it to.
    image_disk::unmount(&volume.image(), &volume.data()).unwrap_err();
    volume.mount();
    assert!(volume.data().join("synced").exists() && !volume.data().join("late").exists());
}

#[test]
#[ignore = "needs the capability SYS_RESOURCE, which not every root has"]
fn a_file_system_grows_while_it_is_in_use() {
    let volume = Volume::new("grow", 64 * MIB);
    let blocks = || rustix::fs::statfs(volume.data()).unwrap().f_blocks;
    let before = blocks();
    image_disk::grow(&volume.image(), &volume.data(), 256 * MIB).unwrap();
    assert!(blocks() > before * 3);
    image_disk::thaw(&volume.data()).expect("it does not stand still");
}

#[test]
fn fstrim_frees_space_unless_it_is_reserved() {
    let volume = Volume::new("trim", 64 * MIB);
    let used = || volume.image().metadata().unwrap().blocks() * 512;
    let trim = || Command::new("fstrim").arg(volume.data()).output().unwrap();
    let file = volume.data().join("file");
    write_somewhere(&file, 1, 1000);
    std::fs::remove_file(file).unwrap();
    volume.unmount();
    volume.mount();
    let before = used();
    trim();
    assert!(used() + MIB < before);

    volume.unmount();
    let mut reserve = Command::new("fallocate");
    reserve.args(["-l", "64M"]).arg(volume.image());
    assert!(reserve.status().unwrap().success());
    volume.mount();
    trim();
    assert!(used() >= 64 * MIB);
}
