//! Decides how a daemon connects to other nodes: at their advertised addresses, or inside the tunnel of an encrypted swarm.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::host_probe::{PROBED_PORT, host_answers};

const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Clones share their paths.
#[derive(Debug, Clone, Default)]
pub struct NodeDialer(Arc<watch::Sender<NodePaths>>);

/// The default is a swarm without encryption.
#[derive(Debug, Clone, Default)]
pub struct NodePaths {
    /// A runtime whose thread is in the tunnel's network namespace, while the node accepts connections there.
    pub tunnel: Option<Handle>,
    /// By node id, while the node connects through the tunnel. Other nodes cannot be reached then.
    pub routes: Option<BTreeMap<String, TunnelRoute>>,
    /// The node accepts no connections outside the tunnel.
    pub is_tunnel_only: bool,
    /// The managers have said whether the swarm is encrypted, now or to an earlier daemon.
    pub is_known: bool,
}

/// The path to a node inside the tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TunnelRoute {
    pub address: Ipv6Addr,
    pub is_relayed: bool,
}

/// Where to connect to.
#[derive(Debug, Clone)]
pub struct DialTarget {
    pub addr: SocketAddr,
    /// The runtime on which the socket has to be created; `None` for any.
    pub runtime: Option<Handle>,
}

impl NodeDialer {
    /// Replaces the paths. Connections to nodes whose path has changed are closed, and their owners connect again.
    pub fn set(&self, paths: NodePaths) {
        self.0.send_replace(paths);
    }

    /// The current paths, and their changes.
    pub fn watch(&self) -> watch::Receiver<NodePaths> {
        self.0.subscribe()
    }

    /// Whether connections go through the tunnel.
    pub fn uses_tunnel(&self) -> bool {
        self.0.borrow().routes.is_some()
    }

    /// Whether a manager relays the packets to this node.
    pub fn is_relayed(&self, node: &str) -> bool {
        let route = self.0.borrow().route_to(node);
        route.is_some_and(|route| route.is_relayed)
    }

    /// Where a node that advertises `addr` is reached.
    ///
    /// # Errors
    /// The swarm is encrypted, and the tunnel does not lead to that node.
    pub fn target(&self, node: &str, addr: SocketAddr) -> io::Result<DialTarget> {
        let paths = self.0.borrow();
        if paths.routes.is_none() {
            return Ok(DialTarget {
                addr,
                runtime: None,
            });
        }
        match (paths.route_to(node), &paths.tunnel) {
            (Some(route), Some(runtime)) => Ok(DialTarget {
                addr: SocketAddr::new(route.address.into(), addr.port()),
                runtime: Some(runtime.clone()),
            }),
            _ => Err(io::Error::other("the tunnel has no path to this node")),
        }
    }

    pub(crate) async fn connect(&self, node: &str, addr: SocketAddr) -> io::Result<TcpStream> {
        let DialTarget { addr, runtime } = self.target(node, addr)?;
        let Some(runtime) = runtime else {
            return TcpStream::connect(addr).await;
        };
        let connect = async move { TcpStream::connect(addr).await?.into_std() };
        let connected = AbortOnDropHandle::new(runtime.spawn(boxed(connect))).await?;
        TcpStream::from_std(connected?)
    }

    /// Returns when the path to a node is no longer what it is at this call.
    pub fn path_changed(&self, node: &str) -> impl Future<Output = ()> + Send + use<> {
        let dialer = self.clone();
        let node = node.to_owned();
        let before = self.0.borrow().route_to(&node);
        async move {
            // `dialer` keeps the sender alive.
            let _ = dialer
                .watch()
                .wait_for(|paths| paths.route_to(&node) != before)
                .await;
        }
    }

    /// Waits a few seconds at most until it is known whether the swarm is encrypted, and if so until the path to `node`
    /// has been tested. A node that has just joined needs that long.
    pub async fn settle(&self, node: Option<&str>) {
        let is_settled = |paths: &NodePaths| {
            let has_route = node.is_none_or(|node| paths.route_to(node).is_some());
            paths.is_known && (paths.routes.is_none() || has_route)
        };
        let _ = tokio::time::timeout(SETTLE_TIMEOUT, self.watch().wait_for(is_settled)).await;
    }

    /// Returns when the tunnel has a path to this node, which may be never.
    pub async fn await_route(&self, node: &str) {
        let _ = self
            .watch()
            .wait_for(|paths| paths.route_to(node).is_some())
            .await;
    }

    /// Like [`host_answers`], but inside the tunnel if the swarm is encrypted. An address with a port is that of a
    /// manager's Raft, which stays outside. `None` if the tunnel has no path to the node yet.
    pub async fn host_answers(&self, node: &str, address: &str, within: Duration) -> Option<bool> {
        if address.parse::<SocketAddr>().is_ok() {
            return Some(host_answers(address, within).await);
        }
        if !self.uses_tunnel() {
            // A switch ends the probes outside the tunnel too.
            return tokio::select! {
                answers = host_answers(address, within) => Some(answers),
                () = self.path_changed(node) => None,
            };
        }
        let any = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), PROBED_PORT);
        let DialTarget { addr, runtime } = self.target(node, any).ok()?;
        let probe = async move { host_answers(&addr.to_string(), within).await };
        let probed = AbortOnDropHandle::new(runtime?.spawn(boxed(probe))).await;
        probed.ok()
    }
}

impl NodePaths {
    fn route_to(&self, node: &str) -> Option<TunnelRoute> {
        self.routes.as_ref()?.get(node).copied()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn through_tunnel(address: &str) -> NodePaths {
        let route = TunnelRoute {
            address: address.parse().unwrap(),
            is_relayed: false,
        };
        NodePaths {
            tunnel: Some(Handle::current()),
            routes: Some([("a".to_owned(), route)].into()),
            ..NodePaths::default()
        }
    }

    #[tokio::test]
    async fn an_encrypted_swarm_never_dials_an_advertised_address() {
        let dialer = NodeDialer::default();
        let advertised = "192.0.2.1:7946".parse().unwrap();
        assert_eq!(dialer.target("a", advertised).unwrap().addr, advertised);
        dialer.set(through_tunnel("fd00::1"));
        assert_eq!(
            dialer.target("a", advertised).unwrap().addr.to_string(),
            "[fd00::1]:7946"
        );
        assert!(dialer.target("unknown", advertised).is_err());
    }

    #[tokio::test]
    async fn only_another_path_counts_as_a_change() {
        let dialer = NodeDialer::default();
        dialer.set(through_tunnel("fd00::1"));
        let mut changed = Box::pin(dialer.path_changed("a"));
        dialer.set(through_tunnel("fd00::1"));
        assert!((&mut changed).now_or_never().is_none());
        dialer.set(through_tunnel("fd00::2"));
        assert!(changed.now_or_never().is_some());
    }
}
