//! What is not HTTP: connections that are passed on, told apart by the name that clients say in TLS.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};

use crate::certificates::CHALLENGE_PROTOCOL;
use crate::proxy::Proxy;
use crate::rewound::Rewound;
use crate::services::Service;

/// A greeting with many keys and a long session ticket has some thousands.
const MAX_GREETING_BYTES: usize = 64 << 10;

/// What a client says when it begins TLS.
#[derive(Debug)]
pub(crate) struct Greeting {
    pub name: Option<String>,
    /// It is an authority that looks whether the name is ours.
    pub is_challenge: bool,
}

/// Reads how a client begins TLS. What was read is read again.
pub(crate) async fn greeting(stream: &mut Rewound) -> io::Result<Greeting> {
    let mut acceptor = Acceptor::default();
    let mut seen = Vec::new();
    while seen.len() < MAX_GREETING_BYTES {
        let before = seen.len();
        if stream.read_buf(&mut seen).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut news = &seen[before..];
        while !news.is_empty() {
            acceptor.read_tls(&mut news)?;
            let greeted = acceptor
                .accept()
                .map_err(|(error, _)| io::Error::other(error))?;
            if let Some(greeted) = greeted {
                let hello = greeted.client_hello();
                let mut protocols = hello.alpn().into_iter().flatten();
                let greeting = Greeting {
                    name: hello.server_name().map(str::to_ascii_lowercase),
                    is_challenge: protocols.any(|protocol| protocol == CHALLENGE_PROTOCOL),
                };
                stream.put_back(&seen);
                return Ok(greeting);
            }
        }
    }
    let long = "a client's greeting has no end";
    Err(io::Error::new(io::ErrorKind::InvalidData, long))
}

/// Passes bytes on both ways until one side has ended.
pub(crate) async fn pass_on(
    proxy: &Proxy,
    service: &Arc<Service>,
    mut client: impl AsyncRead + AsyncWrite + Unpin,
) -> io::Result<()> {
    let started = Instant::now();
    let mut task = proxy.connect(service).await?;
    service.figures.begin();
    let passed = tokio::io::copy_bidirectional(&mut client, &mut task).await;
    let sent = passed.as_ref().map_or(0, |(_, sent)| *sent);
    service.figures.end(200, started.elapsed(), sent);
    passed.map(drop)
}
