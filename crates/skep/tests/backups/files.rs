//! Plain volumes that are in use: one instant, mapped files, long paths, and the container of the hooks.

use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{Site, busybox, content, restored};
use crate::operations::{assert_has, sh};

/// Changes a mapped page, waits for a backup, and changes it again. The second write alone changes none of the file's times.
const MAPPED_WRITES: &str = r#"
import mmap, subprocess, sys, time
with open(sys.argv[1], "r+b") as file:
    page = mmap.mmap(file.fileno(), 0)
    page[0:3] = b"one"
    time.sleep(3)
    subprocess.run(sys.argv[2:], check=True)
    page[0:3] = b"two"
    page.flush()
"#;

#[test]
fn a_change_through_mmap_is_in_the_next_backup() {
    let site = Site::new(1);
    let host = site.host(0);
    sh(host, "skep volume create data").ok();
    let file = content(host, "data").join("file");
    std::fs::write(&file, "old").unwrap();
    let (file, program) = (file.to_str().unwrap(), host.program.to_str().unwrap());
    let words = [
        "-c",
        MAPPED_WRITES,
        file,
        program,
        "volume",
        "backup",
        "data",
    ];
    host.run_client("python3", &words).ok();
    sh(host, "skep volume backup data").ok();
    assert_eq!(restored(host, "--from data"), "two");
}

#[test]
fn a_path_that_is_longer_than_the_kernel_accepts_is_restored() {
    let site = Site::new(1);
    let host = site.host(0);
    let at_the_bottom = |volume: &str, line: &str| {
        let script = format!(
            "import os\nos.chdir({:?})\nfor _ in range(50):\n  os.makedirs('d' * 200, exist_ok=True); os.chdir('d' * 200)\n{line}",
            content(host, volume)
        );
        host.run_client("python3", &["-c", &script]).ok()
    };
    sh(host, "skep volume create data").ok();
    at_the_bottom(
        "data",
        "open('file', 'w').write('deep'); os.chmod('file', 0o640); os.link('file', 'link')",
    );
    // The second restore also removes such a path.
    sh(host, "skep volume backup data; skep volume restore --from data copy; skep volume restore --from data copy").ok();
    let shown =
        "print(open('link').read(), oct(os.stat('file').st_mode), os.stat('file').st_nlink)";
    assert_eq!(at_the_bottom("copy", shown), "deep 0o100640 2");
}

/// Writes one counter to `a`, and then to `sub/z`. At any instant they differ by one at most.
const COUNTER: &str = "mkdir /data/sub; dd if=/dev/urandom of=/data/m bs=1M count=30; n=0; \
    while :; do n=$((n+1)); echo $n >/data/new; mv /data/new /data/a; echo $n >/data/new; mv /data/new /data/sub/z; done";

#[test]
fn a_backup_is_of_one_instant_or_fails() {
    let site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    sh(
        host,
        &format!("skep run -d --init --name app -v data:/data busybox sh -c '{COUNTER}'"),
    )
    .ok();
    sh(
        host,
        "skep exec app sh -c 'until [ -e /data/sub/z ]; do sleep 0.1; done'",
    )
    .ok();
    sh(
        host,
        "skep volume backup data && skep volume restore --from data copy",
    )
    .ok();
    let restored = sh(
        host,
        "skep run --rm -v copy:/data busybox cat /data/a /data/sub/z",
    )
    .ok();
    let counts = Vec::from_iter(restored.lines().map(|line| line.parse::<u64>().unwrap()));
    assert!(matches!(counts[0] - counts[1], 0 | 1), "{counts:?}");
    sh(host, "skep exec app true").ok();

    // A process of the host is not paused.
    let log = host.data_root().join("volumes/data/_data/log");
    let is_over = AtomicBool::new(false);
    let refusal = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut file = std::fs::File::create(&log).unwrap();
            file.set_len(20 << 20).unwrap();
            while !is_over.load(Ordering::Relaxed) {
                file.write_all(&[1; 100]).unwrap();
                std::thread::sleep(Duration::from_micros(100));
            }
        });
        let made = sh(host, "skep volume backup data");
        is_over.store(true, Ordering::Relaxed);
        made
    });
    assert_has(&refusal.refused(), "kept as inconsistent");
    assert_has(
        &sh(host, "skep volume backups --volume data").ok(),
        "inconsistent",
    );
    let refusal = sh(host, "skep volume restore --from data other").refused();
    assert_has(&refusal, "is inconsistent");
    assert_has(&refusal, "the last complete one is");
}

#[test]
fn hooks_run_in_the_writer_and_their_error_names_it() {
    let site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    let hook = "--label 'skep.backup=@every 8760h' --label 'skep.backup.before=echo $ROLE; false'";
    let start =
        "skep run -d --init -e ROLE=$name --name $name -v data:/data:$mode busybox sleep 1000";
    let script = format!(
        "skep volume create {hook} data; name=reader mode=ro; {start}; sleep 1; name=writer mode=rw; {start}"
    );
    sh(host, &script).ok();
    assert_has(
        &sh(host, "skep volume backup data").refused(),
        "failed in writer: it ended with code 1: writer",
    );
}
