//! The swarm under test with its peers, and what it is expected to hold.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;
use skep_testkit::database::{self, VOLUME, Writers};
use skep_testkit::{Capture, ChildGuard, Cluster, Host, Output, eventually, images};

pub use crate::command_line::words;
use crate::soak::hygiene::Usage;
use crate::soak::local_data::{self, Databases};
use crate::soak::peers::{self, Peers, run};
use crate::soak::probes::{Probes, WIRE_MARKER};
use crate::soak::schedule::{Client, Target};
use crate::soak::stack::{self, Stack};
use crate::soak::{backups, invariants, topology};

pub const MANAGERS: usize = 3;
pub const HOSTS: usize = 6;
/// The host with the volume plugin.
pub const PLUGIN_HOST: usize = HOSTS - 1;

/// What a run of the schedule differs in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Variant {
    Plain,
    /// The replicated volume is synchronous.
    Synchronous,
    /// The swarm is encrypted, and a worker is behind NAT.
    Encrypted,
}

/// Fields are dropped in order, and the cluster has to be the last.
pub struct Site {
    pub probes: Probes,
    pub writers: Writers,
    pub databases: Databases,
    pub peers: Peers,
    plugin: Option<ChildGuard>,
    /// As it was last deployed with success.
    pub stack: Stack,
    /// Counts builds and jobs, for their names.
    pub serial: u32,
    /// Rows that failovers have cost.
    pub lost_rows: BTreeSet<u64>,
    pub backups: Vec<backups::Made>,
    /// Of each host: before the first deployment, and the lines of its log that were checked.
    pub baselines: Vec<Usage>,
    pub log_lines: [usize; HOSTS],
    /// Of the traffic between the hosts of an encrypted swarm.
    pub capture: Option<Capture>,
    pub cluster: Cluster,
}

/// The skep under test: `SKEP_PROGRAM`, or that of this build.
pub fn program() -> PathBuf {
    std::env::var_os("SKEP_PROGRAM").map_or(env!("CARGO_BIN_EXE_skep").into(), PathBuf::from)
}

/// The release that workers run until their upgrade.
pub fn old_program() -> Option<PathBuf> {
    std::env::var_os("SKEP_OLD").map(PathBuf::from)
}

/// Starts the daemon of a host that was off, with its disk as the data root.
fn boot(host: &mut Host, _: &[&str]) -> anyhow::Result<()> {
    if skep_testkit::own_disk::mount(host)? {
        // No name server answers in the lab. Without this, each lookup of a registry waits for its timeout.
        let no_names = "table inet lab { chain output { type filter hook output priority 0; \
                        oifname eth0 udp dport 53 reject; }; }";
        run(host.inside("nft").arg(no_names));
        if let Some(old) = old_program().filter(|_| *host.name > *format!("host{MANAGERS}")) {
            host.program = old;
        } else {
            host.use_own_program()?;
        }
    }
    topology::configure(host, crate::soak::seed());
    start_daemon(host);
    Ok(())
}

pub fn start_daemon(host: &mut Host) {
    let flags = peers::configure(host);
    host.start_with(&flags.each_ref().map(String::as_str))
        .unwrap();
}

/// A successful answer of the API, or why there is none.
pub fn get(host: &Host, path: &str) -> Result<Value, String> {
    match host.api("GET", path, None) {
        Ok(answer) if answer.status == 200 => Ok(answer.json()),
        Ok(answer) => Err(format!("{} {path}: {}", host.name, answer.text())),
        Err(error) => Err(format!("{} {path}: {error:#}", host.name)),
    }
}

impl Site {
    pub fn start(variant: Variant) -> Self {
        let is_synchronous = variant == Variant::Synchronous;
        if variant == Variant::Encrypted {
            topology::use_nat();
        }
        let cluster = Cluster::standard()
            .workers(HOSTS - MANAGERS)
            .started_by(boot);
        let cluster = match variant {
            Variant::Plain => cluster.in_plain_text(),
            Variant::Synchronous | Variant::Encrypted => cluster,
        };
        let cluster = cluster.start(program()).unwrap();
        let (client, client_address) = cluster.make_client().unwrap();
        let capture = (variant == Variant::Encrypted).then(|| {
            topology::route_to_lan(&client, &cluster.hosts[0]);
            Capture::start(&cluster, client_address, WIRE_MARKER)
        });
        let peers = Peers::start(client, &cluster.hosts[1]);
        let mut site = Self {
            probes: Probes::start(&cluster.hosts, &peers),
            writers: Writers::start(&cluster.hosts),
            databases: Databases::new(&cluster.hosts),
            plugin: Some(peers::start_plugin(&cluster.hosts[PLUGIN_HOST])),
            peers,
            stack: Stack {
                build: 1,
                replicas: 3,
                is_synchronous,
            },
            serial: 1,
            lost_rows: BTreeSet::new(),
            backups: Vec::new(),
            baselines: cluster.hosts.iter().map(Usage::of).collect(),
            log_lines: [0; HOSTS],
            capture,
            cluster,
        };
        let directory = site.peers.acme_directory();
        site.run(
            Client::Skep(0),
            &format!("swarm update --acme-server {directory}"),
        )
        .ok();
        stack::build(site.host(0), 1, false);
        database::import_on(site.host(0)).unwrap();
        let pushed = site.peers.pushed_image();
        site.host(1)
            .docker_with_input(&["import", "-", &pushed], &images::scripts(&[]).unwrap())
            .ok();
        site.host(1).docker(&["push", "-q", &pushed]).ok();
        site.host(1).docker(&["rmi", &pushed]).ok();
        site.deploy(Client::Docker(0), site.stack, "").ok();
        local_data::deploy_all(&site, Client::Docker(0));
        invariants::await_service(&site);
        backups::make(&mut site, 0);
        site
    }

    pub fn host(&self, index: usize) -> &Host {
        &self.cluster.hosts[index]
    }

    pub fn resolve(&self, target: Target) -> usize {
        let state = match target {
            Target::Host(index) => return index,
            Target::Leader => return self.cluster.leader().unwrap(),
            Target::Data(storage) => return self.databases.writers(storage).await_host(),
            Target::Primary => "writes",
            Target::Standby => "can take over",
        };
        let find = || {
            database::copy_in(
                &self.cluster,
                &database::status(self.host(0), VOLUME),
                state,
            )
        };
        eventually(state, find).0
    }

    /// Runs a command line whose words have no blanks.
    pub fn run(&self, client: Client, line: &str) -> Output {
        match client {
            Client::Docker(manager) => self.host(manager).docker(&words(line)),
            Client::Skep(manager) => self.host(manager).skep(&words(line)),
        }
    }

    pub fn deploy(&self, client: Client, stack: Stack, flags: &str) -> Output {
        let file = self.cluster.dir().join("stack.yml");
        fs::write(&file, stack.file(self.host(0), &self.peers.pushed_image())).unwrap();
        self.run(
            client,
            &format!("stack deploy {flags} -c {} shop", file.display()),
        )
    }

    /// Waits until no container of any stack is left.
    pub fn remove_stacks(&self) {
        self.run(Client::Docker(0), "stack rm shop plain project")
            .ok();
        for host in &self.cluster.hosts {
            eventually("the stack's containers are removed", || {
                let left = get(host, "/containers/json?all=1")?;
                (left == Value::Array(Vec::new()))
                    .then_some(())
                    .ok_or(left.to_string())
            });
        }
    }

    pub fn power_on(&mut self, index: usize) {
        let host = &mut self.cluster.hosts[index];
        boot(host, &[]).unwrap();
        if index == PLUGIN_HOST {
            self.plugin = Some(peers::start_plugin(host));
        }
    }
}
