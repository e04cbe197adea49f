//! What [`Net`](crate::Net) is opened with.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// Configuration of one daemon's part of the kernel's network.
#[derive(Clone, Debug)]
pub struct NetConfig {
    /// Run-time directory of the daemon; namespaces are pinned in `netns` under it.
    pub exec_root: PathBuf,
    /// Short name of this daemon (4 to 8 letters or digits), the same after each restart. It is
    /// part of every nft table and host interface name, so that several daemons share a namespace.
    pub instance: String,
    /// Name servers that unknown names go to; when empty those of the host's `/etc/resolv.conf`,
    /// read again at each change of the file.
    pub upstream_dns: Vec<IpAddr>,
    /// Turn on IPv4 and IPv6 forwarding in this namespace at the first network that needs it.
    pub ip_forward: bool,
    /// Where it was off before, it is on for containers only: what else would be forwarded is dropped.
    pub forward_drop: bool,
    /// Whether firewall rules are written in the host's namespace, for IPv4 and for IPv6. Without them
    /// published ports are relayed, and containers reach what the rules of other programs allow.
    pub rules: [bool; 2],
    /// The directory in which ufw has its files.
    pub etc: PathBuf,
    /// The file with the tunnel's plan. It has to survive a reboot, or the node would forget that its swarm is encrypted.
    pub tunnel_plan: PathBuf,
    pub tunnel_launcher: TunnelLauncher,
}

/// Runs the tunnel where the kernel has no WireGuard. Both functions get the path of its control socket.
#[derive(Clone, Copy, Debug)]
pub struct TunnelLauncher {
    /// Listens there, and starts what calls [`serve_tunnel`](crate::serve_tunnel).
    pub start: fn(&Path) -> io::Result<()>,
    /// Kills one that hangs.
    pub kill: fn(&Path),
}

impl NetConfig {
    /// The defaults, with the two values that have none. They have no tunnel process.
    pub fn new(exec_root: impl Into<PathBuf>, instance: impl Into<String>) -> Self {
        let exec_root = exec_root.into();
        Self {
            tunnel_plan: exec_root.join("tunnel-plan"),
            tunnel_launcher: TunnelLauncher {
                start: |_| Err(io::ErrorKind::Unsupported.into()),
                kill: |_| {},
            },
            exec_root,
            instance: instance.into(),
            upstream_dns: Vec::new(),
            ip_forward: true,
            forward_drop: true,
            rules: [true; 2],
            etc: PathBuf::from("/etc"),
        }
    }
}
