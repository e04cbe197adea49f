//! Who is believed over TLS and who we are there, by `certs.d`: against a registry that lets in nobody
//! without a certificate. It is called by an address of nobody's, to which a proxy in the test leads, since
//! this host's own registries are believed whatever they show.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use skep_image::{
    ImageError, Images, Progress, Proxies, PullOptions, RegistryAuth, RegistryConfig,
};

use crate::layer::{import, name};
use crate::server::{Answer, Registry};

const HOST: &str = "192.0.2.9:5000";

/// An authority, and who it vouches for: a server, a client, and the nodes `n1` and `n2` of a swarm.
pub fn make_certificates(dir: &Path) {
    let script = r"set -e
        key() { openssl ecparam -genkey -name prime256v1 -noout | openssl pkcs8 -topk8 -nocrypt -out $1.key; }
        key ca; openssl req -x509 -new -key ca.key -subj /CN=ca -days 2 -out ca.crt
        printf 'subjectAltName=IP:192.0.2.9\nextendedKeyUsage=serverAuth\n' > server.cnf
        printf 'extendedKeyUsage=clientAuth\n' > client.cnf
        for node in n1 n2; do printf 'subjectAltName=DNS:'$node'\nextendedKeyUsage=serverAuth,clientAuth\n' > $node.cnf; done
        for who in server client n1 n2; do
          key $who; openssl req -new -key $who.key -subj /CN=$who -out $who.csr
          openssl x509 -req -in $who.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 2 -extfile $who.cnf -out $who.cert
        done";
    let mut shell = Command::new("sh");
    let output = shell
        .args(["-c", script])
        .current_dir(dir)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "openssl (Debian: openssl): {text}");
}

pub fn server(dir: &Path, who: &str) -> Arc<ServerConfig> {
    let provider = Arc::new(skep_tls::provider());
    let certificate = |name: &str| CertificateDer::from_pem_file(dir.join(name)).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca.crt")).unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
    let key = PrivateKeyDer::from_pem_file(dir.join(format!("{who}.key"))).unwrap();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(vec![certificate(&format!("{who}.cert"))], key);
    Arc::new(config.unwrap())
}

/// A proxy that leads to the registry, whatever is asked for; its address.
fn proxy(registry: &Registry, tls: Arc<ServerConfig>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let registry = registry.clone();
    std::thread::spawn(move || {
        while let Ok((stream, _)) = listener.accept() {
            let (registry, tls) = (registry.clone(), tls.clone());
            std::thread::spawn(move || connect(stream, &registry, tls));
        }
    });
    address
}

fn connect(mut stream: TcpStream, registry: &Registry, tls: Arc<ServerConfig>) {
    let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let asked = lines.next().unwrap_or_default();
    lines.take_while(|line| !line.is_empty()).for_each(drop);
    assert_eq!(asked, format!("CONNECT {HOST} HTTP/1.1"));
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
    registry.serve(StreamOwned::new(
        ServerConnection::new(tls).unwrap(),
        stream,
    ));
}

/// A store that reaches the registry by the proxy, with these files in its folder of `certs.d`.
struct Client {
    dir: tempfile::TempDir,
    images: Images,
}

fn client(proxy: &str, from: &Path, files: &[&str]) -> Client {
    let dir = tempfile::tempdir().unwrap();
    let certificates = dir.path().join("certs.d");
    let own = certificates.join(HOST);
    std::fs::create_dir_all(&own).unwrap();
    for file in files {
        std::fs::copy(from.join(file), own.join(file)).unwrap();
    }
    let config = RegistryConfig {
        certificates,
        proxies: Proxies {
            https: format!("http://{proxy}"),
            ..Proxies::default()
        },
        ..RegistryConfig::default()
    };
    let images = Images::open(&dir.path().join("images"), config).unwrap();
    Client { dir, images }
}

async fn pull(images: &Images) -> Result<(), ImageError> {
    let (web, options) = (name(&format!("{HOST}/a/web:1")), PullOptions::default());
    images.pull(&web, &options, &Progress::none()).await?;
    Ok(())
}

#[tokio::test]
async fn a_registry_is_shown_who_we_are_and_shows_who_it_is() {
    let dir = tempfile::tempdir().unwrap();
    make_certificates(dir.path());
    let registry = Registry::with_whim(|request| {
        let found = r#"{"results":[{"name":"a/web","star_count":7,"is_official":false,"description":"d"}]}"#;
        let is_search = request.target.starts_with("/v1/search?q=web");
        is_search.then(|| Answer::new(200).body(found))
    });
    let proxy = proxy(&registry, server(dir.path(), "server"));
    let whole = ["ca.crt", "client.cert", "client.key"];
    let here = client(&proxy, dir.path(), &whole);
    let web = name(&format!("{HOST}/a/web:1"));
    import(&here.images, &web, &[("hello", b"world")]);
    let (nobody, quiet) = (RegistryAuth::default(), Progress::none());
    here.images.push(&web, &nobody, &quiet).await.unwrap();
    let there = client(&proxy, dir.path(), &whole);
    pull(&there.images).await.unwrap();
    there.images.login(HOST, &nobody).await.unwrap();
    there.images.distribution(&web, &nobody).await.unwrap();
    let term = format!("{HOST}/web");
    let found = there.images.search(&term, None, &nobody).await.unwrap();
    assert_eq!(found[0].name, "a/web");

    for (files, expect) in [
        (&["ca.crt"][..], "remote error: tls: certificate required"),
        (&whole[1..], "certificate signed by unknown authority"),
        (
            &["ca.crt", "client.cert"],
            "missing key client.key for client certificate client.cert",
        ),
        (
            &["ca.crt", "client.key"],
            "missing client certificate client.cert for key client.key",
        ),
    ] {
        let client = client(&proxy, dir.path(), files);
        let refused = pull(&client.images).await.unwrap_err().to_string();
        assert!(refused.contains(expect), "{files:?}: {refused}");
        let kept = std::fs::read_dir(client.dir.path().join("images/records"));
        assert_eq!(kept.unwrap().count(), 0);
    }
}
