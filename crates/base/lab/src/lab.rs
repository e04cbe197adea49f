//! Hosts on a switch.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::host::Host;
use crate::leaks;
use crate::link::{NETWORK, ip, limit_rate, outer};
use crate::location::{HeldLocation, LabLocation, sweep_killed};

const OUTSIDE: u8 = 254;
const CLIENT: u8 = 100;

/// What a lab is made of.
#[derive(Debug, Clone)]
pub struct LabSpec {
    pub program: PathBuf,
    pub hosts: usize,
    /// Whether this machine itself can reach the hosts.
    pub reachable: bool,
    /// A location that another process owns and clears; otherwise the lab takes one of its own.
    pub location: Option<LabLocation>,
    /// Flags that every daemon gets besides its directories and socket.
    pub daemon_flags: Vec<String>,
}

impl LabSpec {
    /// Hosts that are unreachable from outside the lab.
    pub fn new(program: impl Into<PathBuf>, hosts: usize) -> Self {
        Self {
            program: program.into(),
            hosts,
            reachable: false,
            location: None,
            daemon_flags: Vec::new(),
        }
    }
}

/// Hosts on a switch. They are removed completely when this is dropped.
#[derive(Debug)]
pub struct Lab {
    location: LabLocation,
    reachable: bool,
    /// The hosts, in order of their addresses.
    pub hosts: Vec<Host>,
    /// Cleared after the hosts have ended.
    _held: Option<HeldLocation>,
}

impl Lab {
    /// Makes the switch and the hosts; starts no daemon.
    pub fn new(spec: &LabSpec) -> Result<Self> {
        let (location, held) = match &spec.location {
            Some(location) => (location.clone(), None),
            None => {
                let held = LabLocation::take(spec.reachable)?;
                if let Err(error) = sweep_killed() {
                    eprintln!("leftovers of a killed lab: {error:#}");
                }
                (held.location().clone(), Some(held))
            }
        };
        let mut lab = Self {
            location,
            reachable: spec.reachable,
            hosts: Vec::new(),
            _held: held,
        };
        lab.make_switch()?;
        for number in 1..=spec.hosts {
            let host = lab.make_host(spec, number)?;
            lab.hosts.push(host);
        }
        Ok(lab)
    }

    /// The lab's directory.
    pub fn dir(&self) -> &Path {
        &self.location.dir
    }

    /// Name of the lab, and the cgroup that all its containers are below.
    pub fn name(&self) -> &str {
        &self.location.name
    }

    /// Takes a host off the network. Everything on it continues to run.
    pub fn disconnect(&self, host: usize) -> Result<()> {
        self.in_switch(&["link", "set", &format!("p{}", host + 1), "down"])
    }

    pub fn reconnect(&self, host: usize) -> Result<()> {
        self.in_switch(&["link", "set", &format!("p{}", host + 1), "up"])
    }

    /// Gives the switch's port of a host another MTU: larger frames do not pass, either way.
    pub fn set_port_mtu(&self, host: usize, mtu: u32) -> Result<()> {
        let port = format!("p{}", host + 1);
        self.in_switch(&["link", "set", &port, "mtu", &mtu.to_string()])
    }

    /// Limits the links of all hosts, and of the client's namespace if there is one, both ways: such as to `1gbit`.
    pub fn limit_links(&self, rate: &str) -> Result<()> {
        let hosts =
            (1..=self.hosts.len()).map(|number| (format!("host{number}"), format!("p{number}")));
        let client = namespace_path(&self.namespace("client"));
        let client = client
            .exists()
            .then(|| ("client".to_owned(), "pc".to_owned()));
        for (name, port) in hosts.chain(client) {
            limit_rate(&self.namespace("switch"), &port, rate)?;
            limit_rate(&self.namespace(&name), "eth0", rate)?;
        }
        Ok(())
    }

    /// A namespace on the switch that is not a host, where clients are, and its address.
    pub fn make_client(&self) -> Result<(PathBuf, Ipv4Addr)> {
        self.make_namespace("client", CLIENT, "pc")?;
        Ok((
            namespace_path(&self.namespace("client")),
            self.address(CLIENT),
        ))
    }

    /// Describes what is left of the lab outside its directory.
    pub fn leaks(&self) -> Vec<String> {
        leaks::leaks(&self.location.dir, &self.location.name, &self.hosts)
    }

    fn make_switch(&self) -> Result<()> {
        let switch = self.namespace("switch");
        ip(&["netns", "add", &switch])?;
        ip(&["-n", &switch, "link", "set", "lo", "up"])?;
        ip(&["-n", &switch, "link", "add", "br0", "type", "bridge"])?;
        ip(&["-n", &switch, "link", "set", "br0", "up"])?;
        // The router of the hosts: their default routes need somewhere to go.
        ip(&[
            "-n",
            &switch,
            "addr",
            "add",
            &format!("{}/24", self.address(1)),
            "dev",
            "br0",
        ])?;
        if self.reachable {
            let outer = outer(&self.location.name);
            ip(&[
                "link", "add", &outer, "type", "veth", "peer", "name", "po", "netns", &switch,
            ])?;
            ip(&["-n", &switch, "link", "set", "po", "master", "br0", "up"])?;
            ip(&[
                "addr",
                "add",
                &format!("{}/24", self.address(OUTSIDE)),
                "dev",
                &outer,
            ])?;
            ip(&["link", "set", &outer, "up"])?;
        }
        Ok(())
    }

    fn make_host(&self, spec: &LabSpec, number: usize) -> Result<Host> {
        let name = format!("host{number}");
        let after_client = usize::from(number + 10 >= CLIENT.into());
        let last = u8::try_from(number + 10 + after_client).ok();
        let last = last
            .filter(|last| *last < OUTSIDE)
            .context("too many hosts")?;
        self.make_namespace(&name, last, &format!("p{number}"))?;
        Host::new(
            &name,
            namespace_path(&self.namespace(&name)),
            self.address(last),
            self.location.dir.join(&name),
            &spec.program,
            format!("/{}-{name}", self.location.name),
            &spec.daemon_flags,
        )
    }

    /// Makes a namespace with an `eth0` on the switch.
    fn make_namespace(&self, name: &str, last: u8, port: &str) -> Result<()> {
        let (namespace, switch) = (self.namespace(name), self.namespace("switch"));
        ip(&["netns", "add", &namespace])?;
        ip(&[
            "-n", &switch, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns",
            &namespace,
        ])?;
        ip(&["-n", &switch, "link", "set", port, "master", "br0", "up"])?;
        ip(&["-n", &namespace, "link", "set", "lo", "up"])?;
        ip(&[
            "-n",
            &namespace,
            "addr",
            "add",
            &format!("{}/24", self.address(last)),
            "dev",
            "eth0",
        ])?;
        ip(&["-n", &namespace, "link", "set", "eth0", "up"])?;
        ip(&[
            "-n",
            &namespace,
            "route",
            "add",
            "default",
            "via",
            &self.address(1).to_string(),
        ])
    }

    fn address(&self, last: u8) -> Ipv4Addr {
        Ipv4Addr::new(NETWORK[0], NETWORK[1], self.location.subnet, last)
    }

    fn namespace(&self, part: &str) -> String {
        format!("{}-{part}", self.location.name)
    }

    fn in_switch(&self, args: &[&str]) -> Result<()> {
        let switch = self.namespace("switch");
        let mut all = vec!["-n", switch.as_str()];
        all.extend(args);
        ip(&all)
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let failed = std::thread::panicking();
        for host in &mut self.hosts {
            if failed {
                eprintln!("--- log of {}\n{}", host.name, host.log_tail());
            }
            host.kill();
        }
    }
}

/// Where `ip netns add` pins a namespace.
fn namespace_path(name: &str) -> PathBuf {
    Path::new("/var/run/netns").join(name)
}
