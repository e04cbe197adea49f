//! Measures the downtime as clients see it: until tasks run again, and programs listen on their published ports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::error::Result;
use crate::host::Api;
use crate::json::{each, entries, name, service};

const RETURN_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// The running containers and services, each with its published TCP ports that it listens on.
#[derive(Debug, Default)]
pub(crate) struct Serving(BTreeMap<String, BTreeSet<u16>>);

impl Serving {
    pub fn of(engine: &Api) -> Result<Self> {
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
        Ok(Self(all))
    }

    /// Waits until all are back, and returns those that are not. A container that has ended will not be.
    pub fn await_return(mut self, engine: &Api) -> Result<Vec<String>> {
        let begun = Instant::now();
        loop {
            let now = Self::of(engine)?.0;
            self.0.retain(|key, ports| {
                now.get(key)
                    .map_or(key.starts_with("service "), |it| !it.is_superset(ports))
            });
            if self.0.is_empty() || begun.elapsed() > RETURN_TIMEOUT {
                return Ok(self.0.into_keys().collect());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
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
