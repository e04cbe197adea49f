//! Forwards queries to other name servers: to the host's from the host's namespace, and to those configured for
//! containers from the container's own.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use skep_async::boxed;
use skep_netlink::{Netns, NetnsSockets};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{DnsSpec, NameServer, ResolvConf};

/// How many servers are asked, as by the C library.
const MAX_SERVERS: usize = 3;
/// If a server takes longer, the next one is asked too.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(1500);
/// For all servers together: stub resolvers ask again after five seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(4800);
/// The limit for concurrently forwarded queries, for the whole daemon.
const MAX_IN_FLIGHT: usize = 1024;
/// Response codes of a server that has no answer, while the next may have one.
const SERVFAIL: u8 = 2;
const REFUSED: u8 = 5;

/// Asks other name servers.
#[derive(Debug)]
pub(crate) struct Forwarder {
    host: NetnsSockets,
    configured: Vec<IpAddr>,
    cached: Mutex<Option<(SystemTime, Vec<NameServer>)>>,
    permits: Semaphore,
}

#[derive(Debug, Clone)]
struct Question {
    packet: Arc<[u8]>,
    from: NetnsSockets,
    tcp: bool,
}

impl Forwarder {
    pub fn new(host: Netns, configured: Vec<IpAddr>) -> Forwarder {
        Forwarder {
            host: NetnsSockets::new(host),
            configured,
            cached: Mutex::new(None),
            permits: Semaphore::new(MAX_IN_FLIGHT),
        }
    }

    /// The first answer of a container's servers: those chosen for it, else the daemon's, else the host's. `None`
    /// if there is no answer in time. `own` makes sockets in the container's namespace.
    pub async fn ask(
        &self,
        packet: &[u8],
        spec: &DnsSpec,
        own: &NetnsSockets,
        tcp: bool,
    ) -> Option<Vec<u8>> {
        let _permit = self.permits.acquire().await.ok()?;
        let (servers, from) = self.servers(spec, own);
        let question = Question {
            packet: packet.into(),
            from: from.clone(),
            tcp,
        };
        let answer = question.ask_each(servers);
        timeout(ANSWER_TIMEOUT, answer).await.ok().flatten()
    }

    /// Whether a container's queries go to explicitly configured servers, which may be on an internal network.
    pub fn has_chosen(&self, spec: &DnsSpec) -> bool {
        !spec.upstreams.is_empty() || !self.configured.is_empty()
    }

    /// The servers to ask, and the namespace to ask them from.
    fn servers<'a>(
        &'a self,
        spec: &DnsSpec,
        own: &'a NetnsSockets,
    ) -> (Vec<NameServer>, &'a NetnsSockets) {
        let chosen = match spec.upstreams.as_slice() {
            [] => &self.configured,
            own => own,
        };
        // A loopback address in the daemon's settings means the host's loopback.
        let is_of_host = spec.upstreams.is_empty() && chosen.iter().any(IpAddr::is_loopback);
        let from = if is_of_host { &self.host } else { own };
        match chosen.is_empty() {
            true => (self.of_host(), &self.host),
            false => (chosen.iter().copied().map(NameServer::from).collect(), from),
        }
    }

    /// Read again at each change of the file.
    fn of_host(&self) -> Vec<NameServer> {
        let root = Path::new("/");
        let changed = std::fs::metadata(root.join("etc/resolv.conf")).and_then(|m| m.modified());
        let changed = changed.unwrap_or(SystemTime::UNIX_EPOCH);
        let mut cached = self.cached.lock();
        if let Some((at, servers)) = &*cached
            && *at == changed
        {
            return servers.clone();
        }
        let servers = ResolvConf::of_host(root).nameservers;
        *cached = Some((changed, servers.clone()));
        servers
    }
}

impl Question {
    /// Queries the servers one after the other, while still waiting for the earlier ones.
    async fn ask_each(&self, servers: Vec<NameServer>) -> Option<Vec<u8>> {
        let mut servers = servers.into_iter().take(MAX_SERVERS).peekable();
        let mut asked = JoinSet::new();
        loop {
            if let Some(server) = servers.next() {
                let question = self.clone();
                asked.spawn(boxed(async move { question.ask(&server).await }));
            }
            tokio::select! {
                answer = asked.join_next() => if let Ok(Some(answer)) = answer? {
                    return Some(answer);
                },
                () = sleep(NEXT_SERVER_DELAY), if servers.peek().is_some() => {}
            }
        }
    }

    /// A server's answer, unchanged, if it has one.
    async fn ask(&self, server: &NameServer) -> Option<Vec<u8>> {
        let answer = match self.tcp {
            true => self.by_tcp(server).await,
            false => self.by_udp(server).await,
        };
        match answer {
            Ok(answer) => match answer.get(3).map(|flags| flags & 0x0f) {
                Some(SERVFAIL | REFUSED) => {
                    tracing::debug!(%server, "name server failed to answer, trying the next one");
                    None
                }
                _ => Some(answer),
            },
            Err(error) => {
                tracing::debug!(%server, %error, "name server is unreachable, trying the next one");
                None
            }
        }
    }

    async fn by_udp(&self, server: &NameServer) -> io::Result<Vec<u8>> {
        // Each query uses its own port, which makes answers hard to forge.
        let any: IpAddr = match server.address {
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let make = move || std::net::UdpSocket::bind((any, 0));
        let socket = self.from.make(make).await?;
        let server = address_of(server, &socket)?;
        socket.set_nonblocking(true)?;
        let socket = UdpSocket::from_std(socket)?;
        socket.connect(server).await?;
        socket.send(&self.packet).await?;
        let mut buf = vec![0; 65535];
        loop {
            let n = socket.recv(&mut buf).await?;
            if n >= 12 && buf[..2] == self.packet[..2] {
                buf.truncate(n);
                return Ok(buf);
            }
        }
    }

    async fn by_tcp(&self, server: &NameServer) -> io::Result<Vec<u8>> {
        let domain = match server.address {
            IpAddr::V4(_) => socket2::Domain::IPV4,
            IpAddr::V6(_) => socket2::Domain::IPV6,
        };
        let make = move || {
            let kind = socket2::Type::STREAM.nonblocking();
            socket2::Socket::new(domain, kind, None)
        };
        let socket = self.from.make(make).await?;
        let server = address_of(server, &socket)?;
        let socket = TcpSocket::from_std_stream(socket.into());
        let mut stream = socket.connect(server).await?;
        let length = u16::try_from(self.packet.len()).map_err(io::Error::other)?;
        stream.write_all(&length.to_be_bytes()).await?;
        stream.write_all(&self.packet).await?;
        let mut answer = vec![0; usize::from(stream.read_u16().await?)];
        stream.read_exact(&mut answer).await?;
        Ok(answer)
    }
}

/// The socket address of a server. A link-local address is scoped to an interface of the socket's namespace.
fn address_of(server: &NameServer, socket: &impl std::os::fd::AsFd) -> io::Result<SocketAddr> {
    const PORT: u16 = 53;
    Ok(match (server.address, &server.zone) {
        (IpAddr::V6(ip), Some(zone)) => {
            let link = rustix::net::netdevice::name_to_index(socket, zone)?;
            SocketAddrV6::new(ip, PORT, 0, link).into()
        }
        (ip, _) => SocketAddr::new(ip, PORT),
    })
}
