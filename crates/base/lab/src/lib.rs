//! Simulated hosts built from network namespaces, for `skep playground` and for tests.
//!
//! A [`Lab`] is a number of [`Host`]s on one switch: each has a network namespace, a host name, a
//! state directory, a socket, and runs `skep daemon`. A [`Cluster`] is a lab whose hosts have joined
//! one swarm. Everything carries the lab's name and is removed when the lab is dropped, also after a
//! panic: processes, namespaces, mounts, cgroups, files. If the process is killed, the next lab removes
//! what is left ([`LabLocation`]). `SKEP_KEEP=1` keeps the state directories.
//!
//! Needs root, and `ip`, `nsenter` and `unshare` (Debian: iproute2, util-linux).

mod clean;
mod cluster;
mod command;
mod host;
mod http;
mod lab;
mod leaks;
mod link;
mod location;
mod wait;

pub use clean::{end_cgroup, unmount_all};
pub use cluster::{Cluster, ClusterBuilder};
pub use command::{Output, inside};
pub use host::Host;
pub use http::{Answer, ask_in, get, get_in, request, upload};
pub use lab::{Lab, LabSpec};
pub use leaks::leaks;
pub use location::{HeldLocation, LabLocation, sweep_killed};
pub use wait::{DEADLINE, within};
