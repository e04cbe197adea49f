//! The daemon's own settings: flags, daemon.json, sockets, several daemons on one kernel.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use serde_json::json;
use skep_testkit::{Answer, Host, eventually, request};

use crate::hardship::{ask, hosts, import, run, state};

/// POSTs bytes that claim to be JSON.
pub fn post_json(host: &Host, path: &str, body: &[u8]) -> Answer {
    let mut stream = UnixStream::connect(host.socket()).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(30)))
        .unwrap();
    write!(
        stream,
        "POST {path} HTTP/1.1\r\nHost: skep\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n",
        body.len()
    )
    .unwrap();
    stream.write_all(body).unwrap();
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).unwrap();
    let text = String::from_utf8_lossy(&bytes).into_owned();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Answer {
        status,
        head: head.to_owned(),
        body: body.as_bytes().to_vec(),
    }
}

fn daemon(args: &[&str]) -> (Option<i32>, String) {
    // One that starts after all is ended, and its text tells.
    let mut command = Command::new("timeout");
    command.args(["20", env!("CARGO_BIN_EXE_skep"), "daemon"]);
    command.args(args).stdin(Stdio::null());
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    (
        output.status.code(),
        text + &String::from_utf8_lossy(&output.stdout),
    )
}

#[test]
fn what_starts_dockerd_starts_skep_and_what_is_unknown_does_not() {
    let unknown = daemon(&["--no-such-flag"]);
    assert_eq!(unknown.0, Some(125), "{}", unknown.1);
    assert!(
        unknown.1.starts_with("unknown flag: --no-such-flag"),
        "{}",
        unknown.1
    );
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    let roots = ["--data-root", &at("data"), "--exec-root", &at("run")];
    let host = ["--host", "tcp://127.0.0.1:0"];
    let clear = daemon(&[&roots[..], &host].concat());
    assert_eq!(clear.0, Some(1));
    assert!(
        clear
            .1
            .contains("refusing to serve tcp://127.0.0.1:0 without TLS"),
        "{}",
        clear.1
    );
    let group = format!("unix://{}", at("sock"));
    let group = daemon(&[&roots[..], &["--host", &group, "--group", "nosuchgroup"]].concat());
    assert!(
        group.1.contains("group nosuchgroup not found"),
        "{}",
        group.1
    );
    for unsafe_to_ignore in [
        "--userns-remap=nobody-here",
        "--storage-driver=zfs",
        "--storage-opt=overlay2.size=1G",
        "--rootless",
    ] {
        let refused = daemon(&[&roots[..], &[unsafe_to_ignore]].concat());
        assert_eq!(refused.0, Some(1), "{}", refused.1);
        let name = match unsafe_to_ignore.split('=').next().unwrap() {
            "--userns-remap" => "Can't create ID mappings: no user \"nobody-here\" on this host",
            name => name,
        };
        assert!(refused.1.contains(name), "{}", refused.1);
    }

    let mut lab = hosts(1);
    let idle = [
        "--containerd",
        "/x/y.sock",
        "--containerd-namespace",
        "n",
        "--containerd-plugins-namespace",
        "p",
        "--raw-logs",
        "--init-path=/bin/tini",
    ];
    lab.hosts[0].start_with(&idle).unwrap();
    let log = fs::read_to_string(lab.hosts[0].dir.join("daemon.log")).unwrap();
    for flag in idle.iter().filter(|flag| flag.starts_with("--")) {
        let name = flag.split('=').next().unwrap();
        let line = format!("does not apply to skep and is ignored setting=\"flag {name}\"");
        assert_eq!(log.matches(&line).count(), 1, "{line}\n{log}");
    }
}

#[test]
fn settings_of_the_daemon_reach_containers() {
    let mut lab = hosts(1);
    let flags = [
        "--no-new-privileges",
        "--init",
        "--default-ipc-mode",
        "shareable",
        "--default-cgroupns-mode",
        "host",
        "--default-ulimit",
        "nofile=123:456",
        "--default-shm-size",
        "8m",
        "--dns",
        "192.0.2.1",
        "--ip",
        "127.0.0.1",
        "--registry-mirror",
        "https://mirror.example",
    ];
    lab.hosts[0].start_with(&flags).unwrap();
    import(&lab.hosts[0]);
    let host = &lab.hosts[0];
    run(
        host,
        "set",
        json!({"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}}),
    );
    let info = ask(host, "GET", "/info", None, 200);
    assert_eq!(
        info["RegistryConfig"]["Mirrors"],
        json!(["https://mirror.example/"])
    );
    let says = |command: &str| host.docker(&["exec", "set", "sh", "-c", command]).ok();
    assert!(says("cat /proc/1/status").contains("NoNewPrivs:\t1"));
    assert!(
        says("cat /proc/1/cmdline").contains("init"),
        "{}",
        says("cat /proc/1/cmdline")
    );
    assert!(says("cat /proc/1/limits").contains("123                  456"));
    assert!(says("cat /etc/resolv.conf").contains("192.0.2.1"));
    let shm = says("busybox df -k /dev/shm");
    assert!(shm.contains(" 8192 "), "{shm}");
    // Who joins sees the same memory, and nothing of it is left behind.
    run(host, "guest", json!({"IpcMode": "container:set"}));
    says("echo word > /dev/shm/note");
    let told = host.docker(&["exec", "guest", "cat", "/dev/shm/note"]);
    assert_eq!(told.ok(), "word");
    let shown = ask(host, "GET", "/containers/set/json", None, 200);
    assert_eq!(shown["HostConfig"]["IpcMode"], "shareable");
    assert_eq!(shown["HostConfig"]["CgroupnsMode"], "host");
    assert_eq!(
        shown["NetworkSettings"]["Ports"]["80/tcp"][0]["HostIp"],
        "127.0.0.1"
    );
    ask(host, "POST", "/containers/set/restart?t=0", None, 204);
    assert_eq!(says("ls /dev/shm"), "", "a new run has new memory");
    ask(host, "DELETE", "/containers/guest?force=1", None, 204);
    ask(host, "DELETE", "/containers/set?force=1", None, 204);
    crate::hardship::assert_no_leaks(&mut lab);
}

#[test]
fn the_socket_is_for_its_owner_and_group_only() {
    let mut lab = hosts(1);
    lab.hosts[0].start_with(&["--group", "65533"]).unwrap();
    let meta = fs::metadata(lab.hosts[0].socket()).unwrap();
    assert_eq!(meta.permissions().mode() & 0o7777, 0o660);
    assert_eq!((meta.uid(), meta.gid()), (0, 65533));
    let socket = lab.hosts[0].socket();
    let nobody = Command::new("setpriv")
        .args(["--reuid=65534", "--regid=65534", "--clear-groups", "docker"])
        .args(["--host", &format!("unix://{}", socket.display()), "info"])
        .env("HOME", "/tmp")
        .output()
        .expect("setpriv (Debian: util-linux)");
    let text = String::from_utf8_lossy(&nobody.stderr).to_lowercase();
    assert!(
        !nobody.status.success() && text.contains("permission denied"),
        "{text}"
    );
}

/// Two daemons in one network namespace, each a swarm of its own.
#[test]
fn two_daemons_share_a_network_namespace() {
    let mut lab = hosts(1);
    lab.hosts[0].start().unwrap();
    import(&lab.hosts[0]);
    let host = &lab.hosts[0];
    let second = host.dir.join("second");
    fs::create_dir(&second).unwrap();
    let socket = second.join("skep.sock");
    let log = fs::File::create(second.join("log")).unwrap();
    let mut child = host
        .inside(env!("CARGO_BIN_EXE_skep"))
        .arg("daemon")
        .arg("--data-root")
        .arg(second.join("data"))
        .arg("--exec-root")
        .arg(second.join("run"))
        .args(["--host", &format!("unix://{}", socket.display())])
        .args(["--fixed-cidr", "10.99.0.0/24"])
        .args(["--cgroup-parent", &format!("{}-second", host.cgroup())])
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap();
    let shared = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| share(host, &socket)));
    let pid = nix::unistd::Pid::from_raw(i32::try_from(child.id()).unwrap());
    kill(pid, Signal::SIGTERM).unwrap();
    child.wait().unwrap();
    if let Err(panic) = shared {
        eprintln!(
            "--- log of the second\n{}",
            fs::read_to_string(second.join("log")).unwrap()
        );
        std::panic::resume_unwind(panic);
    }
    ask(
        &lab.hosts[0],
        "DELETE",
        "/containers/one?force=1",
        None,
        204,
    );
}

fn share(host: &Host, socket: &Path) {
    let other = |method: &str, path: &str, body: Option<&serde_json::Value>| {
        request(socket, method, path, body).map_err(|error| error.to_string())
    };
    eventually("the second answers", || {
        other("GET", "/_ping", None).map(drop)
    });
    run(host, "one", json!({}));
    let listed = other("GET", "/containers/json?all=1", None).unwrap();
    assert_eq!(
        listed.json(),
        json!([]),
        "what the first has is not the second's"
    );
    let bridge = other("GET", "/networks/bridge", None).unwrap().text();
    let is_right = bridge.contains("\"10.99.0.0/24\"") && bridge.contains("\"10.99.0.1\"");
    assert!(is_right, "{bridge}");
    let init = |port: u16, data: u16| {
        json!({
            "ListenAddr": format!("0.0.0.0:{port}"), "AdvertiseAddr": format!("{}:{port}", host.address),
            "DataPathPort": data, "Spec": {},
        })
    };
    ask(host, "POST", "/swarm/init", Some(init(2377, 4789)), 200);
    let answer = other("POST", "/swarm/init", Some(&init(2378, 4790))).unwrap();
    assert_eq!(answer.status, 200, "{}", answer.text());
    let nodes = other("GET", "/nodes", None).unwrap().json();
    assert_eq!(nodes.as_array().map(Vec::len), Some(1), "{nodes}");
    assert_eq!(
        ask(host, "GET", "/nodes", None, 200)
            .as_array()
            .map(Vec::len),
        Some(1)
    );
    let left = other("POST", "/swarm/leave?force=1", None).unwrap();
    assert_eq!(left.status, 200, "{}", left.text());
    assert_eq!(state(host, "one")["Running"], true);
    ask(host, "POST", "/swarm/leave?force=1", None, 200);
}
