//! Port 7946/tcp: node services talk to each other there, and while a dockerd is in the swarm its gossip comes in too. Firewalls
//! between the nodes of a Docker Swarm let it through. In an encrypted swarm it is served inside the tunnel instead.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_async::boxed;
use skep_rpc::{NodeDialer, NodePaths};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, warn};

/// The TCP port that every node of a swarm listens on.
pub const PORT: u16 = skep_gossip::PORT;
/// How TLS begins. No message of the gossip does.
const TLS_HANDSHAKE: u8 = 0x16;
/// How long until a port that another program has is tried again.
const PORT_PAUSE: Duration = Duration::from_secs(5);
/// How long a caller may take for its first byte.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit of concurrent connections. Any further one is closed, and its node tries elsewhere.
const MAX_CONNECTIONS: usize = 256;

/// The port, and the receivers of its connections.
#[derive(Debug)]
pub struct NodePort {
    address: IpAddr,
    is_bound: watch::Sender<bool>,
    gossip: Mutex<Option<mpsc::Sender<TcpStream>>>,
}

impl NodePort {
    /// `address` is where other nodes reach this one.
    pub(crate) fn new(address: IpAddr) -> Self {
        Self {
            address,
            is_bound: watch::Sender::new(false),
            gossip: Mutex::default(),
        }
    }

    /// Whether this node has the port.
    pub fn is_bound(&self) -> watch::Receiver<bool> {
        self.is_bound.subscribe()
    }

    /// Where other nodes reach this one, once the port is bound.
    pub fn addr(&self) -> SocketAddr {
        SocketAddr::new(self.address, PORT)
    }

    /// What comes in for the gossip from now on.
    ///
    /// # Errors
    /// Another program has the port.
    pub(crate) async fn gossip(&self) -> io::Result<mpsc::Receiver<TcpStream>> {
        let mut is_bound = self.is_bound();
        let bound = timeout(PORT_PAUSE, is_bound.wait_for(|is_bound| *is_bound));
        if bound.await.is_err() {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let (sender, streams) = mpsc::channel(16);
        *self.gossip.lock() = Some(sender);
        Ok(streams)
    }

    /// Listens until this is dropped, on the host or in the tunnel or on both. `accept` gets the TLS connections.
    pub(crate) async fn run<F>(
        self: Arc<Self>,
        dialer: NodeDialer,
        accept: impl Fn(TcpStream) -> F + Clone + Send + Sync + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let on_host = async {
            let mut paths = dialer.watch();
            while paths.wait_for(|paths| !paths.is_tunnel_only).await.is_ok() {
                tokio::select! {
                    () = self.serve(None, accept.clone()) => {}
                    () = until(&dialer, |paths| paths.is_tunnel_only) => {}
                }
            }
        };
        let in_tunnel = async {
            loop {
                until(&dialer, |paths| paths.tunnel.is_some()).await;
                let Some(tunnel) = dialer.watch().borrow().tunnel.clone() else {
                    continue;
                };
                let id = Some(tunnel.id());
                tokio::select! {
                    () = self.serve(Some(tunnel), accept.clone()) => {}
                    () = until(&dialer, |paths| paths.tunnel.as_ref().map(Handle::id) != id) => {}
                }
            }
        };
        tokio::join!(on_host, in_tunnel);
    }

    /// Serves the port on the host, or in the namespace of this runtime.
    async fn serve<F>(
        self: &Arc<Self>,
        tunnel: Option<Handle>,
        accept: impl Fn(TcpStream) -> F + Clone + Send + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut has_told = false;
        let listener = loop {
            let bound = match &tunnel {
                Some(runtime) => bind_in_tunnel(runtime).await,
                None => bind(self.address).await,
            };
            match bound {
                Ok(listener) => break listener,
                Err(error) if !has_told => {
                    has_told = true;
                    warn!(%error, addr = %SocketAddr::new(self.address, PORT), "binding the image port failed: \
                    this node pulls from other nodes but does not serve them");
                }
                Err(_) => {}
            }
            tokio::time::sleep(PORT_PAUSE).await;
        };
        self.is_bound.send_replace(true);
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((stream, _)) if connections.len() < MAX_CONNECTIONS => {
                        connections.spawn(boxed(Arc::clone(self).take(stream, accept.clone())));
                    }
                    Ok(_) => {}
                    Err(error) => {
                        // The usual cause is a lack of file descriptors. A pause avoids a busy loop.
                        debug!(%error, "accepting a connection on the image port failed");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn take<F: Future<Output = ()>>(
        self: Arc<Self>,
        stream: TcpStream,
        accept: impl FnOnce(TcpStream) -> F,
    ) {
        let mut first = [0];
        match timeout(FIRST_BYTE_TIMEOUT, stream.peek(&mut first)).await {
            Ok(Ok(1..)) if first == [TLS_HANDSHAKE] => accept(stream).await,
            Ok(Ok(1..)) => {
                // Without a gossip member the connection is dropped.
                let gossip = self.gossip.lock().clone();
                let _ = gossip.map(|gossip| gossip.try_send(stream));
            }
            _ => {}
        }
    }
}

async fn until(dialer: &NodeDialer, condition: impl Fn(&NodePaths) -> bool) {
    // The dialer has the sender, so this cannot fail.
    let _ = dialer.watch().wait_for(condition).await;
}

async fn bind_in_tunnel(runtime: &Handle) -> io::Result<TcpListener> {
    let bind = async {
        TcpListener::bind((Ipv6Addr::UNSPECIFIED, PORT))
            .await?
            .into_std()
    };
    TcpListener::from_std(runtime.spawn(boxed(bind)).await??)
}

async fn bind(address: IpAddr) -> io::Result<TcpListener> {
    // A router may translate the address to one of this host.
    let any = match address {
        IpAddr::V4(_) => IpAddr::from([0; 4]),
        IpAddr::V6(_) => IpAddr::from([0; 16]),
    };
    match TcpListener::bind((address, PORT)).await {
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            TcpListener::bind((any, PORT)).await
        }
        bound => bound,
    }
}
