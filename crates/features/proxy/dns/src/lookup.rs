//! Queries name servers: where a CNAME leads, and whether a record has propagated.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, ToSocketAddrs, UdpSocket};
use tokio::time::timeout;

use crate::change::candidate_zones;

pub(crate) const DNS_PORT: u16 = 53;
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const TCP_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CNAMES: usize = 16;

#[derive(Debug, Clone)]
pub(crate) enum Resolver {
    /// `port` is where the authoritative servers that they name are queried.
    Recursive { servers: Vec<SocketAddr>, port: u16 },
    /// The `host:port` of RFC 2136 updates. No other server is queried.
    Primary(String),
}

impl Resolver {
    pub async fn load_system() -> Self {
        let text = tokio::fs::read_to_string("/etc/resolv.conf").await;
        let server = |line: &str| {
            let mut words = line.trim().strip_prefix("nameserver")?.split_whitespace();
            Some(SocketAddr::new(words.next()?.parse().ok()?, DNS_PORT))
        };
        Self::Recursive {
            servers: text
                .unwrap_or_default()
                .lines()
                .filter_map(server)
                .collect(),
            port: DNS_PORT,
        }
    }

    /// As in lego, a failed query ends the chain: the API may be reachable where no name server is.
    pub async fn follow_cnames(&self, name: &str) -> Result<String, String> {
        let mut name = name.to_owned();
        for _ in 0..MAX_CNAMES {
            match self.lookup(&name, RecordType::CNAME).await.as_deref() {
                Some([RData::CNAME(target), ..]) => name = plain(target),
                _ => return Ok(name),
            }
        }
        Err("its CNAME records form a loop".to_owned())
    }

    /// Whether all authoritative servers that answer have the value. If none does, as behind a firewall, one
    /// recursive server is enough.
    pub async fn has_propagated(&self, name: &str, value: &str) -> bool {
        let is_ours = |data: &RData| matches!(data, RData::TXT(text) if text.txt_data.concat() == value.as_bytes());
        let Self::Recursive { servers, port } = self else {
            let found = self.lookup(name, RecordType::TXT).await;
            return found.is_some_and(|it| it.iter().any(is_ours));
        };
        let has_value = |response: &Message| response.answers.iter().any(|it| is_ours(&it.data));
        let authoritative = self.authoritative_servers(name, *port).await;
        let mut responses =
            query_all(&authoritative.unwrap_or_default(), name, RecordType::TXT).await;
        responses.retain(|it| it.metadata.authoritative);
        if responses.is_empty() {
            let responses = query_all(servers, name, RecordType::TXT).await;
            return responses.iter().any(has_value);
        }
        responses.iter().all(has_value)
    }

    async fn authoritative_servers(&self, name: &str, port: u16) -> Option<Vec<SocketAddr>> {
        for zone in candidate_zones(name) {
            let mut hosts = Vec::new();
            for data in self.lookup(zone, RecordType::NS).await? {
                if let RData::NS(host) = data {
                    hosts.push(plain(&host));
                }
            }
            let mut lookups = Vec::new();
            for host in &hosts {
                lookups.extend([RecordType::A, RecordType::AAAA].map(|it| self.lookup(host, it)));
            }
            if !lookups.is_empty() {
                let found = join_all(lookups).await.into_iter().flatten().flatten();
                let addresses = found.filter_map(|it| it.ip_addr());
                return Some(addresses.map(|ip| (ip, port).into()).collect());
            }
        }
        None
    }

    /// The records at exactly this name, or `None` if no server answers.
    async fn lookup(&self, name: &str, kind: RecordType) -> Option<Vec<RData>> {
        let response = match self {
            Self::Primary(server) => exchange(server, &question(name, kind).ok()?).await.ok()?,
            Self::Recursive { servers, .. } => {
                query_all(servers, name, kind).await.into_iter().next()?
            }
        };
        let answers = response.answers.into_iter();
        let answers = answers.filter(|it| plain(&it.name) == name);
        Some(answers.map(|it| it.data).collect())
    }
}

fn plain(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_ascii_lowercase()
}

pub(crate) fn absolute(name: &str) -> io::Result<Name> {
    Name::from_ascii(format!("{name}.")).map_err(io::Error::other)
}

pub(crate) fn question(name: &str, kind: RecordType) -> io::Result<Message> {
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(absolute(name)?, kind));
    Ok(message)
}

/// Leaves out the servers that fail or do not answer.
async fn query_all(servers: &[SocketAddr], name: &str, kind: RecordType) -> Vec<Message> {
    let queries = servers
        .iter()
        .map(|it| timeout(QUERY_TIMEOUT, query(*it, name, kind)));
    let responses = join_all(queries).await.into_iter().flatten().flatten();
    let usable = [ResponseCode::NoError, ResponseCode::NXDomain];
    responses
        .filter(|it| usable.contains(&it.metadata.response_code))
        .collect()
}

async fn query(server: SocketAddr, name: &str, kind: RecordType) -> io::Result<Message> {
    let request = question(name, kind)?;
    let any = if server.is_ipv4() { "0.0.0.0" } else { "::" };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    let packet = request.to_vec().map_err(io::Error::other)?;
    socket.send(&packet).await?;
    let mut packet = vec![0; 4_096];
    let length = socket.recv(&mut packet).await?;
    match decode(&packet[..length], &request)? {
        response if response.metadata.truncation => exchange(server, &request).await,
        response => Ok(response),
    }
}

/// Sends a message over TCP, and reads the response.
pub(crate) async fn exchange(server: impl ToSocketAddrs, request: &Message) -> io::Result<Message> {
    let packet = request.to_vec().map_err(io::Error::other)?;
    let length = u16::try_from(packet.len()).map_err(io::Error::other)?;
    let frame = [&length.to_be_bytes()[..], &packet].concat();
    let response = async {
        let mut stream = TcpStream::connect(server).await?;
        stream.write_all(&frame).await?;
        let mut packet = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut packet).await?;
        decode(&packet, request)
    };
    timeout(TCP_TIMEOUT, response).await?
}

fn decode(packet: &[u8], request: &Message) -> io::Result<Message> {
    let response = Message::from_vec(packet).map_err(io::Error::other)?;
    match response.metadata.id == request.metadata.id {
        true => Ok(response),
        false => Err(io::Error::other("the response has the wrong id")),
    }
}
