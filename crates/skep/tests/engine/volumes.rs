//! Volumes and binds beyond a plain directory: devices, parts, what of the host they show.

use skep_engine::{CreateContainer, Phase};
use skep_objects::ErrorKind;
use skep_objects::api::container::{BindOptions, HostConfig, Mount, VolumeOptions};
use skep_objects::api::volume::VolumeCreate;

use crate::engine::bench::{Bench, none, shell};

fn with(mounts: Vec<Mount>) -> HostConfig {
    HostConfig {
        mounts: Some(mounts),
        ..none()
    }
}

fn binds(list: &[&str]) -> HostConfig {
    HostConfig {
        binds: Some(list.iter().map(|bind| (*bind).to_owned()).collect()),
        ..none()
    }
}

async fn volume(bench: &Bench, name: &str, options: [(&str, &str); 3]) {
    let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let request = VolumeCreate {
        name: name.to_owned(),
        driver_opts: Some(options.into_iter().collect()),
        ..VolumeCreate::default()
    };
    bench.engine.volumes().create(request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_with_one_volume_in_memory_share_it() {
    let bench = Bench::new().await;
    let tmpfs = [
        ("type", "tmpfs"),
        ("device", "tmpfs"),
        ("o", "size=1m,mode=755"),
    ];
    volume(&bench, "memory", tmpfs).await;
    let host = binds(&["memory:/m"]);
    let writer = bench
        .start("", "echo shared > /m/file; sleep 1000", host.clone())
        .await;
    let script = "until cat /m/file; do sleep 0.1; done; grep ' /m ' /proc/mounts";
    let reader = bench.start("", script, host.clone()).await;
    let output = bench.whole_output(&reader).await;
    let expect = "shared\ntmpfs /m tmpfs rw,relatime,size=1024k,mode=755";
    assert!(output.contains(expect), "{output}");

    // It outlives the daemon, and goes with the last who ran with it.
    let bench = bench.again().await;
    let reader = bench.start("", "cat /m/file", host.clone()).await;
    assert_eq!(bench.whole_output(&reader).await, "shared\n");
    bench.engine.kill(&writer, "").await.unwrap();
    let later = bench.start("", "ls -A /m | grep -c .", host).await;
    assert_eq!(bench.whole_output(&later).await, "0\n");
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_cannot_be_mounted_fails_the_start_and_tells_why() {
    let bench = Bench::new().await;
    let remote = [
        ("type", "no-such-fs"),
        ("device", "//127.0.0.1/x"),
        ("o", "password=secret,ro"),
    ];
    volume(&bench, "far", remote).await;
    let id = bench.create(shell("true"), binds(&["far:/far"])).await;
    let error = bench.engine.start(&id).await.unwrap_err();
    let data = bench.dir.path().join("data/volumes/far/_data");
    let data = data.display();
    let expect = format!(
        "error while mounting volume '{data}': failed to mount local volume: mount //127.0.0.1/x:{data}, flags: 0x1, data: password=********: no such device"
    );
    assert_eq!(
        (error.kind(), error.to_string()),
        (ErrorKind::Internal, expect)
    );
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_part_of_a_volume_gets_what_the_image_has() {
    let bench = Bench::new().await;
    let id = bench.start("", "mkdir /v/sub", binds(&["v1:/v"])).await;
    bench.phase(&id, Phase::Exited).await;
    let part = |no_copy| {
        with(vec![Mount {
            kind: "volume".to_owned(),
            source: "v1".to_owned(),
            target: "/data".to_owned(),
            volume_options: Some(VolumeOptions {
                subpath: "sub".to_owned(),
                no_copy,
                ..VolumeOptions::default()
            }),
            ..Mount::default()
        }])
    };
    for (no_copy, expect) in [(true, "0\n"), (false, "1\n")] {
        let id = bench
            .start("", "ls /data | grep -c seed", part(no_copy))
            .await;
        assert_eq!(bench.whole_output(&id).await, expect);
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_sees_the_daemon_s_directories_holds_nothing_of_others() {
    let bench = Bench::new().await;
    let root = bench.dir.path().join("data").display().to_string();
    let explicit = |propagation: &str| {
        with(vec![Mount {
            kind: "bind".to_owned(),
            source: root.clone(),
            target: "/host".to_owned(),
            bind_options: Some(BindOptions {
                propagation: propagation.to_owned(),
                ..BindOptions::default()
            }),
            ..Mount::default()
        }])
    };
    let short = |options: &str| binds(&[&format!("{root}:/host{options}")]);
    for host in [short(""), short(":ro"), explicit("")] {
        let id = bench.create(shell("test -d /host/containers"), host).await;
        let inspect = bench.engine.inspect(&id, false).await.unwrap();
        assert_eq!(inspect.mounts[0].propagation, "rslave");
        // Also where the host's mounts let nothing through.
        bench.engine.start(&id).await.unwrap();
        bench.phase(&id, Phase::Exited).await;
        let state = bench.engine.inspect(&id, false).await.unwrap().state;
        assert_eq!(state.exit_code, 0);
    }
    for bad in ["private", "rprivate", "slave", "shared"] {
        for host_config in [short(&format!(":{bad}")), explicit(bad)] {
            let request = CreateContainer {
                config: shell("true"),
                host_config,
                ..CreateContainer::default()
            };
            let error = bench.engine.create_container(request).await.unwrap_err();
            let expect = "must use either propagation mode \"rslave\" or \"rshared\"";
            assert!(error.to_string().contains(expect), "{error}");
            assert_eq!(error.kind(), ErrorKind::InvalidArgument);
        }
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn options_of_another_type_of_mount_are_refused() {
    let bench = Bench::new().await;
    let mount = |kind: &str, source: &str| Mount {
        kind: kind.to_owned(),
        source: source.to_owned(),
        target: "/m".to_owned(),
        ..Mount::default()
    };
    let subpath = VolumeOptions {
        subpath: "x".to_owned(),
        ..VolumeOptions::default()
    };
    for (mount, field) in [
        (
            Mount {
                volume_options: Some(subpath),
                ..mount("bind", "/tmp")
            },
            "VolumeOptions",
        ),
        (
            Mount {
                bind_options: Some(BindOptions::default()),
                ..mount("volume", "v1")
            },
            "BindOptions",
        ),
        (
            Mount {
                bind_options: Some(BindOptions::default()),
                ..mount("tmpfs", "")
            },
            "BindOptions",
        ),
    ] {
        let expect = format!(
            "invalid mount config for type \"{}\": field {field} must not be specified",
            mount.kind
        );
        let request = CreateContainer {
            config: shell("true"),
            host_config: with(vec![mount]),
            ..CreateContainer::default()
        };
        let error = bench.engine.create_container(request).await.unwrap_err();
        assert_eq!(error.to_string(), expect);
    }
    bench.end().await;
}
