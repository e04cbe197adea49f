//! The settings of a container's resolver.

use std::net::{IpAddr, Ipv4Addr};

/// Where containers find their name server.
pub const EMBEDDED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// Settings of one container's resolver. Names come from the networks it is attached to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsSpec {
    /// `--dns`: where unknown names go, asked from the container's own network; empty means the daemon's.
    pub upstreams: Vec<IpAddr>,
    /// Names that only this container knows (`--link`), each with its target name, both in lower case. Among
    /// duplicates, the first that exists is used.
    pub links: Vec<(String, String)>,
    /// The container may not reach the outside, so the host's servers are not asked for it: unknown names are
    /// answered with NXDOMAIN.
    pub no_forward: bool,
    /// The container's stack, in lower case, or empty. Names in it take precedence over those of other stacks.
    pub stack: String,
    /// The container's service, or empty. The container also finds those of its tasks that are starting.
    pub service_id: String,
    /// The container's task, or empty.
    pub task_id: String,
}
