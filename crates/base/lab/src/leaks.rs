//! Finds what containers and networks of a lab have left behind.

use std::path::{Path, PathBuf};

use crate::clean::{cgroups, mounts, processes};
use crate::host::Host;

/// Describes what is left of a lab's containers and networks. Its daemons do not count.
pub fn leaks(dir: &Path, name: &str, hosts: &[Host]) -> Vec<String> {
    let daemons: Vec<u32> = hosts.iter().filter_map(Host::pid).collect();
    let mut found: Vec<String> = processes(dir)
        .into_iter()
        .filter(|(pid, _)| !daemons.contains(pid))
        .map(|(pid, command)| format!("process {pid}: {command}"))
        .collect();
    let own: Vec<PathBuf> = hosts.iter().map(Host::exec_root).collect();
    let mounts = mounts(dir).into_iter().filter(|at| !own.contains(at));
    found.extend(mounts.map(|mount| format!("mount {}", mount.display())));
    found.extend(
        cgroups(|cgroup| cgroup.starts_with(&format!("{name}-")))
            .into_iter()
            .map(|cgroup| format!("cgroup {}", cgroup.display())),
    );
    for host in hosts {
        found.extend(
            network_leaks(host)
                .into_iter()
                .map(|leak| format!("{}: {leak}", host.name)),
        );
    }
    found
}

/// Interfaces and rules beyond those that a host has of its own.
fn network_leaks(host: &Host) -> Vec<String> {
    let mut found = Vec::new();
    let links = host.inside("ip").args(["-o", "link"]).output();
    let links = links
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .unwrap_or_default();
    for line in links.lines() {
        let name = line
            .split(": ")
            .nth(1)
            .unwrap_or_default()
            .split('@')
            .next()
            .unwrap_or_default();
        if !matches!(name, "lo" | "eth0" | "docker0" | "") {
            found.push(format!("interface {name}"));
        }
    }
    found
}
