//! Relays TCP connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use skep_netlink::NetnsSockets;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{RelayTarget, ServingGuard};

/// How long a container may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The TCP keepalive idle time and probe interval, as in Go.
const KEEPALIVE: Duration = Duration::from_secs(15);
/// Connections of one port at once; more wait in the kernel's queue.
const MAX_CONNECTIONS: usize = 4096;

pub(super) struct Relay {
    listener: TcpListener,
    target: RelayTarget,
    // Declared after the listener, because dropping it signals that the port is free.
    _serving: ServingGuard,
}

impl Relay {
    pub fn new(
        socket: std::net::TcpListener,
        target: RelayTarget,
        serving: ServingGuard,
    ) -> io::Result<Relay> {
        socket.set_nonblocking(true)?;
        Ok(Relay {
            listener: TcpListener::from_std(socket)?,
            target,
            _serving: serving,
        })
    }

    pub async fn run(self) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if connections.len() < MAX_CONNECTIONS => {
                    match accepted {
                        Ok((client, _)) => {
                            // Others' connections may have to end first: this one waits, and those
                            // behind it in the kernel's queue.
                            let permit = Arc::clone(&self.target.connections).acquire_owned().await;
                            let carried = carry(client, self.target.to, self.target.host.clone());
                            connections.spawn(boxed(async move {
                                carried.await;
                                drop(permit);
                            }));
                        }
                        // Out of descriptors: leave the others time to end.
                        Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                    }
                }
                Some(_) = connections.join_next() => {}
            }
        }
    }
}

/// Relays one connection to its end.
async fn carry(mut client: TcpStream, to: SocketAddr, host: NetnsSockets) {
    match timeout(CONNECT_TIMEOUT, connect(to, &host)).await {
        Ok(Ok(mut server)) => {
            let _ = client.set_nodelay(true);
            // Detects a peer that disappeared without closing the connection.
            let alive = TcpKeepalive::new()
                .with_time(KEEPALIVE)
                .with_interval(KEEPALIVE);
            for end in [&client, &server] {
                let _ = SockRef::from(end).set_tcp_keepalive(&alive);
            }
            let _ = copy_bidirectional(&mut client, &mut server).await;
        }
        failed => {
            let error = failed.map(|connected| connected.map(drop));
            tracing::debug!(addr = %to, ?error, "a container does not accept connections of its published port");
            // The client gets a reset, as if the port were closed.
            let _ = client.set_zero_linger();
        }
    }
}

async fn connect(to: SocketAddr, host: &NetnsSockets) -> io::Result<TcpStream> {
    let make = || {
        let (domain, kind) = (socket2::Domain::for_address(to), socket2::Type::STREAM);
        socket2::Socket::new(domain, kind.nonblocking(), None)
    };
    let socket = TcpSocket::from_std_stream(host.run(make)?.into());
    let stream = socket.connect(to).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}
