//! Relays UDP datagrams. Each client has a socket towards the container, which is closed when both are
//! silent.

use std::collections::HashMap;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn6, recvmsg, sendmsg, setsockopt,
    sockopt::Ipv6RecvPacketInfo,
};
use parking_lot::Mutex;
use skep_async::boxed;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::{RelayTarget, ServingGuard};

/// How long a client is known without a datagram in either direction.
const SESSION_TIMEOUT: Duration = Duration::from_secs(90);
/// Clients of one port at once.
const MAX_CLIENTS: usize = 1024;

/// A client, and the host address that it sent to, which must be the source of replies.
type Client = (SocketAddr, Option<AskedAddress>);
type AskedAddress = libc::in6_pktinfo;

pub(super) struct Relay {
    socket: Arc<UdpSocket>,
    v6: bool,
    target: RelayTarget,
    // Declared after the socket, because dropping it signals that the port is free.
    serving: ServingGuard,
}

/// The relay's state for one client.
struct ClientSession {
    server: UdpSocket,
    last_datagram: Mutex<Instant>,
    /// The permit from the limit of relayed connections.
    _permit: OwnedSemaphorePermit,
}

impl Relay {
    pub fn new(
        socket: std::net::UdpSocket,
        target: RelayTarget,
        serving: ServingGuard,
    ) -> io::Result<Relay> {
        socket.set_nonblocking(true)?;
        let v6 = socket.local_addr()?.is_ipv6();
        if v6 {
            setsockopt(&socket, Ipv6RecvPacketInfo, &true)?;
        }
        Ok(Relay {
            socket: Arc::new(UdpSocket::from_std(socket)?),
            v6,
            target,
            serving,
        })
    }

    pub async fn run(self) {
        let mut sessions: HashMap<SocketAddr, Arc<ClientSession>> = HashMap::new();
        let mut answers = JoinSet::new();
        let mut buf = vec![0; 65535];
        loop {
            tokio::select! {
                received = self.receive(&mut buf) => {
                    // An error here is about a datagram sent before (its client is gone).
                    let Ok((n, client)) = received else { continue };
                    let session = match sessions.get(&client.0) {
                        Some(session) => Arc::clone(session),
                        None if sessions.len() >= MAX_CLIENTS => continue,
                        None => match self.connect() {
                            Ok(session) => {
                                let session = Arc::new(session);
                                sessions.insert(client.0, Arc::clone(&session));
                                let socket = Arc::downgrade(&self.socket);
                                let serving = self.serving.clone();
                                answers.spawn(boxed(answer(Arc::clone(&session), serving, socket, client)));
                                session
                            }
                            Err(error) => {
                                tracing::debug!(addr = %self.target.to, %error, "a datagram to a published port is dropped");
                                continue;
                            }
                        },
                    };
                    session.touch();
                    // Like any datagram it may be lost.
                    let _ = session.server.send(&buf[..n]).await;
                }
                Some(ended) = answers.join_next() => {
                    if let Ok(client) = ended {
                        sessions.remove(&client);
                    }
                }
            }
        }
    }

    fn connect(&self) -> io::Result<ClientSession> {
        let any: IpAddr = match self.target.to {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let permit = Arc::clone(&self.target.connections).try_acquire_owned();
        let permit = permit.map_err(|_| io::ErrorKind::QuotaExceeded)?;
        let socket = self.target.host.run(|| {
            let socket = std::net::UdpSocket::bind((any, 0))?;
            socket.connect(self.target.to)?;
            socket.set_nonblocking(true)?;
            Ok(socket)
        })?;
        Ok(ClientSession {
            server: UdpSocket::from_std(socket)?,
            last_datagram: Mutex::new(Instant::now()),
            _permit: permit,
        })
    }

    async fn receive(&self, buf: &mut [u8]) -> io::Result<(usize, Client)> {
        if !self.v6 {
            let (n, client) = self.socket.recv_from(buf).await?;
            return Ok((n, (client, None)));
        }
        let fd = self.socket.as_raw_fd();
        let receive = || receive_v6(fd, buf);
        self.socket.async_io(Interest::READABLE, receive).await
    }
}

impl ClientSession {
    fn touch(&self) {
        *self.last_datagram.lock() = Instant::now();
    }

    fn is_silent(&self) -> bool {
        let last_datagram = self.last_datagram.lock();
        last_datagram.elapsed() >= SESSION_TIMEOUT
    }
}

/// Sends a client the container's answers. Returns the client once both have been silent for a while.
///
/// `_serving` is before the socket, and so is dropped after it.
async fn answer(
    session: Arc<ClientSession>,
    _serving: ServingGuard,
    socket: std::sync::Weak<UdpSocket>,
    client: Client,
) -> SocketAddr {
    let mut buf = vec![0; 65535];
    loop {
        match timeout(SESSION_TIMEOUT, session.server.recv(&mut buf)).await {
            Ok(Ok(n)) => {
                session.touch();
                let Some(socket) = socket.upgrade() else {
                    return client.0;
                };
                let _ = send(&socket, &buf[..n], &client).await;
            }
            // The container's port is closed. A process that opens it is reached by the same socket.
            Ok(Err(_)) => {}
            Err(_) if session.is_silent() => return client.0,
            Err(_) => {}
        }
    }
}

async fn send(socket: &UdpSocket, bytes: &[u8], client: &Client) -> io::Result<()> {
    match client {
        (SocketAddr::V6(to), Some(asked)) => {
            let fd = socket.as_raw_fd();
            let send = || send_v6(fd, bytes, *to, asked);
            socket.async_io(Interest::WRITABLE, send).await
        }
        (to, _) => socket.send_to(bytes, to).await.map(drop),
    }
}

fn receive_v6(fd: RawFd, buf: &mut [u8]) -> io::Result<(usize, Client)> {
    let mut space = nix::cmsg_space!(libc::in6_pktinfo);
    let mut parts = [IoSliceMut::new(buf)];
    let message = recvmsg::<SockaddrIn6>(fd, &mut parts, Some(&mut space), MsgFlags::MSG_DONTWAIT)?;
    let client = message.address.ok_or(io::ErrorKind::InvalidData)?;
    let mut asked = None;
    for control in message.cmsgs()? {
        if let ControlMessageOwned::Ipv6PacketInfo(info) = control {
            asked = Some(info);
        }
    }
    let client = SocketAddr::V6(SocketAddrV6::from(client));
    Ok((message.bytes, (client, asked)))
}

fn send_v6(fd: RawFd, bytes: &[u8], to: SocketAddrV6, asked: &AskedAddress) -> io::Result<()> {
    let mut from = *asked;
    if !Ipv6Addr::from(from.ipi6_addr.s6_addr).is_unicast_link_local() {
        // By whatever interface leads there now.
        from.ipi6_ifindex = 0;
    }
    let control = [ControlMessage::Ipv6PacketInfo(&from)];
    let to = SockaddrIn6::from(to);
    let flags = MsgFlags::MSG_DONTWAIT;
    sendmsg(fd, &[IoSlice::new(bytes)], &control, flags, Some(&to))?;
    Ok(())
}
