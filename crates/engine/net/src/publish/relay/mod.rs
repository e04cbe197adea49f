//! Relays for published ports that the kernel cannot translate to a container's port.
//!
//! There are two cases. The container may have no address of the host's family (`-p [::]:80:80` on a
//! network without IPv6). Or the host's address is `::1`, from which translated packets do not return
//! if bridged frames pass the firewall. In both cases the daemon itself serves the socket that reserves
//! the port, and the container sees the host as its client. No other traffic of published ports goes
//! through the daemon.

mod tcp;
mod udp;

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use skep_async::boxed;
use skep_netlink::{Netns, NetnsSockets, Protocol};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

use super::PublishedPort;

/// How long a relay may take to close its socket.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// More relayed connections and UDP clients there are never at once.
const MAX_CONNECTIONS: u64 = 1 << 14;

/// Where relays run, and where their sockets are.
#[derive(Debug, Clone)]
pub(crate) struct Relays {
    runtime: Handle,
    host: NetnsSockets,
    connections: ConnectionLimit,
}

/// The limit for relayed connections and UDP clients of all ports.
type ConnectionLimit = Arc<Semaphore>;

/// Permits half of the daemon's descriptors, two for each connection, so that clients of relayed ports
/// cannot exhaust them.
fn connection_limit() -> ConnectionLimit {
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let connections = (descriptors / 4).min(MAX_CONNECTIONS);
    Arc::new(Semaphore::new(
        usize::try_from(connections).unwrap_or_default(),
    ))
}

/// A running relay. It stops when dropped, with what it carries; its port is free then.
#[derive(Debug)]
pub(crate) struct Relay {
    task: AbortHandle,
    ended: Receiver<()>,
}

/// The destination of a relay, and the daemon's resources that it uses.
struct RelayTarget {
    to: SocketAddr,
    host: NetnsSockets,
    connections: ConnectionLimit,
}

/// Held by the relay's task as long as that has the socket.
type ServingGuard = Sender<()>;

impl Relays {
    pub fn new(runtime: &Handle, host: Netns) -> Relays {
        Relays {
            runtime: runtime.clone(),
            host: NetnsSockets::new(host),
            connections: connection_limit(),
        }
    }

    /// Serves a published port on its socket.
    pub fn start(&self, port: &PublishedPort, socket: OwnedFd) -> io::Result<Relay> {
        let target = RelayTarget {
            to: SocketAddr::new(port.container_ip, port.container_port),
            host: self.host.clone(),
            connections: self.connections.clone(),
        };
        let (serving, ended) = channel();
        let _guard = self.runtime.enter();
        let task = match port.protocol {
            Protocol::Tcp => {
                let relay = tcp::Relay::new(socket.into(), target, serving)?;
                self.runtime.spawn(boxed(relay.run()))
            }
            Protocol::Udp => {
                let relay = udp::Relay::new(socket.into(), target, serving)?;
                self.runtime.spawn(boxed(relay.run()))
            }
            Protocol::Sctp => return Err(io::ErrorKind::Unsupported.into()),
        };
        Ok(Relay {
            task: task.abort_handle(),
            ended,
        })
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
        if self.ended.recv_timeout(CLOSE_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
            tracing::warn!(
                "a relay of a published port did not close its socket in time: the port may stay in use for a moment"
            );
        }
    }
}
