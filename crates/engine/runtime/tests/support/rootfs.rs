//! A root file system made from busybox.

use std::fs;
use std::path::Path;

pub fn make_rootfs(root: &Path) {
    for dir in ["bin", "dev", "etc", "proc", "sys", "tmp", "home/user"] {
        fs::create_dir_all(root.join(dir)).unwrap();
    }
    let busybox = ["/bin/busybox", "/usr/bin/busybox"]
        .into_iter()
        .find(|p| Path::new(p).exists());
    let busybox = busybox.expect("install busybox-static");
    if fs::hard_link(busybox, root.join("bin/busybox")).is_err() {
        fs::copy(busybox, root.join("bin/busybox")).unwrap();
    }
    for name in [
        "sh", "true", "false", "cat", "echo", "sleep", "id", "ls", "mount", "mkdir", "mknod",
        "hostname", "stat", "tty", "stty", "pwd", "env", "kill", "head", "dd", "yes", "grep", "ps",
        "touch", "readlink", "ip", "dmesg", "unshare", "chroot", "wc", "sysctl", "umount", "rm",
        "seq", "date", "test", "ulimit", "od", "tr", "sort", "cut", "uname", "ionice", "awk",
    ] {
        let _ = std::os::unix::fs::symlink("busybox", root.join("bin").join(name));
    }
    fs::write(
        root.join("etc/passwd"),
        "root:x:0:0:root:/root:/bin/sh\nuser:x:1000:1000::/home/user:/bin/sh\n",
    )
    .unwrap();
    fs::write(root.join("etc/group"), "root:x:0:\nuser:x:1000:\n").unwrap();
}
