//! TCP streams: connections that are not HTTP, routed by SNI.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::certificates::CHALLENGE_PROTOCOL;
use crate::proxy::Proxy;
use crate::rewound::Rewound;
use crate::services::Service;

/// A ClientHello with many keys and a long session ticket has a few thousand bytes.
const MAX_HELLO_BYTES: usize = 64 << 10;
/// What PostgreSQL's clients send before the TLS handshake.
pub(crate) const POSTGRES_SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
pub(crate) const POSTGRES_SSL_ACCEPTED: u8 = b'S';
const POSTGRES_TIMEOUT: Duration = Duration::from_secs(10);

/// The fields of a TLS ClientHello that routing needs.
#[derive(Debug)]
pub(crate) struct ClientHello {
    pub name: Option<String>,
    /// The client is a CA that validates a TLS-ALPN-01 challenge.
    pub is_challenge: bool,
}

/// Reads the ClientHello, and puts its bytes back into the stream.
pub(crate) async fn read_client_hello(stream: &mut Rewound) -> io::Result<ClientHello> {
    let mut acceptor = Acceptor::default();
    let mut seen = Vec::new();
    while seen.len() < MAX_HELLO_BYTES {
        let before = seen.len();
        if stream.read_buf(&mut seen).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut unread = &seen[before..];
        while !unread.is_empty() {
            acceptor.read_tls(&mut unread)?;
            let accepted = acceptor
                .accept()
                .map_err(|(error, _)| io::Error::other(error))?;
            if let Some(accepted) = accepted {
                let hello = accepted.client_hello();
                let mut protocols = hello.alpn().into_iter().flatten();
                let parsed = ClientHello {
                    name: hello.server_name().map(str::to_ascii_lowercase),
                    is_challenge: protocols.any(|protocol| protocol == CHALLENGE_PROTOCOL),
                };
                stream.put_back(&seen);
                return Ok(parsed);
            }
        }
    }
    let long = "the TLS ClientHello is too large";
    Err(io::Error::new(io::ErrorKind::InvalidData, long))
}

/// Copies bytes in both directions until one side closes. `is_postgres`: the proxy has answered the client's request
/// for TLS, and repeats it to the task.
pub(crate) async fn forward_stream(
    proxy: &Proxy,
    service: &Arc<Service>,
    mut client: impl AsyncRead + AsyncWrite + Unpin,
    is_postgres: bool,
) -> io::Result<()> {
    let started = Instant::now();
    let mut task = proxy.connect(service).await?;
    if is_postgres {
        task.write_all(&POSTGRES_SSL_REQUEST).await?;
        if tokio::time::timeout(POSTGRES_TIMEOUT, task.read_u8()).await?? != POSTGRES_SSL_ACCEPTED {
            return Err(io::Error::other("the PostgreSQL server refuses TLS"));
        }
    }
    service.metrics.begin();
    let passed = tokio::io::copy_bidirectional(&mut client, &mut task).await;
    let sent = passed.as_ref().map_or(0, |(_, sent)| *sent);
    service.metrics.end(200, started.elapsed(), sent);
    passed.map(drop)
}
