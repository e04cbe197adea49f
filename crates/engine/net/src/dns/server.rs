//! The name server of one container: sockets in its namespace, served by the daemon's runtime.
//!
//! The sockets have ports of the kernel's choice, since the container may want port 53 itself;
//! rules in the namespace lead 127.0.0.11:53 to them. If another process keeps them open while the daemon restarts,
//! queries wait in them, and the next daemon answers.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use skep_async::boxed;
use skep_netlink::nft::{Chain, Family, Hook, NftSocket, Table, Transaction};
use skep_netlink::{Cidr, Netns, NetnsSockets, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::answer::{Decision, decide, encode, error};
use super::forward::Forwarder;
use super::zone::{View, Zone};
use super::{Directory, DnsSpec, EMBEDDED};
use crate::error::NetError;

/// How long a TCP connection may be silent.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// TCP connections of one container at once.
const MAX_CONNECTIONS: usize = 64;
/// The limit for concurrently forwarded queries of one container.
const MAX_FORWARDED: usize = 256;

/// How long inherited sockets wait for the names of networks that may never be restored.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(3);

/// A running name server; it stops when dropped.
#[derive(Debug)]
pub(crate) struct DnsServer {
    zone: Arc<Zone>,
    udp: Arc<UdpSocket>,
    tcp: Arc<TcpListener>,
    tasks: [AbortHandle; 2],
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

#[derive(Debug)]
struct ServerState {
    zone: Arc<Zone>,
    forwarder: Arc<Forwarder>,
    /// In the container's namespace.
    own: NetnsSockets,
    waiting: Semaphore,
}

/// Starts name servers, which share the names of networks and the forwarder.
#[derive(Debug)]
pub(crate) struct DnsStarter {
    pub directory: Arc<Directory>,
    pub forwarder: Arc<Forwarder>,
    pub runtime: Handle,
    /// Cancelled when the names of all running containers are known again after a restart.
    pub restored: CancellationToken,
}

impl DnsStarter {
    /// Starts the server of a namespace, with rules that lead port 53 to it. `inherited` are the sockets of an
    /// earlier daemon.
    pub fn start(
        &self,
        netns: &Netns,
        nft: &mut NftSocket,
        spec: &DnsSpec,
        networks: Vec<String>,
        inherited: Option<[OwnedFd; 2]>,
    ) -> Result<DnsServer, NetError> {
        let view = View {
            spec: spec.clone(),
            networks,
        };
        let failed = |source| NetError::Socket {
            attempt: "bind 127.0.0.11".into(),
            source,
        };
        let restored = inherited.is_some().then(|| self.restored.clone());
        let (udp, tcp) = match inherited {
            Some([udp, tcp]) => (udp.into(), tcp.into()),
            None => netns.run(bind)?.map_err(failed)?,
        };
        let ports = [
            (Protocol::Udp, udp.local_addr().map_err(failed)?.port()),
            (Protocol::Tcp, tcp.local_addr().map_err(failed)?.port()),
        ];
        let _guard = self.runtime.enter();
        let udp = Arc::new(UdpSocket::from_std(udp).map_err(failed)?);
        let tcp = Arc::new(TcpListener::from_std(tcp).map_err(failed)?);
        let zone = Arc::new(Zone::new(self.directory.clone(), view));
        let waiting = Semaphore::new(MAX_FORWARDED);
        let shared = Arc::new(ServerState {
            zone: zone.clone(),
            forwarder: self.forwarder.clone(),
            own: NetnsSockets::new(netns.clone()),
            waiting,
        });
        let tasks = [
            self.spawn(restored.clone(), serve_udp(udp.clone(), shared.clone())),
            self.spawn(restored, serve_tcp(tcp.clone(), shared)),
        ];
        let server = DnsServer {
            zone,
            udp,
            tcp,
            tasks,
        };
        let redirected = nft.commit(redirect(&ports));
        redirected.map_err(NetError::netlink("redirect DNS queries to the daemon"))?;
        Ok(server)
    }

    /// An answer before `restored` could deny a name that exists.
    fn spawn(
        &self,
        restored: Option<CancellationToken>,
        serve: impl Future<Output = ()> + Send + 'static,
    ) -> AbortHandle {
        let task = self.runtime.spawn(boxed(async move {
            if let Some(restored) = restored {
                let _ = timeout(RESTORE_TIMEOUT, restored.cancelled()).await;
            }
            serve.await;
        }));
        task.abort_handle()
    }
}

fn bind() -> io::Result<(std::net::UdpSocket, std::net::TcpListener)> {
    let address = SocketAddr::new(EMBEDDED.into(), 0);
    let udp = std::net::UdpSocket::bind(address)?;
    let tcp = std::net::TcpListener::bind(address)?;
    udp.set_nonblocking(true)?;
    tcp.set_nonblocking(true)?;
    Ok((udp, tcp))
}

impl DnsServer {
    /// Copies of the sockets, for UDP and TCP.
    pub fn sockets(&self) -> io::Result<[OwnedFd; 2]> {
        Ok([
            self.udp.as_fd().try_clone_to_owned()?,
            self.tcp.as_fd().try_clone_to_owned()?,
        ])
    }

    pub fn set_spec(&self, spec: &DnsSpec) {
        self.zone.set_view(View {
            spec: spec.clone(),
            networks: self.zone.view().networks.clone(),
        });
    }

    /// Sets the networks whose names the container sees.
    pub fn set_networks(&self, networks: Vec<String>) {
        self.zone.set_view(View {
            spec: self.zone.view().spec.clone(),
            networks,
        });
    }
}

/// 127.0.0.11:53 leads to these ports.
fn redirect(ports: &[(Protocol, u16)]) -> Transaction {
    let table = Table::new(Family::Ip, "skep-dns");
    let rules = ports.iter().map(|(protocol, port)| {
        let rule = table
            .rule()
            .daddr(true, Cidr::host(EMBEDDED.into()))
            .l4proto(protocol.number());
        rule.dport(53).dnat_to(EMBEDDED.into(), *port)
    });
    let mut tx = Transaction::new();
    tx.reset_table(&table);
    tx.set_chain(&table, &Chain::base("output", Hook::DNAT_OUTPUT), rules);
    tx
}

async fn serve_udp(socket: Arc<UdpSocket>, shared: Arc<ServerState>) {
    let mut buf = vec![0; 4096];
    loop {
        // This error belongs to a datagram that was sent earlier, whose receiver is gone.
        let Ok((n, peer)) = socket.recv_from(&mut buf).await else {
            continue;
        };
        let packet = &buf[..n];
        match decide(packet, &*shared.zone) {
            Decision::Ignore => {}
            Decision::Reply(reply) => {
                let limit = usize::from(asked_limit(packet));
                if let Some(bytes) = encode(&reply, limit) {
                    let _ = socket.send_to(&bytes, peer).await;
                }
            }
            Decision::Forward(query) => {
                let (socket, shared, packet) = (socket.clone(), shared.clone(), packet.to_vec());
                skep_async::spawn(async move {
                    if let Some(bytes) = shared.ask_others(&packet, &query, false).await {
                        let _ = socket.send_to(&bytes, peer).await;
                    }
                });
            }
        }
    }
}

fn asked_limit(packet: &[u8]) -> u16 {
    hickory_proto::op::Message::from_vec(packet).map_or(512, |m| m.max_payload())
}

async fn serve_tcp(listener: Arc<TcpListener>, shared: Arc<ServerState>) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else {
            return;
        };
        match listener.accept().await {
            Ok((stream, _)) => {
                let shared = shared.clone();
                skep_async::spawn(async move {
                    // If the connection breaks, the client asks again.
                    let _ = serve_connection(stream, &shared).await;
                    drop(permit);
                });
            }
            // Out of descriptors: leave the others time to end.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn serve_connection(mut stream: TcpStream, shared: &ServerState) -> io::Result<()> {
    loop {
        let Ok(length) = timeout(IDLE_TIMEOUT, stream.read_u16()).await else {
            return Ok(());
        };
        let mut packet = vec![0; usize::from(length?)];
        timeout(IDLE_TIMEOUT, stream.read_exact(&mut packet)).await??;
        let answer = match decide(&packet, &*shared.zone) {
            Decision::Ignore => return Ok(()),
            Decision::Reply(reply) => encode(&reply, usize::from(u16::MAX)),
            Decision::Forward(query) => shared.ask_others(&packet, &query, true).await,
        };
        let Some(bytes) = answer else { return Ok(()) };
        let length = u16::try_from(bytes.len()).map_err(io::Error::other)?;
        stream.write_all(&length.to_be_bytes()).await?;
        stream.write_all(&bytes).await?;
    }
}

impl ServerState {
    /// Forwards a query. Queries over the concurrency limit are dropped; clients retry.
    async fn ask_others(
        &self,
        packet: &[u8],
        query: &hickory_proto::op::Message,
        tcp: bool,
    ) -> Option<Vec<u8>> {
        let view = self.zone.view();
        let spec = &view.spec;
        let code = if spec.no_forward && !self.forwarder.has_chosen(spec) {
            ResponseCode::NXDomain
        } else {
            let _permit = self.waiting.try_acquire().ok()?;
            match self.forwarder.ask(packet, spec, &self.own, tcp).await {
                Some(bytes) => return Some(bytes),
                None => ResponseCode::ServFail,
            }
        };
        match error(query, code) {
            Decision::Reply(reply) => encode(&reply, 512),
            Decision::Ignore | Decision::Forward(_) => None,
        }
    }
}
