//! Measures the downtime as clients see it: until tasks run again, and programs listen on their published ports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::error::Result;
use crate::finding::Finding;
use crate::host::Api;
use crate::json::{each, entries, name, service};

const RETURN_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

#[derive(Debug, Default)]
pub(crate) struct Serving {
    /// The running containers and services, each with its published TCP ports that it listens on.
    ports: BTreeMap<String, BTreeSet<u16>>,
    /// On a manager: the services that lacked tasks already.
    short: BTreeSet<String>,
}

impl Serving {
    pub fn of(engine: &Api) -> Result<Self> {
        Ok(Self {
            ports: running(engine)?,
            short: services(engine).unwrap_or_default().0,
        })
    }

    /// Waits until all are back, except containers that have ended and tasks that run elsewhere. Returns those that are not,
    /// and a finding for each service that lacks tasks because of that.
    pub fn await_return(mut self, engine: &Api) -> Result<(Vec<String>, Vec<Finding>)> {
        let begun = Instant::now();
        loop {
            let (now, services) = (running(engine)?, services(engine));
            let is_due = |key: &String| {
                key.starts_with("service ")
                    && services
                        .as_ref()
                        .is_none_or(|(short, here)| short.contains(key) || here.contains(key))
            };
            self.ports.retain(|key, ports| {
                now.get(key)
                    .map_or_else(|| is_due(key), |it| !it.is_superset(ports))
            });
            if self.ports.is_empty() || begun.elapsed() > RETURN_TIMEOUT {
                let short = &services.unwrap_or_default().0 - &self.short;
                let down = self
                    .ports
                    .keys()
                    .filter(|key| short.contains(*key) && !now.contains_key(*key));
                let down = down
                    .map(|it| {
                        Finding::warning(
                            format!("The {it} lacks tasks."),
                            "See `docker service ps`",
                        )
                    })
                    .collect();
                return Ok((self.ports.into_keys().collect(), down));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn running(engine: &Api) -> Result<BTreeMap<String, BTreeSet<u16>>> {
    let mut all = BTreeMap::new();
    for container in engine
        .containers()?
        .iter()
        .filter(|it| it["State"]["Running"] == true)
    {
        let key = match service(container) {
            Some(service) => format!("service {service}"),
            None => format!("container {}", name(container)),
        };
        all.insert(key, listening(container));
    }
    Ok(all)
}

/// The services that lack tasks, and those with a task on this node. `None` on a worker.
fn services(engine: &Api) -> Option<(BTreeSet<String>, BTreeSet<String>)> {
    let all = engine.get("/services?status=true").ok()?;
    let node = engine.get("/info").ok()?["Swarm"]["NodeID"].take();
    let filters = serde_json::json!({"node": [node], "desired-state": ["running"]}).to_string();
    let tasks = engine
        .get(&skep_client::url("/tasks", &[("filters", &filters)]))
        .ok()?;
    let key = |it: &Value| format!("service {}", name(&it["Spec"]));
    let is_short = |it: &&Value| {
        it["ServiceStatus"]["RunningTasks"].as_u64() < it["ServiceStatus"]["DesiredTasks"].as_u64()
    };
    let is_here = |it: &&Value| each(&tasks).any(|task| task["ServiceID"] == it["ID"]);
    Some((
        each(&all).filter(is_short).map(key).collect(),
        each(&all).filter(is_here).map(key).collect(),
    ))
}

/// Reads the socket tables, so that the programs see no connection.
fn listening(container: &Value) -> BTreeSet<u16> {
    let published =
        entries(&container["NetworkSettings"]["Ports"]).filter(|(_, it)| each(it).next().is_some());
    let published: BTreeSet<u16> = published
        .filter_map(|(port, _)| port.strip_suffix("/tcp")?.parse().ok())
        .collect();
    let read = |table| {
        std::fs::read_to_string(format!("/proc/{}/net/{table}", container["State"]["Pid"])).ok()
    };
    let tables: String = ["tcp", "tcp6"]
        .into_iter()
        .filter(|_| !published.is_empty())
        .filter_map(read)
        .collect();
    let ports = tables.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        let (_, port) = fields.nth(1)?.split_once(':')?;
        u16::from_str_radix(port, 16)
            .ok()
            .filter(|_| fields.nth(1) == Some(LISTEN))
    });
    ports.filter(|it| published.contains(it)).collect()
}
