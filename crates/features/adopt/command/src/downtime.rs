//! Measures the downtime as clients see it: until tasks run again, and programs listen on their published ports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::error::Result;
use crate::finding::Finding;
use crate::host::Api;
use crate::json::{each, entries, name, service};

const RETURN_TIMEOUT: Duration = Duration::from_secs(30);
/// A task that fails at each start runs for a moment too.
const MIN_TASK_UPTIME: Duration = Duration::from_secs(2);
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

/// The end of the downtime.
pub(crate) struct Return {
    pub at: Instant,
    /// Containers and services that were not serving by then.
    pub late: Vec<String>,
    /// For those of them that are known to be missing on this host.
    pub findings: Vec<Finding>,
}

impl Serving {
    pub fn of(engine: &Api) -> Result<Self> {
        Ok(Self {
            ports: running(engine)?,
            short: services(engine).unwrap_or_default().0,
        })
    }

    /// Waits until all are back, except containers that have ended and tasks that run elsewhere.
    pub fn await_return(&self, engine: &Api) -> Result<Return> {
        let is_service = |key: &String| key.starts_with("service ");
        let has_tasks = self.ports.keys().any(is_service);
        let (begun, mut back) = (Instant::now(), None);
        let mut last_missing = BTreeMap::new();
        loop {
            let (now, services) = (running(engine)?, services(engine));
            let is_due = |key: &String| {
                is_service(key)
                    && services
                        .as_ref()
                        .is_none_or(|(short, here)| short.contains(key) || here.contains(key))
            };
            let late = self.ports.iter().filter(|(key, ports)| {
                now.get(*key)
                    .map_or_else(|| is_due(key), |it| !it.is_superset(ports))
            });
            let mut late: BTreeSet<String> = late.map(|(key, _)| key.clone()).collect();
            last_missing.retain(|_, at: &mut Instant| at.elapsed() < MIN_TASK_UPTIME);
            let missing = late.iter().filter(|it| !now.contains_key(*it));
            last_missing.extend(missing.map(|it| (it.clone(), Instant::now())));
            back = late.is_empty().then(|| back.unwrap_or_else(Instant::now));
            let is_over = match back {
                Some(at) => !has_tasks || at.elapsed() >= MIN_TASK_UPTIME,
                None => begun.elapsed() > RETURN_TIMEOUT,
            };
            if is_over {
                // The timeout may fall into the moment in which a failing task runs.
                late.extend(last_missing.keys().filter(|_| back.is_none()).cloned());
                let describe = |key: &String| match !last_missing.contains_key(key) {
                    true => Some(Finding::warning(
                        format!("The {key} does not listen on its published ports yet."),
                        "See its logs",
                    )),
                    false => (services.is_some() && !self.short.contains(key)).then(|| {
                        Finding::warning(
                            format!("The {key} lacks tasks."),
                            "See `docker service ps`",
                        )
                    }),
                };
                return Ok(Return {
                    at: back.unwrap_or_else(Instant::now),
                    findings: late.iter().filter_map(describe).collect(),
                    late: late.into_iter().collect(),
                });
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
