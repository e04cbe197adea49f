//! Tests of TCP routes.

use rustls::pki_types::ServerName;
use skep_middleware::table::{Certificate, Stream};
use tokio_rustls::TlsConnector;

use super::*;
use crate::trust;

/// A task that says its name first, as databases do, and then what it hears.
async fn talker(name: &'static str) -> SocketAddr {
    serve(move |stream| talk(stream, name)).await
}

async fn talk(mut stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin, name: &str) {
    stream.write_all(name.as_bytes()).await.unwrap();
    let (mut read, mut write) = tokio::io::split(stream);
    let _ = tokio::io::copy(&mut read, &mut write).await;
}

fn certificate(name: &str) -> Certificate {
    let made = rcgen::generate_simple_self_signed(vec![name.to_owned()]).unwrap();
    Certificate {
        names: vec![name.to_owned()],
        chain: made.cert.pem(),
        key: made.signing_key.serialize_pem(),
        is_challenge: false,
    }
}

/// Speaks TLS itself.
async fn secure_talker(name: &'static str) -> SocketAddr {
    let shared = Shared::new().unwrap();
    shared.set_certificates(&[certificate(name)]);
    let acceptor = shared.tls.stream.clone();
    serve(move |stream| {
        let acceptor = acceptor.clone();
        async move {
            let stream = acceptor.accept(stream).await.unwrap();
            talk(stream, "own").await;
        }
    })
    .await
}

/// What a client with this SNI name receives, and the certificate that it sees.
async fn received(proxy: &TestProxy, name: &'static str) -> (String, Vec<u8>) {
    let connector = TlsConnector::from(trust::client(false).unwrap());
    let stream = proxy.connect().await;
    let server = ServerName::try_from(name).unwrap();
    let mut stream = connector.connect(server, stream).await.unwrap();
    stream.write_all(b"!").await.unwrap();
    let mut received = Vec::new();
    while !received.ends_with(b"!") {
        assert!(stream.read_buf(&mut received).await.unwrap() > 0);
    }
    let shown = stream.get_ref().1.peer_certificates().unwrap()[0].to_vec();
    (String::from_utf8(received).unwrap(), shown)
}

#[tokio::test]
async fn sni_selects_a_service_with_termination_or_passthrough() {
    let (db, own) = (talker("db").await, secure_talker("own.test").await);
    let streams = |table: &mut Table, port: u16| {
        table.routes.clear();
        for (host, ends_tls, task) in [("*.db.test", true, db), ("own.test", false, own)] {
            table.services.insert(host.to_owned(), service(&[task]));
            table.streams.push(Stream {
                name: host.to_owned(),
                port,
                host: Some(host.to_owned()),
                ends_tls,
                passes_any_tls: false,
                target: Target::Service(host.to_owned()),
            });
        }
    };
    let proxy = TestProxy::open(&[], streams).await;
    proxy.shared.set_certificates(&[certificate("*.db.test")]);
    let (said, first) = received(&proxy, "one.db.test").await;
    assert_eq!(said, "db!");
    let (said, second) = received(&proxy, "own.test").await;
    assert_eq!(said, "own!");
    assert_ne!(first, second);
}

#[tokio::test]
async fn a_dedicated_port_needs_no_sni() {
    let db = talker("db").await;
    let alone = |table: &mut Table, port: u16| {
        table.routes.clear();
        table.streams.push(Stream {
            name: "db".to_owned(),
            port,
            host: None,
            ends_tls: false,
            passes_any_tls: false,
            target: Target::Service("a".to_owned()),
        });
    };
    let proxy = TestProxy::open(&[db], alone).await;
    let mut stream = proxy.connect().await;
    let mut received = [0; 2];
    stream.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"db");
}

#[tokio::test]
async fn postgres_clients_ask_for_tls_before_the_handshake() {
    use crate::streams::POSTGRES_SSL_REQUEST;
    let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let passthrough = |table: &mut Table, port: u16| {
        table.streams.push(Stream {
            name: "db".to_owned(),
            port,
            host: Some("db.test".to_owned()),
            ends_tls: false,
            passes_any_tls: false,
            target: Target::Service("a".to_owned()),
        })
    };
    let proxy = TestProxy::open(&[server.local_addr().unwrap()], passthrough).await;
    let mut client = proxy.connect().await;
    client.write_all(&POSTGRES_SSL_REQUEST).await.unwrap();
    assert_eq!(client.read_u8().await.unwrap(), b'S');
    let provider = skep_tls::provider().into();
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let mut hello = Vec::new();
    rustls::ClientConnection::new(config.into(), "db.test".try_into().unwrap())
        .unwrap()
        .write_tls(&mut hello)
        .unwrap();
    client.write_all(&hello).await.unwrap();

    let (mut task, _) = server.accept().await.unwrap();
    assert_eq!(
        task.read_u64().await.unwrap().to_be_bytes(),
        POSTGRES_SSL_REQUEST
    );
    task.write_all(b"S!").await.unwrap();
    assert_eq!(task.read_u8().await.unwrap(), hello[0]);
    assert_eq!(client.read_u8().await.unwrap(), b'!');
}
