//! Figures of a three-host swarm on this machine beside three hosts of Debian's dockerd in the same
//! run: services, loss of a host, memory. The image comes from a registry that all hosts reach, and is
//! on every host before the clock runs. `SKEP_BENCH_QUICK=1` only shows that it runs.

mod tasks;

use std::time::Instant;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use skep_bench::{Disk, Figures, Times, Unit, ask, await_rest, cpu_ms, daemons, pss_mb, shims};
use skep_testkit::{Cluster, ClusterBuilder, Host, Registry, TestCluster as _, eventually};
use tasks::{await_running, node_of, running};

/// How many replicas a service has, and how often it is started on either side.
const SIZES: [u32; 2] = [30, 100];
const ROUNDS: usize = 6;

fn main() -> Result<()> {
    let quick = std::env::var_os("SKEP_BENCH_QUICK").is_some();
    let _disk = Disk::mount()?;
    let missing = skep_bench::peer_is_missing();
    let (sizes, rounds): (&[u32], _) = if quick { (&[3], 1) } else { (&SIZES, ROUNDS) };
    let services = || sizes.iter().copied().map(Service::of).collect::<Vec<_>>();
    let (mut our_services, mut peer_services) = (services(), services());

    // The machine may be slower for some minutes: half of ours come before the peer's, half after them.
    let mut ours = measure(
        "skep",
        hosts(),
        quick,
        &mut our_services,
        rounds.div_ceil(2),
    )?;
    let peer = match missing {
        Some(_) => None,
        None => {
            let mut peer = measure(
                "dockerd",
                hosts().dockerd(),
                quick,
                &mut peer_services,
                rounds,
            )?;
            add_services(&mut peer_services, &mut peer);
            Some(peer)
        }
    };
    let bench = Bench::on(hosts().start(skep_bench::program()?)?)?;
    for service in &mut our_services {
        bench.start_and_remove(service, rounds.div_ceil(2))?;
    }
    add_services(&mut our_services, &mut ours);
    skep_bench::print(&ours, peer.as_ref().ok_or(missing.unwrap_or_default()));
    Ok(())
}

/// What starts of a service took.
struct Service {
    replicas: u32,
    starts: Times,
    removals: Times,
    cpu: Times,
}

impl Service {
    fn of(replicas: u32) -> Self {
        Self {
            replicas,
            starts: Times::default(),
            removals: Times::default(),
            cpu: Times::default(),
        }
    }
}

/// The medians: a start of some tenths of a second differs by a fifth from one time to the next.
fn add_services(services: &mut [Service], figures: &mut Figures) {
    for service in services {
        let replicas = service.replicas;
        let what = format!("{replicas} replicas on 3 hosts, POST to all running");
        figures.add(&what, service.starts.median() / 1000.0, Unit::Seconds);
        let what = format!("  CPU of the whole machine, each of {replicas}");
        figures.add(&what, service.cpu.median(), Unit::Ms);
        let what = format!("remove {replicas} running tasks");
        figures.add(&what, service.removals.median() / 1000.0, Unit::Seconds);
    }
}

fn hosts() -> ClusterBuilder {
    Cluster::managers(1)
        .workers(2)
        .daemon_flag("--insecure-registry")
        .daemon_flag("198.18.0.0/24")
}

/// One cluster of one kind from beginning to end; nothing of it runs beside the other.
fn measure(
    name: &'static str,
    hosts: ClusterBuilder,
    quick: bool,
    services: &mut [Service],
    rounds: usize,
) -> Result<Figures> {
    let mut figures = Figures::of(name);
    let cluster = hosts.start(skep_bench::program()?)?;
    for (what, host) in [("manager", 0), ("worker", 1)] {
        let memory = pss_mb(&daemons(&cluster.hosts[host]));
        figures.add(&format!("idle daemon, {what} (PSS)"), memory, Unit::Mb);
    }
    let bench = Bench::on(cluster)?;
    for service in services {
        bench.start_and_remove(service, rounds)?;
    }
    bench.update(&mut figures)?;
    bench.loss_of_a_host(&mut figures)?;
    skep_bench::lists::lists(bench.manager(), quick, &mut figures)?;
    Ok(figures)
}

struct Bench {
    cluster: Cluster,
    image: String,
    _registry: Registry,
}

impl Bench {
    /// A cluster that has the image, and has run a task on every host.
    fn on(cluster: Cluster) -> Result<Self> {
        let (client, address) = cluster.make_client()?;
        let registry = Registry::start(&client, &address.to_string(), cluster.dir())?;
        let image = skep_bench::publish(&cluster.hosts[0], &registry)?;
        let bench = Self {
            cluster,
            image,
            _registry: registry,
        };
        bench.warm_up()?;
        Ok(bench)
    }

    fn manager(&self) -> &Host {
        &self.cluster.hosts[0]
    }

    fn create(&self, name: &str, mode: Value) -> Result<String> {
        let spec = self.spec(name, mode, "100000");
        let made = ask(self.manager(), "POST", "/services/create", Some(&spec))?;
        Ok(made["ID"].as_str().context("no id")?.to_owned())
    }

    fn spec(&self, name: &str, mode: Value, seconds: &str) -> Value {
        json!({
            "Name": name,
            "TaskTemplate": {"ContainerSpec": {
                "Image": self.image, "Command": ["sleep", seconds], "StopGracePeriod": 0,
            }},
            "Mode": mode,
            "UpdateConfig": {"Parallelism": 5, "Order": "stop-first", "Monitor": 1_000_000},
        })
    }

    /// A task on every host, so that the image is there and every path was walked once.
    fn warm_up(&self) -> Result<()> {
        let id = self.create("warm", json!({"Global": {}}))?;
        await_running(self.manager(), &id, 3);
        self.remove(&id)
    }

    fn remove(&self, id: &str) -> Result<()> {
        ask(self.manager(), "DELETE", &format!("/services/{id}"), None)?;
        eventually("containers are gone", || {
            let left: usize = self
                .cluster
                .hosts
                .iter()
                .map(|host| shims(host).len())
                .sum();
            if left == 0 {
                Ok(())
            } else {
                Err(left.to_string())
            }
        });
        Ok(())
    }

    fn start_and_remove(&self, service: &mut Service, rounds: usize) -> Result<()> {
        let replicas = service.replicas;
        for round in 0..rounds {
            await_rest();
            let before = cpu_ms();
            let name = format!("s{replicas}-{round}");
            let id = service.starts.time(|| {
                let id = self.create(&name, json!({"Replicated": {"Replicas": replicas}}))?;
                await_running(self.manager(), &id, replicas.into());
                Ok(id)
            })?;
            service.cpu.add((cpu_ms() - before) / f64::from(replicas));
            service.removals.time(|| self.remove(&id))?;
        }
        Ok(())
    }

    /// Twenty replicas, five at a time, stop-first.
    fn update(&self, figures: &mut Figures) -> Result<()> {
        let replicas = 20;
        let mode = json!({"Replicated": {"Replicas": replicas}});
        let id = self.create("rolls", mode.clone())?;
        await_running(self.manager(), &id, replicas);
        await_rest();
        let service = ask(self.manager(), "GET", &format!("/services/{id}"), None)?;
        let version = &service["Version"]["Index"];
        let begin = Instant::now();
        let path = format!("/services/{id}/update?version={version}");
        let spec = self.spec("rolls", mode, "200000");
        ask(self.manager(), "POST", &path, Some(&spec))?;
        eventually("the new tasks run", || {
            let tasks = running(self.manager(), &id);
            let is_new = |task: &&Value| task["Spec"]["ContainerSpec"]["Command"][1] == "200000";
            let new = tasks.iter().filter(is_new).count();
            if new == 20 {
                Ok(())
            } else {
                Err(format!("{new} of 20"))
            }
        });
        let wall = begin.elapsed().as_secs_f64();
        figures.add("rolling update of 20, 5 at a time", wall, Unit::Seconds);
        self.remove(&id)
    }

    fn loss_of_a_host(&self, figures: &mut Figures) -> Result<()> {
        let id = self.create("lost", json!({"Replicated": {"Replicas": 6}}))?;
        await_running(self.manager(), &id, 6);
        let node = node_of(self.manager(), "host3")?;
        await_rest();
        let begin = Instant::now();
        self.cluster.disconnect(2)?;
        eventually("all tasks run elsewhere", || {
            let tasks = running(self.manager(), &id);
            let elsewhere = |task: &&Value| task["NodeID"] != node.as_str();
            let moved = tasks.iter().filter(elsewhere).count();
            if moved == 6 {
                Ok(())
            } else {
                Err(format!("{moved} of 6"))
            }
        });
        let wall = begin.elapsed().as_secs_f64();
        figures.add(
            "node cut off to all tasks running elsewhere",
            wall,
            Unit::Seconds,
        );
        self.cluster.reconnect(2)
    }
}
