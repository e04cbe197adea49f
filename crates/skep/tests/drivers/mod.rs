//! Plugins that users run beside the daemon, and what they do for it, by Docker's own command line and over restarts.

mod addresses;
mod authorization;
mod logs;
mod metrics;
mod networks;
mod rclone;
mod secrets;
mod swarm_networks;
mod volume_content;
mod volumes;

use std::path::PathBuf;

use skep_testkit::{ChildGuard, Cluster, Host, Lab, LabSpec, eventually, images};

use crate::command_line::docker;

/// One host with a daemon and a small image.
fn one_host() -> Lab {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 1)).unwrap();
    lab.hosts[0].start().unwrap();
    let import = ["import", "-", "small:1"];
    let small = images::busybox().unwrap();
    lab.hosts[0].docker_with_input(&import, &small).ok();
    lab
}

/// The standard cluster, with a small image on every host.
fn standard_cluster() -> Cluster {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let small = images::busybox().unwrap();
    for host in &cluster.hosts {
        host.docker_with_input(&["import", "-", "small:1"], &small)
            .ok();
    }
    cluster
}

/// A program of `plugin.py` on a host, which ends with the test.
struct TestPlugin {
    directory: PathBuf,
    _program: ChildGuard,
}

impl TestPlugin {
    fn start(host: &Host, kind: &str, name: &str) -> Self {
        let (directory, sockets) = (host.dir.join(name), host.exec_root().join("plugins"));
        std::fs::create_dir_all(&directory).unwrap();
        std::fs::create_dir_all(&sockets).unwrap();
        let socket = sockets.join(format!("{name}.sock"));
        let program = host
            .inside("python3")
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/drivers/plugin.py"
            ))
            .arg(kind)
            .args([&socket, &directory])
            .spawn()
            .expect("python3 (Debian: python3)");
        let program = ChildGuard(program);
        eventually("plugin listens", || {
            let connected = std::os::unix::net::UnixStream::connect(&socket);
            connected.map(drop).map_err(|error| error.to_string())
        });
        Self {
            directory,
            _program: program,
        }
    }

    /// The files in a directory of the plugin.
    fn files(&self, directory: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.directory.join(directory));
        let names = entries.into_iter().flatten().flatten();
        let mut names: Vec<_> = names
            .map(|entry| entry.file_name().into_string().unwrap())
            .collect();
        names.sort_unstable();
        names
    }

    /// What the plugin was asked: methods, in order.
    fn calls(&self) -> Vec<String> {
        let calls = std::fs::read_to_string(self.directory.join("calls")).unwrap_or_default();
        let calls = calls.lines().map(|line| {
            let call: (String, serde_json::Value) = serde_json::from_str(line).unwrap();
            call.0
        });
        calls.collect()
    }

    /// Has the plugin answer nothing, or answer again.
    fn set_hanging(&self, hangs: bool) {
        let mark = self.directory.join("hangs");
        match hangs {
            true => std::fs::write(mark, "").unwrap(),
            false => std::fs::remove_file(mark).unwrap(),
        }
    }
}
