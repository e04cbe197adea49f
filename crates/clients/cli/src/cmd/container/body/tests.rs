//! Command lines, and what of them is in the body.

use super::*;

fn body(line: &str) -> Result<Value, CliError> {
    let run = crate::cmd::container::COMMANDS
        .iter()
        .find(|command| command.path == "container run")
        .unwrap();
    let words = shell_words::split(line).unwrap();
    let matches = crate::grammar::parse(run, "run", &words).unwrap();
    let context = crate::root_flags::open_context(&Matches::default()).unwrap();
    create_body(&context, &matches, matches.flag("detach"))
}

/// Each pointer must have its value in the body of the line.
fn check(line: &str, expected: &[(&str, Value)]) {
    let body = body(line).unwrap();
    for (pointer, value) in expected {
        assert_eq!(body.pointer(pointer), Some(value), "{line}: {pointer}");
    }
}

#[test]
fn streams_are_attached_unless_detached() {
    check(
        "--rm busybox:latest echo hi",
        &[
            ("/AttachStdout", true.into()),
            ("/AttachStdin", false.into()),
            ("/Cmd", json!(["echo", "hi"])),
            ("/Entrypoint", Value::Null),
            ("/HostConfig/AutoRemove", true.into()),
            ("/HostConfig/NetworkMode", "default".into()),
            ("/HostConfig/MemorySwappiness", (-1).into()),
            ("/HostConfig/RestartPolicy/Name", "no".into()),
        ],
    );
    check(
        "-dit busybox",
        &[
            ("/AttachStdout", false.into()),
            ("/OpenStdin", true.into()),
            ("/StdinOnce", false.into()),
        ],
    );
    check(
        "-i busybox",
        &[("/AttachStdin", true.into()), ("/StdinOnce", true.into())],
    );
    check(
        "-a stderr busybox",
        &[
            ("/AttachStdout", false.into()),
            ("/AttachStderr", true.into()),
        ],
    );
}

#[test]
fn ports_become_bindings_and_exposed_ports() {
    check(
        "-p 127.0.0.1:8111:80 -p 9000-9001:90-91/udp --expose 70 nginx",
        &[
            (
                "/HostConfig/PortBindings/80~1tcp",
                json!([{"HostIp": "127.0.0.1", "HostPort": "8111"}]),
            ),
            (
                "/HostConfig/PortBindings/91~1udp",
                json!([{"HostIp": "", "HostPort": "9001"}]),
            ),
            ("/ExposedPorts/70~1tcp", json!({})),
            ("/ExposedPorts/80~1tcp", json!({})),
        ],
    );
    assert!(body("-p x:80 nginx").is_err());
}

#[test]
fn resources_and_limits_keep_their_units() {
    check(
        "-m 64m --cpus 1.5 --pids-limit 9 --ulimit nofile=10:20 --restart on-failure:3 --shm-size 1m nginx",
        &[
            ("/HostConfig/Memory", (64 << 20).into()),
            ("/HostConfig/NanoCpus", 1_500_000_000.into()),
            ("/HostConfig/PidsLimit", 9.into()),
            (
                "/HostConfig/Ulimits/0",
                json!({"Name": "nofile", "Hard": 20, "Soft": 10}),
            ),
            (
                "/HostConfig/RestartPolicy",
                json!({"Name": "on-failure", "MaximumRetryCount": 3}),
            ),
            ("/HostConfig/ShmSize", (1 << 20).into()),
        ],
    );
}

#[test]
fn volumes_devices_and_temporary_files_have_their_places() {
    check(
        "-v /a:/b:ro -v /c --tmpfs /t:size=1m --device /dev/null:/dev/x:r nginx",
        &[
            ("/HostConfig/Binds", json!(["/a:/b:ro"])),
            ("/Volumes", json!({"/c": {}})),
            ("/HostConfig/Tmpfs", json!({"/t": "size=1m"})),
            (
                "/HostConfig/Devices/0",
                json!({"PathOnHost": "/dev/null", "PathInContainer": "/dev/x", "CgroupPermissions": "r"}),
            ),
        ],
    );
}

#[test]
fn the_first_network_takes_the_flags_about_addresses() {
    check(
        "--network front --ip 10.0.0.9 --network-alias web --network name=back,alias=db nginx",
        &[
            ("/HostConfig/NetworkMode", "front".into()),
            (
                "/NetworkingConfig/EndpointsConfig/front/IPAMConfig",
                json!({"IPv4Address": "10.0.0.9"}),
            ),
            (
                "/NetworkingConfig/EndpointsConfig/front/Aliases",
                json!(["web"]),
            ),
            (
                "/NetworkingConfig/EndpointsConfig/back/Aliases",
                json!(["db"]),
            ),
        ],
    );
}

#[test]
fn contradictions_are_refused() {
    for line in [
        "--rm --restart always x",
        "--no-healthcheck --health-cmd true x",
        "--device a:b:c:d x",
    ] {
        assert!(body(line).is_err(), "{line}");
    }
}
