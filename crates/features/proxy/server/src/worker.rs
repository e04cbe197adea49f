//! A worker thread with its own connections. It shares no per-request state with the others.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener as Listener};
use std::sync::Arc;
use std::time::Duration;

use skep_async::boxed;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use crate::connection::Host;
use crate::proxy::Proxy;
use crate::requests::shutdown_requested;
use crate::shared::Shared;

/// How often idle connections are closed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(15);
/// After a persistent error, such as running out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long connections may take to finish at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(300);

/// A client that is dead, or reads nothing of a response, for this long is disconnected.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);

/// The settings and signals that all workers share.
#[derive(Clone, Debug)]
pub(crate) struct WorkerConfig {
    pub ports: watch::Receiver<Ports>,
    pub is_shutting_down: watch::Receiver<bool>,
}

pub(crate) type Ports = BTreeMap<u16, Arc<Listener>>;

/// Serves until the process shuts down and its connections have ended.
pub(crate) async fn run(shared: Arc<Shared>, mut config: WorkerConfig) {
    let host = Host {
        proxy: Arc::new(Proxy::new(&shared)),
        is_shutting_down: config.is_shutting_down.clone(),
    };
    let mut connections = JoinSet::new();
    let (accepted, mut incoming) = tokio::sync::mpsc::channel(64);
    let mut accepting: BTreeMap<u16, (Arc<Listener>, AbortHandle)> = BTreeMap::new();
    let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
    let mut gone = shared.gone();
    loop {
        tokio::select! {
            biased;
            () = shutdown_requested(&mut config.is_shutting_down) => break,
            changed = config.ports.changed() => {
                if changed.is_err() {
                    break;
                }
                let ports = config.ports.borrow_and_update().clone();
                listen(&mut accepting, &ports, &accepted);
            }
            Some((stream, peer, port)) = incoming.recv() => {
                connections.spawn(boxed(host.clone().serve(stream, peer, port)));
            }
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
            tasks = gone.recv() => match tasks {
                Ok(tasks) => host.proxy.forget(&tasks),
                Err(_) => host.proxy.sweep(),
            },
            _ = sweep.tick() => {
                host.proxy.sweep();
                shared.clients.sweep();
            }
        }
    }
    for (_, accepting) in accepting.into_values() {
        accepting.abort();
    }
    let ended = async { while connections.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, ended).await;
}

type Accepted = (tokio::net::TcpStream, SocketAddr, u16);

/// Accepts on these ports and on no others. A listener that stays loses no connection.
fn listen(
    accepting: &mut BTreeMap<u16, (Arc<Listener>, AbortHandle)>,
    ports: &Ports,
    accepted: &tokio::sync::mpsc::Sender<Accepted>,
) {
    accepting.retain(|port, (listener, task)| {
        let stays = ports.get(port).is_some_and(|it| Arc::ptr_eq(it, listener));
        if !stays {
            task.abort();
        }
        stays
    });
    for (port, listener) in ports {
        if accepting.contains_key(port) {
            continue;
        }
        let own = tune(listener).and_then(|()| TcpListener::from_std(listener.try_clone()?));
        match own {
            Ok(own) => {
                let task = skep_async::spawn(accept(own, *port, accepted.clone()));
                accepting.insert(*port, (Arc::clone(listener), task.abort_handle()));
            }
            Err(error) => tracing::error!(port, %error, "failed to listen on a port"),
        }
    }
}

/// Set once on the listener, since accepted sockets inherit them: that saves calls for each client.
fn tune(listener: &Listener) -> std::io::Result<()> {
    let socket = socket2::SockRef::from(listener);
    let keepalive = socket2::TcpKeepalive::new()
        .with_time(CLIENT_TIMEOUT / 2)
        .with_interval(CLIENT_TIMEOUT / 8);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.set_tcp_user_timeout(Some(CLIENT_TIMEOUT))?;
    socket.set_tcp_nodelay(true)
}

async fn accept(listener: TcpListener, port: u16, accepted: tokio::sync::mpsc::Sender<Accepted>) {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                if accepted.send((stream, peer, port)).await.is_err() {
                    return;
                }
            }
            Err(error) => {
                tracing::debug!(port, %error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}
