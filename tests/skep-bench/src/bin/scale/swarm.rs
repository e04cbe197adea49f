//! A swarm with services of ten web servers each.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use rustix::process::{Pid, setpriority_process};
use serde_json::{Value, json};
use skep_bench::ask;
use skep_testkit::{Cluster, Host, get_in, images};

pub const REPLICAS: usize = 10;
pub const NETWORK: &str = "shared";
pub const IMAGE: &str = "box";
const MANAGERS: usize = 3;
const MANAGER_PRIORITY: i32 = -20;
/// Part of the log line for a node that is declared down.
const DOWN: &str = "marking it as down";
const FIRST_PORT: usize = 20_000;
/// Slow, because the questions count as CPU time too.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const DEADLINE: Duration = Duration::from_secs(600);

pub struct Swarm {
    pub cluster: Cluster,
    /// Whether managers have CPU priority and disks in memory.
    favours_managers: bool,
}

/// A question may fail while the leader changes.
fn wait_for(what: &str, mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    let begin = Instant::now();
    loop {
        std::thread::sleep(POLL_INTERVAL);
        match is_done() {
            Ok(true) => return Ok(()),
            last if begin.elapsed() > DEADLINE => {
                bail!("timeout while waiting until {what}: {last:?}")
            }
            _ => {}
        }
    }
}

/// A real manager has cores of its own. With an equal share of two among 150 hosts, raft's heartbeats are seconds late.
fn prioritize(manager: &Host) -> Result<()> {
    let pid = manager.pid().context("the daemon does not run")?;
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = Pid::from_raw(thread?.file_name().to_string_lossy().parse()?);
        match setpriority_process(thread, MANAGER_PRIORITY) {
            Err(rustix::io::Errno::SRCH) => {}
            set => set?,
        }
    }
    Ok(())
}

/// A real manager does not share its disk with 150 hosts, whose syncs would delay raft's by seconds.
fn start_host(host: &mut Host, _flags: &[&str]) -> Result<()> {
    if (1..=MANAGERS).any(|number| host.name == format!("host{number}")) {
        host.mount_own_disk()?;
    }
    host.start()
}

impl Swarm {
    pub fn start(nodes: usize) -> Result<Self> {
        Self::start_with(nodes, true)
    }

    /// Every host has the image.
    pub fn start_with(nodes: usize, favours_managers: bool) -> Result<Self> {
        let mut hosts = Cluster::managers(MANAGERS).workers(nodes.saturating_sub(MANAGERS));
        if favours_managers {
            hosts = hosts.started_by(start_host);
        }
        let cluster = hosts.start(skep_bench::program()?)?;
        let image = images::busybox()?;
        for host in &cluster.hosts {
            host.docker_with_input(&["import", "-", IMAGE], &image).ok();
        }
        if favours_managers {
            cluster.hosts[..MANAGERS].iter().try_for_each(prioritize)?;
        }
        let swarm = Self {
            cluster,
            favours_managers,
        };
        let network = json!({"Name": NETWORK, "Driver": "overlay", "Attachable": true});
        ask(swarm.follower(), "POST", "/networks/create", Some(&network))?;
        Ok(swarm)
    }

    pub fn follower(&self) -> &Host {
        &self.cluster.hosts[1]
    }

    fn list(&self, path: &str) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(ask(
            self.follower(),
            "GET",
            path,
            None,
        )?)?)
    }

    pub fn create(&self, number: usize, has_networks: bool) -> Result<()> {
        // The shell ends the server at once. As process 1 the server itself would ignore the signal.
        let serve = "trap exit TERM; httpd -f -h /etc & wait";
        let mut spec = json!({
            "Name": format!("s{number}"),
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["sh", "-c", serve]}},
            "Mode": {"Replicated": {"Replicas": REPLICAS}},
        });
        if has_networks {
            spec["TaskTemplate"]["Networks"] = json!([{"Target": NETWORK}]);
            spec["EndpointSpec"] =
                json!({"Ports": [{"TargetPort": 80, "PublishedPort": FIRST_PORT + number}]});
        }
        ask(self.follower(), "POST", "/services/create", Some(&spec)).map(drop)
    }

    fn await_replicas(&self, path: &str) -> Result<()> {
        let is_whole =
            |it: &Value| it["ServiceStatus"]["RunningTasks"] == it["ServiceStatus"]["DesiredTasks"];
        wait_for("all tasks run", || {
            Ok(self.list(path)?.iter().all(is_whole))
        })
    }

    pub fn await_running(&self) -> Result<()> {
        self.await_replicas("/services?status=true")
    }

    pub fn await_service(&self, number: usize) -> Result<()> {
        let filter = format!("%7B%22name%22%3A%5B%22s{number}%22%5D%7D");
        self.await_replicas(&format!("/services?status=true&filters={filter}"))
    }

    /// Replaces a service's tasks one at a time.
    pub fn update(&self, number: usize) -> Result<()> {
        let path = format!("/services/s{number}");
        let mut service = ask(self.follower(), "GET", &path, None)?;
        service["Spec"]["TaskTemplate"]["ForceUpdate"] = json!(1);
        service["Spec"]["UpdateConfig"] = json!({"Parallelism": 1, "Monitor": 1_000_000});
        let update = format!("{path}/update?version={}", service["Version"]["Index"]);
        ask(self.follower(), "POST", &update, Some(&service["Spec"]))?;
        wait_for("the update is complete", || {
            Ok(ask(self.follower(), "GET", &path, None)?["UpdateStatus"]["State"] == "completed")
        })
    }

    /// Waits until the tasks have stopped. Their containers are removed afterwards.
    pub fn remove(&self, mut numbers: Range<usize>) -> Result<()> {
        let remove = |number| {
            ask(
                self.follower(),
                "DELETE",
                &format!("/services/s{number}"),
                None,
            )
        };
        numbers.try_for_each(|number| remove(number).map(drop))?;
        let leaving = "/tasks?filters=%7B%22desired-state%22%3A%5B%22remove%22%5D%7D";
        wait_for("the tasks have stopped", || {
            Ok(self.list(leaving)?.is_empty())
        })
    }

    /// Disconnects the last tenth of the nodes, and waits until their tasks run elsewhere. Returns how many are left.
    pub fn cut_a_tenth(&self) -> Result<usize> {
        let nodes = self.cluster.hosts.len();
        let left = nodes - nodes.div_ceil(10);
        (left..nodes).try_for_each(|host| self.cluster.disconnect(host))?;
        wait_for("the nodes are down", || {
            let all = self.list("/nodes")?;
            Ok(all
                .iter()
                .filter(|it| it["Status"]["State"] == "down")
                .count()
                >= nodes - left)
        })?;
        self.await_running()?;
        Ok(left)
    }

    /// Kills the leader and starts it again, so that all nodes open new sessions.
    pub fn replace_leader(&mut self) -> Result<()> {
        let leader = self.cluster.leader()?;
        self.cluster.hosts[leader].kill();
        self.cluster.leader()?;
        if !self.favours_managers {
            self.cluster.hosts[leader].start()?;
            return self.await_running();
        }
        // The daemon inherits this thread's priority, which it needs from its start.
        setpriority_process(None, MANAGER_PRIORITY)?;
        self.cluster.hosts[leader].start()?;
        setpriority_process(None, 0)?;
        prioritize(&self.cluster.hosts[leader])?;
        self.await_running()
    }

    /// Asks each service through ten of the first `nodes`. Returns the number of failures, and of requests.
    pub fn ask_all(&self, nodes: usize) -> Result<(usize, usize)> {
        let (client, _) = self.cluster.make_client()?;
        let asked = self.cluster.hosts.len() * REPLICAS;
        let mut failed = 0;
        for request in 0..asked {
            let port = u16::try_from(FIRST_PORT + request / REPLICAS)?;
            let address = SocketAddr::from((self.cluster.hosts[request % nodes].address, port));
            let answer = get_in(&client, address, "/hostname");
            failed += usize::from(!answer.is_ok_and(|answer| answer.status == 200));
        }
        Ok((failed, asked))
    }

    /// How many of the first `nodes` a leader has ever declared down.
    pub fn wrongly_down(&self, nodes: usize) -> Result<usize> {
        let mut lines = BTreeSet::new();
        for manager in &self.cluster.hosts[..MANAGERS] {
            let log = std::fs::read_to_string(manager.dir.join("daemon.log"))?;
            lines.extend(
                log.lines()
                    .filter(|it| it.contains(DOWN))
                    .map(str::to_owned),
            );
        }
        let mut wrong = 0;
        for (number, host) in self.cluster.hosts.iter().enumerate() {
            let info = ask(host, "GET", "/info", None)?;
            let id = info["Swarm"]["NodeID"].as_str().unwrap_or_default();
            let line = lines.iter().find(|line| line.contains(id));
            if number >= nodes && line.is_none() {
                bail!("no log says that {} is down", host.name);
            }
            if let Some(line) = line.filter(|_| number < nodes) {
                eprintln!("{}: {line}", host.name);
                wrong += 1;
            }
        }
        Ok(wrong)
    }
}
