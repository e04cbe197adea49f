//! Containers, tasks and plugins that bind-mount the API socket reach every later daemon through it.

use std::os::fd::OwnedFd;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;

use skep_testkit::{Cluster, Host, eventually, request};

use super::{docker, enable_plugin, import_image, one_host};

/// Without symbolic links, so that it stays inside `/proc/PID/root`.
const TARGET: &str = "/run/api.sock";

fn pid_of(host: &Host, container: &str) -> String {
    docker(host, &format!("inspect -f {{{{.State.Pid}}}} {container}")).ok()
}

/// The options of each mount at [`TARGET`] of a process.
fn mounts_of(pid: &str) -> Vec<String> {
    let table = std::fs::read_to_string(format!("/proc/{pid}/mountinfo")).unwrap();
    let rows = table.lines().map(|row| row.split(' ').collect::<Vec<_>>());
    let rows = rows.filter(|row| row[4] == TARGET);
    rows.map(|row| row[5].to_owned()).collect()
}

#[track_caller]
fn assert_connected(pid: &str) {
    let socket = PathBuf::from(format!("/proc/{pid}/root{TARGET}"));
    assert_eq!(request(&socket, "GET", "/_ping", None).unwrap().status, 200);
}

/// Starts the daemon as systemd does, with its listening socket as descriptor 3.
fn start_activated(host: &mut Host, socket: &UnixListener) {
    let script = r#"LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&0 </dev/null >>"$0" 2>&1"#;
    let mut command = host.inside("sh");
    command
        .args(["-c", script])
        .arg(host.dir.join("daemon.log"))
        .args([env!("CARGO_BIN_EXE_skep"), "daemon"])
        .args(["--host", &host.docker_host()])
        .args(["--cgroup-parent", host.cgroup()])
        .arg("--data-root")
        .arg(host.data_root())
        .arg("--exec-root")
        .arg(host.exec_root())
        .arg("--pidfile")
        .arg(host.dir.join("skep.pid"))
        .stdin(OwnedFd::from(socket.try_clone().unwrap()));
    host.await_daemon(command.spawn().unwrap()).unwrap();
}

#[test]
fn containers_and_plugins_keep_a_working_socket_with_and_without_socket_activation() {
    let mut lab = one_host();
    let host = &mut lab.hosts[0];
    let socket = host.socket();
    let link = host.dir.join("link.sock");
    std::os::unix::fs::symlink(&socket, &link).unwrap();
    let run = |source: &PathBuf, mode: &str| {
        let bind = format!("{}:{TARGET}:{mode}", source.display());
        let run = format!("run -d --network none -v {bind} small sleep 100000");
        pid_of(host, &docker(host, &run).ok())
    };
    let pids = [
        run(&socket, "rw"),
        run(&link, "ro"),
        enable_plugin(host, &socket, TARGET),
    ];
    let mounts = pids.each_ref().map(|pid| mounts_of(pid));
    assert!(mounts[1][0].starts_with("ro,"), "{mounts:?}");
    // Another program's socket is replaced too, but it is not the daemon's to mount.
    let foreign = host.dir.join("foreign.sock");
    drop(UnixListener::bind(&foreign).unwrap());
    let stranger = run(&foreign, "rw");
    std::fs::remove_file(&foreign).unwrap();
    let _foreign = UnixListener::bind(&foreign).unwrap();
    let check = || {
        pids.iter().for_each(|pid| assert_connected(pid));
        assert_eq!(pids.each_ref().map(|pid| mounts_of(pid)), mounts);
        let other = format!("/proc/{stranger}/root{TARGET}");
        assert!(std::os::unix::net::UnixStream::connect(other).is_err());
    };

    for end in [Host::stop, Host::kill] {
        end(host);
        host.start().unwrap();
        check();
    }
    // A socket unit takes the path over, and holds it across the daemons that follow.
    host.stop();
    let held = UnixListener::bind(&socket).unwrap();
    for end in [Host::stop, Host::kill, Host::stop] {
        start_activated(host, &held);
        check();
        end(host);
    }
}

#[test]
fn tasks_keep_a_working_socket_on_a_manager_and_a_worker() {
    let mut cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    import_image(&cluster.hosts[0]);
    for at in [1, 3] {
        let (client, host) = (&cluster.hosts[0], &cluster.hosts[at]);
        let (name, socket) = (&host.name, host.socket());
        let mount = format!("type=bind,src={},dst={TARGET},ro", socket.display());
        let place = format!("--name on-{name} --constraint node.hostname=={name}");
        docker(
            client,
            &format!("service create -d {place} --mount {mount} small sleep 100000"),
        )
        .ok();
        let task = eventually("the task runs", || {
            let id = docker(host, "ps -q").ok();
            (!id.is_empty())
                .then_some(id)
                .ok_or("no container".to_owned())
        });
        let pid = pid_of(host, &task);
        for end in [Host::stop, Host::kill] {
            end(&mut cluster.hosts[at]);
            cluster.hosts[at].start().unwrap();
            assert_connected(&pid);
        }
    }
}
