//! rclone's volume plugin, with a local directory as its remote.

use skep_testkit::{ChildGuard, eventually};

use super::{docker, one_host};

#[test]
fn an_empty_volume_gets_the_images_files_and_docker_cp_reaches_it() {
    let lab = one_host();
    let host = &lab.hosts[0];
    let (remote, sockets) = (host.dir.join("remote"), host.exec_root().join("plugins"));
    for folder in [&remote, &sockets] {
        std::fs::create_dir_all(folder).unwrap();
    }
    let mut rclone = host.inside(skep_testkit::tool("conda/bin/rclone").to_str().unwrap());
    rclone
        .args(["serve", "docker", "--no-spec", "--socket-addr"])
        .arg(sockets.join("rclone.sock"));
    rclone
        .arg("--base-dir")
        .arg(host.dir.join("mounts"))
        .env("HOME", &host.dir);
    let _rclone = ChildGuard(rclone.spawn().unwrap());
    eventually("the plugin answers", || {
        let created = docker(
            host,
            &format!(
                "volume create -d rclone -o remote={} files",
                remote.display()
            ),
        );
        (created.code == 0).then_some(()).ok_or(created.stderr)
    });
    docker(host, "run --name base -w /data small:1 touch seed").ok();
    docker(host, "commit base db").ok();
    assert_eq!(
        docker(host, "run --name db -v files:/data db ls /data").ok(),
        "seed"
    );
    std::fs::write(host.dir.join("dump.sql"), "rows").unwrap();
    docker(
        host,
        &format!("cp {}/dump.sql db:/data/", host.dir.display()),
    )
    .ok();
    assert_eq!(
        std::fs::read_to_string(remote.join("dump.sql")).unwrap(),
        "rows"
    );
    assert!(remote.join("seed").exists());
}
