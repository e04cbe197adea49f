//! Accepts one connection: PROXY protocol, TLS, and protocol detection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::server::Acceptor;
use rustls::sign::SingleCertAndKey;
use skep_middleware::permit::Permit;
use tokio::io::AsyncReadExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::LazyConfigAcceptor;

use crate::certificates::CHALLENGE_PROTOCOL;
use crate::exchange::From;
use crate::proxy::Proxy;
use crate::proxy_header::{Client, Header, read};
use crate::requests::{Requests, Serving, Stream};
use crate::rewound::Rewound;
use crate::services::Service;
use crate::streams::{
    POSTGRES_SSL_ACCEPTED, POSTGRES_SSL_REQUEST, forward_stream, read_client_hello,
};

/// For the PROXY protocol header and for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of TLS.
const HANDSHAKE: u8 = 0x16;

/// What a connection needs to be served.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub proxy: Arc<Proxy>,
    /// Turns true when the process shuts down.
    pub is_shutting_down: watch::Receiver<bool>,
}

impl Host {
    /// Serves a connection to its end. Errors are the client's, and only traced.
    pub async fn serve(self, stream: TcpStream, peer: SocketAddr, port: u16) {
        let mut permit = None;
        let accepted = Box::pin(self.handshake(stream, peer, port, &mut permit)).await;
        if let Err(error) = async { accepted?.await }.await {
            tracing::trace!(%peer, %error, "connection failed");
        }
    }

    async fn handshake(
        self,
        stream: TcpStream,
        peer: SocketAddr,
        port: u16,
        permit: &mut Option<Permit>,
    ) -> io::Result<Serving> {
        let local = stream.local_addr()?.ip().to_canonical();
        let serving = self.proxy.shared.serving();
        let is_secure = serving.routes(port, true).is_some_and(|it| !it.is_empty());
        let has_streams = serving.has_tls_streams(port);
        let plain = serving.plain_stream(port).cloned();
        let entry = serving.entry(port);
        let address = peer.ip().to_canonical();
        let accepts_header = entry.is_some_and(|it| it.accepts_proxy_header_of(&address));
        let needs_header = entry.is_some_and(|it| it.requires_proxy_header_of(&address));
        drop(serving);
        let mut from = From {
            peer,
            port,
            has_tls: false,
            has_offloaded_tls: false,
            client_chain: None,
            tls_policy: None,
        };
        let mut stream = Rewound::new(stream);
        if accepts_header && let Some(client) = client_behind(&mut stream, needs_header).await? {
            from.peer = client.address;
            // The header is optional only on Traefik's entry points, and Traefik ignores this field.
            from.has_offloaded_tls = client.has_tls && needs_header;
        }
        *permit = self.admit(&from)?;
        let mut first = Vec::new();
        // ACME challenges come without TLS on port 80 and with it on port 443, whatever the routes are. A service that has
        // the port to itself may be the one that speaks first.
        if is_secure || has_streams || port == 443 && plain.is_none() {
            first.reserve(2 << 10);
            tokio::time::timeout(HANDSHAKE_TIMEOUT, stream.read_buf(&mut first)).await??;
        }
        let is_postgres = has_streams && first == POSTGRES_SSL_REQUEST;
        from.has_tls = is_postgres || first.first() == Some(&HANDSHAKE);
        match is_postgres {
            true => stream.write_all(&[POSTGRES_SSL_ACCEPTED]).await?,
            false => stream.put_back(&first),
        }
        drop(first);
        let (mut found, mut name) = (None, None);
        if has_streams && from.has_tls {
            let hello =
                tokio::time::timeout(HANDSHAKE_TIMEOUT, read_client_hello(&mut stream)).await??;
            // A TLS-ALPN-01 challenge is answered by the proxy itself.
            found = self
                .stream_of(port, hello.name.as_deref())
                .filter(|(_, ends_tls)| !(*ends_tls && hello.is_challenge));
            name = hello.name;
        }
        let plain = plain.filter(|_| is_postgres || !from.has_tls);
        match found.or(plain.map(|it| (it, false))) {
            Some((service, false)) => return Ok(self.stream_to(service, stream, is_postgres)),
            Some((service, true)) => {
                let configs = self.proxy.shared.tls_for(port, &name.unwrap_or_default())?;
                let handshake = configs.stream.accept(stream);
                let inside = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await??;
                return Ok(self.stream_to(service, inside, false));
            }
            None if is_postgres => return Err(io::Error::other("no TCP route has this name")),
            None => {}
        }
        let requests = Requests {
            proxy: self.proxy,
            from,
            is_shutting_down: self.is_shutting_down,
        };
        match requests.from.has_tls {
            true => terminate_tls(requests, stream, local).await,
            false => requests.of_any_version(stream).await,
        }
    }

    /// Counts a connection against its client's limit. A trusted proxy stands for many clients, and has none.
    fn admit(&self, from: &From) -> io::Result<Option<Permit>> {
        let (serving, client) = (self.proxy.shared.serving(), from.peer.ip().to_canonical());
        if serving.trusts(from.port, &client) {
            return Ok(None);
        }
        let permit = self
            .proxy
            .shared
            .clients
            .take(client, serving.table.connections_of_client);
        permit
            .map(Some)
            .ok_or_else(|| io::Error::other("the client has too many connections"))
    }

    /// The service for an SNI name, and whether the proxy terminates TLS for it.
    fn stream_of(&self, port: u16, name: Option<&str>) -> Option<(Arc<Service>, bool)> {
        let serving = self.proxy.shared.serving();
        let stream = serving.stream(port, name)?;
        let service = serving.service_of(&stream.target)?;
        Some((Arc::clone(service), stream.ends_tls))
    }

    /// Forwards a TCP stream.
    fn stream_to(self, service: Arc<Service>, stream: impl Stream, is_postgres: bool) -> Serving {
        Box::pin(async move { forward_stream(&self.proxy, &service, stream, is_postgres).await })
    }
}

async fn terminate_tls(
    mut requests: Requests,
    stream: Rewound,
    local: IpAddr,
) -> io::Result<Serving> {
    let deadline = tokio::time::Instant::now() + HANDSHAKE_TIMEOUT;
    let hello = tokio::time::timeout_at(
        deadline,
        LazyConfigAcceptor::new(Acceptor::default(), stream),
    )
    .await??;
    let shared = &requests.proxy.shared;
    let sni = hello
        .client_hello()
        .server_name()
        .map(|it| it.trim_end_matches('.').to_ascii_lowercase());
    let address = sni
        .is_none()
        .then(|| shared.certificates.address_for(local))
        .flatten();
    let name = sni.as_deref().or(address.as_deref()).unwrap_or_default();
    let is_mutual = shared.serving().asks_for_certificate(name);
    let is_challenge = hello
        .client_hello()
        .alpn()
        .is_some_and(|it| it.eq([CHALLENGE_PROTOCOL]));
    let configs = match is_challenge {
        true => Arc::clone(&shared.tls),
        false => shared.tls_for(requests.from.port, name)?,
    };
    requests.from.tls_policy =
        (!Arc::ptr_eq(&configs, &shared.tls)).then(|| Arc::new(configs.policy.clone()));
    let acceptor = if is_mutual {
        &configs.mutual
    } else {
        &configs.http
    };
    let mut config = acceptor.config_for(&hello.client_hello());
    if let Some(certificate) = address.and_then(|it| shared.certificates.find(&it)) {
        Arc::<ServerConfig>::make_mut(&mut config).cert_resolver =
            Arc::new(SingleCertAndKey::from(certificate));
    }
    let stream = tokio::time::timeout_at(deadline, hello.into_stream(config)).await??;
    let session = stream.get_ref().1;
    requests.from.client_chain =
        is_mutual.then(|| session.peer_certificates().unwrap_or_default().into());
    match session.alpn_protocol() {
        Some(b"h2") => requests.of_any_version(Rewound::new(stream)).await,
        // The handshake was all that the CA needed.
        Some(CHALLENGE_PROTOCOL) => Ok(Box::pin(std::future::ready(Ok(())))),
        _ => Ok(requests.of_version_1(stream)),
    }
}

/// Reads the client's address from the PROXY protocol header.
async fn client_behind(stream: &mut Rewound, is_required: bool) -> io::Result<Option<Client>> {
    let deadline = tokio::time::Instant::now() + HANDSHAKE_TIMEOUT;
    let mut bytes = Vec::new();
    let (length, client) = loop {
        match read(&bytes) {
            Header::Whole(length, client) => break (length, client),
            Header::Absent if !is_required => break (0, None),
            Header::Absent | Header::Wrong => {
                let wrong = "invalid PROXY protocol header";
                return Err(io::Error::new(io::ErrorKind::InvalidData, wrong));
            }
            Header::Partial => {}
        }
        let length = tokio::time::timeout_at(deadline, stream.read_buf(&mut bytes)).await;
        // The client may wait for the service to speak first.
        if length.is_err() && bytes.is_empty() && !is_required {
            break (0, None);
        }
        if length?? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    };
    stream.put_back(&bytes[length..]);
    Ok(client)
}
