//! Containers that have ids of their own: their root is nobody on the host.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::net::UnixListener;

use futures::StreamExt;
use skep_engine::{ArchivePutOptions, Phase};
use skep_image::archive::{IdRange, OwnerMap};
use skep_objects::api::container::HostConfig;
use skep_objects::api::exec::{ExecCreate, ExecStart};
use tokio::io::AsyncReadExt;

use crate::engine::bench::{Bench, none, shell};

const FIRST: u32 = 300_000;

async fn remapped() -> Bench {
    let stopped = Bench::new().await.gone().await;
    // Whoever is nobody here has to get to his files.
    let open = std::fs::Permissions::from_mode(0o711);
    std::fs::set_permissions(stopped.dir.path(), open).unwrap();
    let range = IdRange {
        inside: 0,
        outside: FIRST,
        count: 65_536,
    };
    let map = OwnerMap {
        uids: vec![range],
        gids: vec![range],
    };
    stopped.back_with(|config| config.remap = Some(map)).await
}

/// What a command in a running container says.
async fn exec(bench: &Bench, id: &str, script: &str) -> String {
    let request = ExecCreate {
        cmd: Some(["sh", "-c", script].map(str::to_owned).into()),
        attach_stdout: true,
        attach_stderr: true,
        ..ExecCreate::default()
    };
    let exec = bench.engine.exec_create(id, request).await.unwrap();
    let start = ExecStart::default();
    let attached = bench.engine.exec_start(&exec, &start).await.unwrap();
    let output = attached.unwrap().output;
    let pieces: Vec<_> = output
        .map(|piece| piece.unwrap().1.to_vec())
        .collect()
        .await;
    String::from_utf8(pieces.concat()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn its_files_are_its_own_and_the_host_s_are_not() {
    let bench = remapped().await;
    let outside = bench.dir.path().join("outside");
    std::fs::create_dir(&outside).unwrap();
    std::fs::write(outside.join("secret"), "of root").unwrap();
    let closed = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(outside.join("secret"), closed).unwrap();
    let host = HostConfig {
        binds: Some(vec![
            "vol1:/data".to_owned(),
            format!("{}:/outside", outside.display()),
        ]),
        ..none()
    };
    let script = "id -u; cat /data/seed; echo a > /data/new; echo b > /etc/new; \
        echo opened > /dev/stdout; echo more >> /etc/hosts && echo hosts; \
        cat /outside/secret 2>/dev/null || echo refused; stat -c %u /data/seed /etc/passwd /outside";
    let id = bench.create(shell(script), host).await;
    bench.engine.start(&id).await.unwrap();
    let output = bench.whole_output(&id).await;
    let expect = "0\nfrom the image\nopened\nhosts\nrefused\n0\n0\n65534\n";
    assert_eq!(output, expect);
    // On disk they have the owners that the container knows.
    let data = bench.dir.path().join("data");
    for file in [
        data.join("volumes/vol1/_data/new"),
        data.join("containers").join(&id).join("upper/etc/new"),
    ] {
        assert_eq!(std::fs::metadata(&file).unwrap().uid(), 0, "{file:?}");
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_and_execs_know_who_is_who() {
    let bench = remapped().await;
    let id = bench.start("runs", "sleep 100", none()).await;
    let pid = bench.engine.inspect(&id, false).await.unwrap().state.pid;
    let process = std::fs::metadata(format!("/proc/{pid}")).unwrap();
    assert_eq!((process.uid(), process.gid()), (FIRST, FIRST));

    let file = bench.dir.path().join("file");
    std::fs::write(&file, "copied\n").unwrap();
    chown(&file, Some(33), Some(44)).unwrap();
    let mut tar = tar::Builder::new(Vec::new());
    tar.append_path_with_name(&file, "in").unwrap();
    let body = Box::new(std::io::Cursor::new(tar.into_inner().unwrap()));
    let options = ArchivePutOptions::default();
    let put = bench.engine.archive_put(&id, "/tmp", options, body).await;
    put.unwrap();
    let seen = exec(
        &bench,
        &id,
        "id -u; stat -c %u:%g /tmp/in; echo out > /dev/stdout",
    )
    .await;
    assert_eq!(seen, "0\n33:44\nout\n");

    let (_, mut reader) = bench.engine.archive_get(&id, "/tmp/in").await.unwrap();
    let mut tar = Vec::new();
    reader.read_to_end(&mut tar).await.unwrap();
    let mut archive = tar::Archive::new(&tar[..]);
    let entry = archive.entries().unwrap().next().unwrap().unwrap();
    let owner = (entry.header().uid().unwrap(), entry.header().gid().unwrap());
    assert_eq!(owner, (33, 44));
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_socket_is_mounted_again_in_a_user_namespace() {
    let bench = remapped().await;
    let socket = bench.dir.path().join("api.sock");
    drop(UnixListener::bind(&socket).unwrap());
    let host = HostConfig {
        binds: Some(vec![format!("{}:/api.sock:ro", socket.display())]),
        ..none()
    };
    let id = bench.start("client", "sleep 100", host).await;
    std::fs::remove_file(&socket).unwrap();
    let _listener = UnixListener::bind(&socket).unwrap();
    let links = "stat -c %h /api.sock";
    assert_eq!(exec(&bench, &id, links).await, "0\n");
    bench.engine.remount_sockets(vec![socket]).await;
    assert_eq!(exec(&bench, &id, links).await, "1\n");
    let mounts = exec(&bench, &id, "grep /api.sock /proc/mounts").await;
    assert!(
        mounts.lines().count() == 1 && mounts.contains(" ro,"),
        "{mounts}"
    );
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_asks_for_the_host_s_ids_has_them() {
    let bench = remapped().await;
    let host = HostConfig {
        userns_mode: "host".to_owned(),
        ..none()
    };
    let id = bench.start("own", "sleep 100", host).await;
    let pid = bench.engine.inspect(&id, false).await.unwrap().state.pid;
    let process = std::fs::metadata(format!("/proc/{pid}")).unwrap();
    assert_eq!(process.uid(), 0);
    bench.phase(&id, Phase::Running).await;
    bench.end().await;
}
