//! Hosts whose dockerds are a swarm, each with skep beside it, which has nothing yet.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use skep_testkit::{Host, Lab, LabSpec, Registry, eventually, images, request};

use crate::adopt::docker_host::output;

const REGISTRY: [&str; 2] = ["--insecure-registry", "198.18.0.0/24"];
/// Runs a program under a host name.
const NAMED: &str = r#"echo "$0" > /proc/sys/kernel/hostname && exec "$@""#;

pub struct SwarmHosts {
    pub lab: Lab,
    /// The namespace of a host beside the swarm.
    pub client: PathBuf,
    /// It has what the services run.
    registry: Option<Registry>,
    pub image: String,
    pub moved: BTreeSet<usize>,
}

impl SwarmHosts {
    pub fn start(hosts: usize, dockerd: &Path) -> Self {
        Self::start_beside(hosts, 0, dockerd)
    }

    /// The same, and then hosts that have never had a dockerd.
    pub fn start_beside(hosts: usize, others: usize, dockerd: &Path) -> Self {
        let mut spec = LabSpec::new(env!("CARGO_BIN_EXE_skep"), hosts + others);
        spec.daemon_flags = [&REGISTRY[..], &["--log-level=debug"]]
            .concat()
            .into_iter()
            .map(str::to_owned)
            .collect();
        let mut lab = Lab::new(&spec).unwrap();
        let (client, address) = lab.make_client().unwrap();
        let registry = Registry::start(&client, &address.to_string(), lab.dir()).unwrap();
        std::thread::scope(|scope| {
            for (number, host) in lab.hosts.iter_mut().enumerate() {
                scope.spawn(move || {
                    if number < hosts {
                        start_dockerd(host, dockerd);
                    }
                    host.start().unwrap();
                });
            }
        });
        let image = format!("{}/busybox:1", registry.name);
        let hosts = Self {
            lab,
            client,
            registry: Some(registry),
            image,
            moved: (hosts..hosts + others).collect(),
        };
        for number in 0..hosts.lab.hosts.len() {
            eventually("an engine answers", || {
                let answer = request(&hosts.socket(number), "GET", "/_ping", None);
                answer.map(drop).map_err(|error| error.to_string())
            });
        }
        let busybox = images::busybox().unwrap();
        hosts.docker_with_stdin(&["import", "-", &hosts.image], &busybox);
        hosts.docker(0, &format!("push {}", hosts.image));
        hosts
    }

    pub fn stop_registry(&mut self) {
        drop(self.registry.take());
    }

    pub fn host(&self, number: usize) -> &Host {
        &self.lab.hosts[number]
    }

    /// The socket of the engine that has the host's place in the swarm.
    pub fn socket(&self, host: usize) -> PathBuf {
        match self.moved.contains(&host) {
            true => self.host(host).socket(),
            false => self.host(host).dir.join("docker.sock"),
        }
    }

    fn command(&self, host: usize, words: &[&str]) -> Command {
        self.command_of("docker", host, words)
    }

    /// A program on a host, with the socket of its current engine.
    pub fn command_of(&self, program: &str, host: usize, words: &[&str]) -> Command {
        let mut command = self.host(host).inside(program);
        let socket = format!("unix://{}", self.socket(host).display());
        command.args(words).env("DOCKER_HOST", socket);
        command.env("DOCKER_CONFIG", self.host(host).dir.join("docker-config"));
        command
    }

    /// Runs a line of Docker's command line.
    pub fn docker(&self, host: usize, line: &str) -> String {
        let words: Vec<&str> = line.split(' ').collect();
        output(self.command(host, &words)).trim_end().to_owned()
    }

    /// The same, which may fail.
    pub fn try_docker(&self, host: usize, line: &str) -> String {
        let words: Vec<&str> = line.split(' ').collect();
        let said = self.command(host, &words).output().unwrap();
        String::from_utf8_lossy(&[said.stdout, said.stderr].concat()).into_owned()
    }

    /// Runs Docker's command line on the first host, with `input` on stdin.
    pub fn docker_with_stdin(&self, words: &[&str], input: &[u8]) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), input).unwrap();
        let mut command = self.command(0, words);
        command.stdin(File::open(file.path()).unwrap());
        output(command);
    }

    pub fn get(&self, host: usize, path: &str) -> Value {
        let answer = request(&self.socket(host), "GET", path, None).unwrap();
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer.json()
    }

    pub fn init(&self, flags: &str) {
        let address = self.host(0).address;
        self.docker(0, &format!("swarm init --advertise-addr {address}{flags}"));
    }

    pub fn join(&self, host: usize, role: &str) {
        let token = self.docker(0, &format!("swarm join-token -q {role}"));
        let address = self.host(0).address;
        self.docker(host, &format!("swarm join --token {token} {address}:2377"));
    }

    /// `skep adopt` on a host, whose daemons then have its name too.
    pub fn adoption(&self, host: usize, flags: &[&str]) -> Command {
        let host = self.host(host);
        let docker = format!("unix://{}", host.dir.join("docker.sock").display());
        let mut command = host.inside("unshare");
        command
            .args(["--uts", "--", "sh", "-c", NAMED, &host.name])
            .args([env!("CARGO_BIN_EXE_skep"), "adopt", "--docker-host"])
            .arg(docker)
            .args(flags)
            .env("DOCKER_HOST", host.docker_host());
        command
    }

    pub fn adopt(&mut self, host: usize) -> String {
        let said = output(self.adoption(host, &[]));
        self.moved.insert(host);
        said
    }

    pub fn roll_back(&mut self, host: usize) -> String {
        let said = output(self.adoption(host, &["--undo"]));
        self.moved.remove(&host);
        said
    }
}

/// Starts dockerd beside skep. It is stopped by `skep adopt`, and else with the lab.
fn start_dockerd(host: &Host, program: &Path) {
    let at = |name: &str| host.dir.join(name);
    let log = File::create(at("dockerd.log")).unwrap();
    let path = std::env::var("PATH").unwrap();
    let folder = program.parent().unwrap().display();
    let child = host
        .inside("unshare")
        .env("PATH", format!("{folder}:{path}"))
        .args(["--uts", "--", "sh", "-c", NAMED, &host.name])
        .arg(program)
        .arg("--data-root")
        .arg(at("docker"))
        .arg("--exec-root")
        .arg(at("docker-run"))
        .arg("--pidfile")
        .arg(at("docker.pid"))
        .arg("--host")
        .arg(format!("unix://{}", at("docker.sock").display()))
        .args(["--cgroup-parent", host.cgroup()])
        .args(REGISTRY)
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap();
    drop(child);
}
