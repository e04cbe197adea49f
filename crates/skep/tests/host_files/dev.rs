//! A bind mount at or below `/dev` is left unchanged. The tests bind a copy of `/dev`, never the machine's own.

use std::path::Path;
use std::process::Command;

use super::{docker, enable_plugin, one_host};

fn make_dev(dev: &Path) {
    std::fs::create_dir_all(dev.join("pts")).unwrap();
    for (name, numbers) in [
        ("null", ["1", "3"]),
        ("urandom", ["1", "9"]),
        ("ptmx", ["5", "2"]),
        ("pts/ptmx", ["5", "2"]),
    ] {
        let mut mknod = Command::new("mknod");
        mknod.arg(dev.join(name)).arg("c").args(numbers);
        assert!(mknod.status().unwrap().success(), "{name}");
    }
}

/// Path, type, inode, mode and time of the last change of everything in a directory.
fn listing(dir: &Path) -> String {
    let mut find = Command::new("find");
    let output = find
        .arg(dir)
        .args(["-printf", "%P %y %i %m %C@\n"])
        .output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

#[test]
fn a_bound_dev_is_left_unchanged_by_containers_and_plugins() {
    let lab = one_host();
    let host = &lab.hosts[0];
    let copy = host.dir.join("dev");
    make_dev(&copy);
    let before = listing(&copy);
    assert!(before.contains("\nptmx c "), "{before}");
    let dev = copy.display();
    let run = |flags: &str, command: &str| {
        let said = docker(
            host,
            &format!("run --rm --network none {flags} small {command}"),
        )
        .ok();
        assert_eq!(listing(&copy), before, "{flags}");
        said
    };
    for flags in [
        format!("-v {dev}:/dev"),
        format!("-v {dev}:/dev:ro"),
        format!("--mount type=bind,src={dev},dst=/dev/ --privileged"),
    ] {
        assert_eq!(run(&flags, "ls /dev"), "null\nptmx\npts\nurandom");
        assert_eq!(
            run(
                &flags,
                "grep -c -e /dev/shm -e /dev/mqueue -e /dev/pts -e ^proc./proc.proc /proc/mounts"
            ),
            "1"
        );
    }
    // Below /dev, the bound file takes the place of the default node.
    let below = format!("-v {dev}/urandom:/dev/random -v {dev}/pts:/dev/pts");
    assert_eq!(
        run(&below, "stat -c %t:%T /dev/random /dev/zero"),
        "1:9\n1:5"
    );
    let occupied = format!("-v {dev}:/dev/host --device {dev}/null:/dev/host/urandom");
    assert_eq!(run(&occupied, "stat -c %t:%T /dev/host/urandom"), "1:9");

    enable_plugin(host, &copy, "/dev/");
    assert_eq!(listing(&copy), before);
}
