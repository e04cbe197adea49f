//! Compose projects on a swarm whose nodes have separate disks: their record, their files, their groups and their releases.

mod beside_compose;
mod copies;
mod generated;
mod homes;
mod releases;

use std::fs;
use std::path::PathBuf;

use skep_testkit::{Cluster, Host, Output, eventually, images};

use crate::command_line::words;
use crate::local_data::{containers, in_sequence, start_with_own_project};

/// What each service of a test has. `<<: *box` merges it.
const BOX: &str = "x-box: &box {image: box, command: sleep 10000, stop_signal: KILL, restart: always, \
    deploy: {update_config: {monitor: 500ms}, restart_policy: {delay: 200ms}}}\n";
/// The index of a manager that is not the leader.
const FOLLOWER: usize = 1;

/// The machine on which a client runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Machine {
    /// No node has its files.
    Laptop,
    /// The manager with this index.
    Server(usize),
}

/// A project's directory on one machine.
struct Checkout<'a> {
    cluster: &'a Cluster,
    machine: Machine,
    name: String,
}

fn start() -> Cluster {
    let builder = Cluster::standard().started_by(start_with_own_project);
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    import_box(&cluster.hosts[FOLLOWER]);
    cluster
}

/// A shell's expression for the address of a name, because `httpd` binds only to addresses.
fn address_of(name: &str) -> String {
    format!(r"$$(busybox ping -c1 -W1 {name} | head -1 | cut -d\( -f2 | cut -d\) -f1)")
}

fn import_box(host: &Host) {
    let archive = images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "box"], &archive)
        .ok();
}

#[track_caller]
fn skep(cluster: &Cluster, line: &str) -> String {
    in_sequence(|| cluster.hosts[FOLLOWER].skep(&words(line)))
}

/// The index of the host of a service's only task, and its container.
#[track_caller]
fn task_of(cluster: &Cluster, service: &str) -> (usize, String) {
    eventually(&format!("one task of {service} runs"), || {
        let hosts = cluster.hosts.iter().enumerate();
        let found = hosts.flat_map(|(index, host)| {
            containers(host, service)
                .into_iter()
                .map(move |id| (index, id))
        });
        <[_; 1]>::try_from(Vec::from_iter(found))
            .map(|[task]| task)
            .map_err(|found| format!("{found:?}"))
    })
}

#[track_caller]
fn run_in(cluster: &Cluster, service: &str, script: &str) -> Output {
    let (index, id) = task_of(cluster, service);
    cluster.hosts[index].docker(&["exec", &id, "sh", "-c", script])
}

impl<'a> Checkout<'a> {
    fn new(cluster: &'a Cluster, machine: Machine, name: &str) -> Self {
        let name = name.to_owned();
        Self {
            cluster,
            machine,
            name,
        }
    }

    /// Where the test sees a file of it.
    fn path(&self, file: &str) -> PathBuf {
        let disk = match self.machine {
            Machine::Laptop => self.cluster.dir(),
            Machine::Server(index) => &self.cluster.hosts[index].dir,
        };
        disk.join("project").join(&self.name).join(file)
    }

    fn write(&self, file: &str, content: &str) {
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    /// `services` are the lines below that key.
    fn write_services(&self, services: &str) {
        self.write("compose.yaml", &format!("{BOX}services:\n{services}\n"));
    }

    /// Runs a shell's command line in the directory. `skep` is the program.
    fn run(&self, line: &str) -> Output {
        let shared = self.cluster.dir().join("project");
        let (manager, own_machine) = match self.machine {
            Machine::Laptop => (&self.cluster.hosts[FOLLOWER], "true".to_owned()),
            Machine::Server(index) => {
                let host = &self.cluster.hosts[index];
                let own = host.dir.join("project");
                let name = format!("echo {} >/proc/sys/kernel/hostname", host.name);
                (host, format!("{name} && mount --bind {own:?} {shared:?}"))
            }
        };
        let directory = shared.join(&self.name);
        let script =
            format!("skep() {{ \"$0\" \"$@\"; }}; {own_machine} && cd {directory:?} && {line}");
        let program = manager.program.to_str().unwrap();
        manager.run_client(
            "unshare",
            &["--uts", "--mount", "sh", "-c", &script, program],
        )
    }

    /// Waits for the release. Returns all that it has printed.
    #[track_caller]
    fn deploy(&self, arguments: &str) -> String {
        let output = self.try_deploy(arguments);
        let errors = output.stderr.clone();
        output.ok() + "\n" + &errors
    }

    fn try_deploy(&self, arguments: &str) -> Output {
        self.run(&format!("skep stack deploy --detach=false {arguments}"))
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}
