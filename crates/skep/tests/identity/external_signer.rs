//! An external certificate authority: it signs what the managers ask it for.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use skep_objects::swarmkit::NodeRole;
use skep_rpc::{Csr, NODE_LIFE, NodeCertificateRequest, RootBundle, SigningRoot};
use skep_testkit::{Host, Lab};
use time::OffsetDateTime;

use crate::identity::{certificate, contains, rotate, words};

/// A root whose key the managers never see.
pub fn external_signer(lab: &Lab) {
    let host = &lab.hosts[0];
    let root = SigningRoot::create(OffsetDateTime::now_utc()).unwrap();
    let cert = lab.dir().join("external.pem");
    fs::write(&cert, root.cert_pem()).unwrap();
    fs::write(lab.dir().join("external-key.pem"), root.key_pem()).unwrap();
    let options = |url: &str| {
        let cert = cert.display();
        format!("--ca-cert {cert} --external-ca protocol=cfssl,url={url},cacert={cert}")
    };
    let nobody = options("https://127.0.0.1:1/sign");
    let refused = host.docker(&words(&format!("swarm ca --rotate {nobody}")));
    contains(
        &refused.refused(),
        "there must be at least one valid, reachable external CA corresponding to the desired CA \
         certificate",
    );
    let listener = in_namespace(host, || TcpListener::bind("127.0.0.1:0").unwrap());
    let url = format!("https://{}/sign", listener.local_addr().unwrap());
    let tls = server_config(lab);
    let signer = SigningRoot::new(root.cert_pem(), root.key_pem().as_bytes(), &[]).unwrap();
    // Ends with the test's process.
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            sign_one(stream, &tls, &signer);
        }
    });
    let new = rotate(host, &options(&url));
    assert_eq!(new.as_bytes(), root.cert_pem().trim_ascii_end());
    let trusted = RootBundle::from_pem(root.cert_pem()).unwrap();
    for host in &lab.hosts {
        let now = OffsetDateTime::now_utc();
        trusted.validate(&certificate(host), now).unwrap();
    }
    // The key is elsewhere: without a signer nothing can be changed to.
    let lost = host.docker(&words(
        "swarm update --external-ca protocol=cfssl,url=https://127.0.0.1:1/",
    ));
    contains(
        &lost.refused(),
        "corresponding to the current CA certificate",
    );
}

/// Runs something on a thread in the host's network namespace; sockets made there stay there.
fn in_namespace<T: Send + 'static>(host: &Host, run: impl FnOnce() -> T + Send + 'static) -> T {
    let namespace = fs::File::open(&host.namespace).unwrap();
    let thread = std::thread::spawn(move || {
        nix::sched::setns(namespace, nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
        run()
    });
    thread.join().unwrap()
}

/// With a certificate for 127.0.0.1 that the external root signed.
fn server_config(lab: &Lab) -> Arc<ServerConfig> {
    let script = "set -e
        printf 'subjectAltName=IP:127.0.0.1\\nextendedKeyUsage=serverAuth\\n' > signer.cnf
        openssl ecparam -genkey -name prime256v1 -noout -out signer-key.pem
        openssl req -new -key signer-key.pem -subj /CN=signer -out signer.csr
        openssl x509 -req -in signer.csr -CA external.pem -CAkey external-key.pem \
          -CAcreateserial -days 2 -extfile signer.cnf -out signer.pem";
    let made = Command::new("sh")
        .args(["-c", script])
        .current_dir(lab.dir())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&made.stderr);
    assert!(made.status.success(), "openssl (Debian: openssl): {said}");
    let cert = CertificateDer::from_pem_file(lab.dir().join("signer.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(lab.dir().join("signer-key.pem")).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(skep_tls::provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert], key)
        .unwrap();
    Arc::new(config)
}

/// Answers one request of CFSSL's; a connection that only looks whether somebody is there ends.
fn sign_one(stream: TcpStream, tls: &Arc<ServerConfig>, root: &SigningRoot) {
    let connection = rustls::ServerConnection::new(Arc::clone(tls)).unwrap();
    let mut reader = BufReader::new(rustls::StreamOwned::new(connection, stream));
    let mut length = 0;
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).unwrap_or(0) == 0 {
            return;
        }
        let line = line.trim().to_ascii_lowercase();
        if let Some(value) = line.strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
        if line.is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    let body: Value = serde_json::from_slice(&body).unwrap();
    let csr = Csr::parse(body["certificate_request"].as_str().unwrap().as_bytes()).unwrap();
    let name = &body["subject"]["names"][0];
    let request = NodeCertificateRequest {
        csr: &csr,
        node_id: body["subject"]["CN"].as_str().unwrap(),
        role: match name["OU"].as_str() {
            Some("swarm-manager") => NodeRole::Manager,
            _ => NodeRole::Worker,
        },
        cluster_id: name["O"].as_str().unwrap(),
        life: NODE_LIFE,
    };
    let chain = root.sign(&request, OffsetDateTime::now_utc()).unwrap();
    let text = json!({
        "success": true,
        "result": {"certificate": String::from_utf8(chain).unwrap()},
        "errors": [],
    });
    let text = text.to_string();
    let answer = format!(
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{text}",
        text.len()
    );
    let stream = reader.get_mut();
    let _ = stream.write_all(answer.as_bytes());
    stream.conn.send_close_notify();
    let _ = stream.flush();
}
