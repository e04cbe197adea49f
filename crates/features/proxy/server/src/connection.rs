//! Accepts one connection: PROXY protocol, TLS, and protocol detection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

use crate::certificates::CHALLENGE_PROTOCOL;
use crate::exchange::From;
use crate::proxy::Proxy;
use crate::proxy_header::{Header, read};
use crate::requests::{Requests, Serving, Stream};
use crate::rewound::Rewound;
use crate::services::Service;
use crate::streams::{forward_stream, read_client_hello};

/// For the PROXY protocol header and for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of TLS.
const HANDSHAKE: u8 = 0x16;

/// What a connection needs to be served.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub proxy: Arc<Proxy>,
    pub tls: Arc<ServerConfig>,
    /// For what is not HTTP.
    pub stream_tls: Arc<ServerConfig>,
    /// Turns true when the process shuts down.
    pub is_shutting_down: watch::Receiver<bool>,
}

impl Host {
    /// Serves a connection to its end. Errors are the client's, and only traced.
    pub async fn serve(self, stream: TcpStream, peer: SocketAddr, port: u16) {
        let accepted = Box::pin(self.handshake(stream, peer, port)).await;
        if let Err(error) = async { accepted?.await }.await {
            tracing::trace!(%peer, %error, "connection failed");
        }
    }

    async fn handshake(
        self,
        stream: TcpStream,
        peer: SocketAddr,
        port: u16,
    ) -> io::Result<Serving> {
        let serving = self.proxy.shared.serving();
        let is_secure = serving.routes(port, true).is_some_and(|it| !it.is_empty());
        let is_plain = serving.routes(port, false).is_some_and(|it| !it.is_empty())
            || serving
                .entry(port)
                .is_some_and(|entry| entry.to_https.is_some());
        let has_streams = serving.has_streams(port);
        let entry = serving.entry(port);
        let has_header = entry.is_some_and(|entry| entry.proxy_protocol)
            && serving.trusts(port, &peer.ip().to_canonical());
        drop(serving);
        let mut from = From {
            peer,
            port,
            has_tls: is_secure,
        };
        let mut stream = Rewound::new(stream);
        if has_header {
            let hello = tokio::time::timeout(HANDSHAKE_TIMEOUT, client_behind(stream));
            let (client, rest) = hello.await??;
            from.peer = client.unwrap_or(peer);
            stream = rest;
        }
        if has_streams
            && !is_secure
            && !is_plain
            && let Some(service) = self.default_stream(port)
        {
            // The service may be the one that speaks first.
            return Ok(self.stream_to(service, stream));
        }
        if is_secure && is_plain || has_streams {
            let mut first = [0];
            tokio::time::timeout(HANDSHAKE_TIMEOUT, stream.read_exact(&mut first)).await??;
            from.has_tls = first[0] == HANDSHAKE;
            stream.put_back(&first);
        }
        if has_streams && from.has_tls {
            let hello =
                tokio::time::timeout(HANDSHAKE_TIMEOUT, read_client_hello(&mut stream)).await??;
            let found = self.stream_of(port, hello.name.as_deref());
            match found {
                Some((service, false)) => return Ok(self.stream_to(service, stream)),
                // A TLS-ALPN-01 challenge is answered by the proxy itself.
                Some((service, true)) if !hello.is_challenge => {
                    let acceptor = TlsAcceptor::from(Arc::clone(&self.stream_tls));
                    let inside =
                        tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await??;
                    return Ok(self.stream_to(service, inside));
                }
                _ => {}
            }
        }
        let requests = Requests {
            proxy: self.proxy,
            from,
            is_shutting_down: self.is_shutting_down,
        };
        if !from.has_tls {
            return requests.of_any_version(stream).await;
        }
        let acceptor = TlsAcceptor::from(self.tls);
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await??;
        match stream.get_ref().1.alpn_protocol() {
            Some(b"h2") => requests.of_any_version(Rewound::new(stream)).await,
            // The handshake was all that the CA needed.
            Some(CHALLENGE_PROTOCOL) => Ok(Box::pin(std::future::ready(Ok(())))),
            _ => Ok(requests.of_version_1(stream)),
        }
    }

    /// The service that has this port to itself, with or without TLS.
    fn default_stream(&self, port: u16) -> Option<Arc<Service>> {
        let serving = self.proxy.shared.serving();
        let stream = serving.stream(port, None).filter(|stream| !stream.ends_tls);
        serving.service_of(&stream?.target).cloned()
    }

    /// The service for an SNI name, and whether the proxy terminates TLS for it.
    fn stream_of(&self, port: u16, name: Option<&str>) -> Option<(Arc<Service>, bool)> {
        let serving = self.proxy.shared.serving();
        let stream = serving.stream(port, name)?;
        let service = serving.service_of(&stream.target)?;
        Some((Arc::clone(service), stream.ends_tls))
    }

    /// Forwards a TCP stream.
    fn stream_to(self, service: Arc<Service>, stream: impl Stream) -> Serving {
        Box::pin(async move { forward_stream(&self.proxy, &service, stream).await })
    }
}

/// Reads the client's address from the PROXY protocol header.
async fn client_behind(mut stream: Rewound) -> io::Result<(Option<SocketAddr>, Rewound)> {
    let mut bytes = Vec::new();
    loop {
        match read(&bytes) {
            Header::Whole(length, client) => {
                stream.put_back(&bytes[length..]);
                return Ok((client, stream));
            }
            Header::Wrong => {
                let wrong = "invalid PROXY protocol header";
                return Err(io::Error::new(io::ErrorKind::InvalidData, wrong));
            }
            Header::Partial if stream.read_buf(&mut bytes).await? == 0 => {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Header::Partial => {}
        }
    }
}
