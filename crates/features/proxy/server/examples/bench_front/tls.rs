//! An HTTPS client that accepts any certificate and can hold many connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Connections that are made at a time.
const CONCURRENCY: usize = 32;

/// This process and those that it starts may have as many open files as the machine allows.
pub fn allow_many_files() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let _ = setrlimit(Resource::Nofile, limit);
}

/// Connections that stay open until this is dropped.
pub struct Open {
    pub connections: Vec<TlsStream<TcpStream>>,
    pub runtime: Runtime,
}

/// Opens that many, each of which has had a response.
pub fn open(address: SocketAddr, count: usize) -> Result<Open> {
    let runtime = runtime()?;
    let connections = runtime.block_on(async {
        let mut connections = Vec::new();
        while connections.len() < count {
            let batch = (0..CONCURRENCY.min(count - connections.len()))
                .map(|_| skep_async::spawn(ask(address, crate::proxies::NAME.to_owned())));
            for asked in batch.collect::<Vec<_>>() {
                connections.push(asked.await??);
            }
        }
        anyhow::Ok(connections)
    })?;
    Ok(Open {
        connections,
        runtime,
    })
}

pub fn runtime() -> Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    Ok(builder.enable_all().build()?)
}

/// Requests per second from new clients, each with a full handshake.
pub fn handshakes(address: SocketAddr, time: Duration) -> Result<f64> {
    let started = Instant::now();
    let client = move || async move {
        let mut count = 0_u32;
        while started.elapsed() < time {
            let stream = ask(address, crate::proxies::NAME.to_owned()).await?;
            // Otherwise this machine would run out of ports.
            socket2::SockRef::from(stream.get_ref().0).set_linger(Some(Duration::ZERO))?;
            count += 1;
        }
        anyhow::Ok(count)
    };
    runtime()?.block_on(async {
        let clients: Vec<_> = (0..CONCURRENCY)
            .map(|_| skep_async::spawn(client()))
            .collect();
        let mut count = 0;
        for client in clients {
            count += client.await??;
        }
        Ok(f64::from(count) / started.elapsed().as_secs_f64())
    })
}

/// Asks until the name answers, with a certificate of its own.
pub fn await_answer(address: SocketAddr, name: &str) -> Result<()> {
    let late = Instant::now() + Duration::from_secs(30);
    runtime()?.block_on(async {
        loop {
            match ask(address, name.to_owned()).await {
                Err(_) if Instant::now() < late => {}
                answered => return answered.map(drop),
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
}

/// Asks for a page; the connection stays open. The certificate is that of the name, or this fails.
async fn ask(address: SocketAddr, name: String) -> Result<TlsStream<TcpStream>> {
    let provider = Arc::new(skep_tls::provider());
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Any(provider)))
        .with_no_client_auth();
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let server = ServerName::try_from(name.clone())?;
    let connector = TlsConnector::from(Arc::new(config));
    let mut stream = connector.connect(server, stream).await?;
    let shown = stream.get_ref().1.peer_certificates();
    let shown = shown.and_then(<[_]>::first).context("no certificate")?;
    let has_name = shown
        .windows(name.len())
        .any(|bytes| bytes == name.as_bytes());
    ensure!(has_name, "the certificate is not that of {name}");
    let request = format!("GET / HTTP/1.1\r\nHost: {name}\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = vec![0; 1_024];
    let length = stream.read(&mut response).await?;
    let response = String::from_utf8_lossy(&response[..length]).into_owned();
    ensure!(response.starts_with("HTTP/1.1 200"), "{response}");
    Ok(stream)
}

#[derive(Debug)]
struct Any(Arc<CryptoProvider>);

impl ServerCertVerifier for Any {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
