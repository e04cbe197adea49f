//! A lab whose hosts have joined one swarm.

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use serde_json::json;

use crate::host::Host;
use crate::lab::{Lab, LabSpec};
use crate::location::LabLocation;
use crate::wait::{DEADLINE, within};

/// Starts a host's daemon with these flags.
type StartHost = fn(&mut Host, &[&str]) -> Result<()>;

/// `Cluster::standard().start(program)`, or `Cluster::managers(1).workers(2).start(program)`.
#[derive(Debug, Clone)]
pub struct ClusterBuilder {
    managers: usize,
    workers: usize,
    /// The host that initialises the swarm, and so is its first leader.
    first_leader: usize,
    location: Option<LabLocation>,
    report: fn(&str),
    daemon_flags: Vec<String>,
    start: StartHost,
    is_plain_text: bool,
}

/// A lab whose hosts have joined one swarm: managers first.
#[derive(Debug)]
pub struct Cluster {
    lab: Lab,
    managers: usize,
}

impl Cluster {
    /// The default cluster of tests: three managers and two workers. The third manager starts as the leader, so a
    /// client of `hosts[0]` or `hosts[1]` talks to a follower.
    pub fn standard() -> ClusterBuilder {
        ClusterBuilder {
            first_leader: 2,
            ..Self::managers(3).workers(2)
        }
    }

    /// A cluster with this number of managers, of which the first starts as the leader.
    pub fn managers(managers: usize) -> ClusterBuilder {
        ClusterBuilder {
            managers,
            workers: 0,
            first_leader: 0,
            location: None,
            report: |_| {},
            daemon_flags: Vec::new(),
            start: |host, _| host.start(),
            is_plain_text: false,
        }
    }

    /// The index in `hosts` of the current leader. Waits for an election to end.
    pub fn leader(&self) -> Result<usize> {
        let managers = &self.hosts[..self.managers];
        let leads = |host: &Host| {
            let own = host.api("GET", "/info", None).ok()?.json();
            let path = format!("/nodes/{}", own["Swarm"]["NodeID"].as_str()?);
            host.api("GET", &path, None).ok()?.json()["ManagerStatus"]["Leader"].as_bool()
        };
        within(DEADLINE, "a manager is the leader", || {
            let leader = managers.iter().position(|host| leads(host) == Some(true));
            leader.ok_or_else(|| "none says so".to_owned())
        })
    }
}

impl ClusterBuilder {
    /// Adds this number of workers.
    pub fn workers(mut self, workers: usize) -> Self {
        self.workers = workers;
        self
    }

    /// Reachable from this machine, at a location that another process owns.
    pub fn reachable_at(mut self, location: LabLocation) -> Self {
        self.location = Some(location);
        self
    }

    /// Calls `report` with each step.
    pub fn reporting(mut self, report: fn(&str)) -> Self {
        self.report = report;
        self
    }

    /// A flag for every daemon.
    pub fn daemon_flag(mut self, flag: &str) -> Self {
        self.daemon_flags.push(flag.to_owned());
        self
    }

    /// The swarm is not encrypted.
    pub fn in_plain_text(mut self) -> Self {
        self.is_plain_text = true;
        self
    }

    /// Starts another daemon than skep on every host.
    pub fn started_by(mut self, start: StartHost) -> Self {
        self.start = start;
        self
    }

    /// Makes the hosts, starts the daemons, initialises the swarm and joins it.
    pub fn start(self, program: impl Into<PathBuf>) -> Result<Cluster> {
        let mut spec = LabSpec::new(program, self.managers + self.workers);
        spec.reachable = self.location.is_some();
        spec.location = self.location;
        spec.daemon_flags.clone_from(&self.daemon_flags);
        (self.report)(&format!("Making {} hosts", spec.hosts));
        let mut lab = Lab::new(&spec)?;
        let flags: Vec<&str> = self.daemon_flags.iter().map(String::as_str).collect();
        for host in &mut lab.hosts {
            (self.report)(&format!("Starting the daemon of {}", host.name));
            (self.start)(host, &flags)?;
        }
        (self.report)("Joining them to a swarm");
        let first = lab.hosts.get(self.first_leader);
        let first = first.context("a cluster needs a manager")?;
        let leader = format!("{}:2377", first.address);
        let spec = match self.is_plain_text {
            true => json!({"Labels": {skep_objects::ENCRYPT_LABEL: "false"}}),
            false => json!({}),
        };
        let body = json!({"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": first.address.to_string(), "Spec": spec});
        expect_ok("init", &first.api("POST", "/swarm/init", Some(&body))?)?;
        let swarm = first.api("GET", "/swarm", None)?.json();
        let hosts = lab.hosts.iter().enumerate();
        for (number, host) in hosts.filter(|(number, _)| *number != self.first_leader) {
            let role = if number < self.managers {
                "Manager"
            } else {
                "Worker"
            };
            let body = json!({
                "ListenAddr": "0.0.0.0:2377",
                "AdvertiseAddr": host.address.to_string(),
                "RemoteAddrs": [leader],
                "JoinToken": swarm["JoinTokens"][role],
            });
            expect_ok("join", &host.api("POST", "/swarm/join", Some(&body))?)?;
        }
        Ok(Cluster {
            lab,
            managers: self.managers,
        })
    }
}

fn expect_ok(what: &str, answer: &crate::Answer) -> Result<()> {
    if answer.status != 200 {
        bail!("{what}: {} {}", answer.status, answer.text());
    }
    Ok(())
}

impl Deref for Cluster {
    type Target = Lab;

    fn deref(&self) -> &Lab {
        &self.lab
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Lab {
        &mut self.lab
    }
}
