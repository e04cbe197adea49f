//! An encrypted swarm: the switch, nodes behind NAT, and what fails meanwhile.

mod defaults;
mod membership;
mod nat;
mod outages;
mod switch;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use skep_objects::encryption::{EncryptionStatus, NodePath, PathState};
use skep_testkit::{Capture, Host, Lab, LabSpec, Load, Nat, Router, eventually, get_in, images};

use crate::command_line::checked::{docker, skep};

/// It is in every page of the service `web`.
const MARKER: &str = "Welcome to nginx";
const WEB_PORT: u16 = 8080;
const MANAGERS: usize = 3;

/// Three managers on the switch, of which the third leads, and workers that have not joined yet.
struct Swarm {
    lab: Lab,
    client: PathBuf,
    client_address: Ipv4Addr,
}

impl Swarm {
    fn start(workers: usize, init_flags: &str) -> Self {
        let spec = LabSpec::new(env!("CARGO_BIN_EXE_skep"), MANAGERS + workers);
        let mut lab = Lab::new(&spec).unwrap();
        let (client, client_address) = lab.make_client().unwrap();
        for host in &mut lab.hosts {
            host.start().unwrap();
        }
        skep(&lab.hosts[2], &format!("swarm init {init_flags}"));
        let swarm = Self {
            lab,
            client,
            client_address,
        };
        swarm.join(0, "manager");
        swarm.join(1, "manager");
        swarm
    }

    fn host(&self, index: usize) -> &Host {
        &self.lab.hosts[index]
    }

    /// A follower.
    fn manager(&self) -> &Host {
        self.host(0)
    }

    fn join_command(&self, role: &str) -> String {
        let token = skep(self.host(2), &format!("swarm join-token -q {role}"));
        format!("swarm join --token {token} {}:2377", self.host(2).address)
    }

    fn join(&self, index: usize, role: &str) {
        skep(self.host(index), &self.join_command(role));
    }

    /// Puts these hosts behind a new router.
    fn add_router(&mut self, number: u8, nat: Nat, hosts: &[usize]) -> Router {
        let router = Router::new(self.manager(), number, nat);
        for index in hosts {
            router.connect(&mut self.lab.hosts[*index]);
        }
        router
    }

    /// Runs nginx on every node, from an image that only one has. Its page `/large` has 300 kB.
    fn deploy_web(&self, image_host: usize) {
        let import = ["import", "-", "nginx:1"];
        self.host(image_host)
            .docker_with_input(&import, &images::nginx().unwrap())
            .ok();
        docker(
            self.manager(),
            "network create -d overlay --attachable back",
        );
        let script = "dd~if=/dev/zero~of=/usr/share/nginx/html/large~bs=1000~count=300;exec~nginx";
        docker(
            self.manager(),
            &format!(
                "service create -q --name web --mode global --network back -p {WEB_PORT}:80 nginx:1 sh -c {script}"
            ),
        );
    }

    fn web_container(&self, index: usize) -> String {
        eventually("the host has a task", || {
            let id = docker(self.host(index), "ps -q -f name=web");
            Some(id).filter(|id| !id.is_empty()).ok_or_else(String::new)
        })
    }

    /// A function that fetches the large page from the task on one host in the task on another. It needs no daemon.
    fn fetcher(&self, from: usize, to: usize) -> impl Fn() -> Result<(), String> + use<> {
        let inspect = |index: usize, field: &str| {
            let container = self.web_container(index);
            docker(
                self.host(index),
                &format!("inspect -f {{{{.NetworkSettings.{field}}}}} {container}"),
            )
        };
        let namespace = PathBuf::from(inspect(from, "SandboxKey"));
        let address = SocketAddr::new(inspect(to, "Networks.back.IPAddress").parse().unwrap(), 80);
        move || match get_in(&namespace, address, "/large") {
            Ok(answer) if answer.body.len() == 300_000 => Ok(()),
            Ok(answer) => Err(answer.head),
            Err(error) => Err(format!("{error:#}")),
        }
    }

    /// Each of these hosts' tasks gets the large page from each other's.
    fn assert_connected(&self, hosts: &[usize]) {
        for from in hosts {
            for to in hosts.iter().filter(|to| *to != from) {
                eventually(&format!("{from} reaches {to}"), self.fetcher(*from, *to));
            }
        }
    }

    /// Requests from outside to the published port of these hosts.
    fn load(&self, hosts: &[usize]) -> Load {
        let address = |index: &usize| SocketAddr::from((self.host(*index).address, WEB_PORT));
        let addresses: Vec<SocketAddr> = hosts.iter().map(address).collect();
        for address in &addresses {
            eventually("the port is published", || {
                get_in(&self.client, *address, "/").map_err(|error| error.to_string())
            });
        }
        let mut load = Load::new();
        load.add(&self.client, &addresses);
        load
    }

    fn capture(&self) -> Capture {
        Capture::start(&self.lab, self.client_address, MARKER)
    }

    fn status(&self) -> EncryptionStatus {
        let answer = self
            .manager()
            .api("GET", "/swarm/encryption", None)
            .unwrap();
        serde_json::from_slice(&answer.body).unwrap_or_default()
    }

    fn await_path(&self, from: usize, to: usize, state: PathState) -> NodePath {
        let ends = (&self.host(from).name, &self.host(to).name);
        eventually(&format!("the path {ends:?} is {state:?}"), || {
            let path = self
                .status()
                .paths
                .into_iter()
                .find(|path| (&path.from, &path.to) == ends);
            path.clone()
                .filter(|path| path.state == state)
                .ok_or(format!("{path:?}"))
        })
    }

    fn task_ids(&self) -> String {
        docker(self.manager(), "service ps -q web")
    }

    fn await_quiet_doctor(&self) -> String {
        eventually("the doctor finds no problem", || {
            let doctor = self.manager().skep(&["swarm", "doctor", "--all"]);
            if doctor.code == 0 {
                Ok(doctor.stdout)
            } else {
                Err(doctor.stdout + &doctor.stderr)
            }
        })
    }
}

/// Waits until the load has got so many more answers.
fn await_answers(load: &Load, count: u64) {
    let wanted = load.answered() + count;
    eventually("requests are answered", || {
        (load.answered() >= wanted)
            .then_some(())
            .ok_or_else(|| load.answered().to_string())
    });
}

#[track_caller]
fn assert_no_failure(load: &Load) {
    await_answers(load, 50);
    let failures = load.failures();
    assert!(failures.is_empty(), "{failures:#?}");
}

/// Makes a host drop the incoming packets that match this rule, in place of those before.
fn drop_incoming(host: &Host, rule: &str) {
    let script = format!(
        "table ip fault; delete table ip fault; table ip fault {{ chain in {{ type filter hook prerouting priority -400; {rule}; }}; }}"
    );
    host.run_client("nft", &[&script]).ok();
}

fn accept_incoming(host: &Host) {
    drop_incoming(host, "accept");
}

/// The tunnel process of a host, if it has one.
fn tunnel_pid(host: &Host) -> Option<nix::unistd::Pid> {
    let arguments = format!("skep\0tunnel\0{}/", host.exec_root().display());
    let mut processes = std::fs::read_dir("/proc").unwrap().flatten();
    let found = processes.find(|entry| {
        std::fs::read_to_string(entry.path().join("cmdline"))
            .is_ok_and(|line| line.starts_with(&arguments))
    })?;
    Some(nix::unistd::Pid::from_raw(
        found.file_name().to_str()?.parse().ok()?,
    ))
}
