//! Plain volumes that are in use: the warning, mapped files, long paths, and the container of the hooks.

use std::time::Duration;

use super::{Site, busybox, content, restored, status};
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

#[test]
fn only_a_volume_that_is_written_to_during_its_backup_gets_a_warning() {
    let site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    sh(
        host,
        "skep run -d --init --name app -v data:/data busybox sh -c 'mkdir /data/sub; sleep 1000'",
    )
    .ok();
    std::thread::sleep(Duration::from_millis(300));
    assert!(
        !sh(host, "skep volume backup data 2>&1")
            .ok()
            .contains("WARNING")
    );
    sh(
        host,
        "skep exec -d app sh -c 'while :; do date >/data/sub/log; done'",
    )
    .ok();
    assert_has(
        &sh(host, "skep volume backup data 2>&1").ok(),
        "WARNING: sub/log was written to",
    );
    assert!(status(host, "data")["Warning"].is_string());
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
