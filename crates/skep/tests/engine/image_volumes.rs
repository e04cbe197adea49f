//! Volumes of the driver `skep`: a file system in an image.

use std::path::PathBuf;
use std::process::Command;

use skep_engine::Phase;
use skep_objects::api::container::HostConfig;
use skep_objects::api::volume::{Volume, VolumeCreate};

use crate::engine::bench::{Bench, none};

async fn create(bench: &Bench, options: &[(&str, &str)]) -> Result<Volume, String> {
    let options = options
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let request = VolumeCreate {
        name: "db".to_owned(),
        driver: "skep".to_owned(),
        driver_opts: Some(options.collect()),
        ..VolumeCreate::default()
    };
    let created = bench.engine.volumes().create(request).await;
    created.map_err(|error| error.to_string())
}

fn with_volume() -> HostConfig {
    HostConfig {
        binds: Some(vec!["db:/db".to_owned()]),
        ..none()
    }
}

fn folder(bench: &Bench) -> PathBuf {
    bench.dir.path().join("data/volumes/db")
}

/// Loop devices that still have a file below the folder.
fn devices(bench: &Bench) -> String {
    let output = Command::new("losetup")
        .args(["-l", "-n", "-O", "BACK-FILE"])
        .output()
        .unwrap();
    let all = String::from_utf8(output.stdout).unwrap();
    let own = bench.dir.path().display().to_string();
    all.lines().filter(|line| line.contains(&own)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_system_of_its_own_outlives_the_daemon_and_leaves_nothing() {
    let bench = Bench::new().await;
    let volume = create(&bench, &[("size", "64m")]).await.unwrap();
    assert_eq!((&*volume.driver, &*volume.scope), ("skep", "local"));
    let new = bench.start("", "ls -A /db", with_volume()).await;
    assert_eq!(bench.whole_output(&new).await, "");
    bench.engine.remove(&new, Default::default()).await.unwrap();
    let script = "echo kept > /db/file; sleep 1000";
    let writer = bench.start("", script, with_volume()).await;
    let reader = bench
        .start("", "until cat /db/file; do sleep 0.1; done", with_volume())
        .await;
    assert!(bench.whole_output(&reader).await.ends_with("kept\n"));

    // The daemon was killed while the file system stood still.
    let data = folder(&bench).join("_data");
    let frozen = Command::new("fsfreeze").arg("-f").arg(&data).status();
    assert!(frozen.unwrap().success());
    let bench = bench.again().await;
    let later = bench
        .start("", "echo more >> /db/file; cat /db/file", with_volume())
        .await;
    assert_eq!(bench.whole_output(&later).await, "kept\nmore\n");
    bench.engine.kill(&writer, "").await.unwrap();
    bench.phase(&writer, Phase::Exited).await;

    let again = bench.start("", "cat /db/file", with_volume()).await;
    assert_eq!(bench.whole_output(&again).await, "kept\nmore\n");
    for id in [writer, reader, later, again] {
        bench.engine.remove(&id, Default::default()).await.unwrap();
    }
    bench.engine.volumes().remove("db", false).await.unwrap();
    assert!(!folder(&bench).exists());
    assert_eq!(devices(&bench), "");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_volume_that_is_there_changes_its_size_only_and_never_shrinks() {
    let bench = Bench::new().await;
    create(&bench, &[("size", "64m")]).await.unwrap();
    create(&bench, &[("size", "64m")]).await.unwrap();
    create(&bench, &[]).await.unwrap();
    for (option, expect) in [
        (("size", "32m"), "only its size can change, and only grow"),
        (("copies", "2"), "only its size can change, and only grow"),
    ] {
        let error = create(&bench, &[option]).await.unwrap_err();
        assert!(error.ends_with(expect), "{error}");
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_volume_grows_between_two_containers() {
    let bench = Bench::new().await;
    create(&bench, &[("size", "64m")]).await.unwrap();
    let writer = bench.start("", "echo kept > /db/file", with_volume()).await;
    bench.phase(&writer, Phase::Exited).await;
    let volume = create(&bench, &[("size", "256m")]).await.unwrap();
    assert_eq!(volume.options.unwrap()["size"], "256m");
    let script = "cat /db/file; busybox dd if=/dev/zero of=/db/large bs=1M count=150 2>/dev/null && echo fits";
    let reader = bench.start("", script, with_volume()).await;
    assert_eq!(bench.whole_output(&reader).await, "kept\nfits\n");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the capability SYS_RESOURCE, which not every root has"]
async fn a_volume_grows_while_a_container_has_it() {
    let bench = Bench::new().await;
    create(&bench, &[("size", "64m")]).await.unwrap();
    let script = "until busybox df -m /db | busybox awk '$2 > 150 || $3 > 150 {found = 1} END {exit !found}'; do sleep 0.1; done; echo grown";
    let id = bench.start("", script, with_volume()).await;
    create(&bench, &[("size", "256m")]).await.unwrap();
    assert_eq!(bench.whole_output(&id).await, "grown\n");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_one_host_cannot_give_is_refused_with_the_reason() {
    let bench = Bench::new().await;
    for (option, expect) in [
        (
            ("copies", "2"),
            "create db: a replicated volume requires a swarm service: create it on a manager, or mount it in a service",
        ),
        (
            ("size", "3"),
            "create db: option size=3: expected a size from 16m to 16t",
        ),
    ] {
        assert_eq!(create(&bench, &[option]).await.unwrap_err(), expect);
    }
    assert!(!folder(&bench).exists());
    bench.end().await;
}
