//! The API over TCP, for clients with a certificate.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use skep_testkit::{Host, get_in};

use crate::hardship::{ask, hosts};

/// A CA with a certificate for a server and one for a client, by openssl.
fn certificates(dir: &Path, address: &str) {
    let script = format!(
        r#"set -e; cd {}
        openssl ecparam -genkey -name prime256v1 -noout -out ca-key.pem
        openssl req -x509 -new -key ca-key.pem -subj /CN=ca -days 2 -out ca.pem
        printf 'subjectAltName=IP:{address}\nextendedKeyUsage=serverAuth\n' > server.cnf
        printf 'extendedKeyUsage=clientAuth\n' > client.cnf
        for who in server client; do
          openssl ecparam -genkey -name prime256v1 -noout -out $who-key.pem
          openssl req -new -key $who-key.pem -subj /CN=$who -out $who.csr
          openssl x509 -req -in $who.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days 2 -extfile $who.cnf -out $who.pem
        done"#,
        dir.display()
    );
    let output = Command::new("sh").args(["-c", &script]).output().unwrap();
    assert!(
        output.status.success(),
        "openssl: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// A context that one command line makes is there for the other.
fn contexts_lead_to_it(host: &Host, endpoint: &str) {
    let own = env!("CARGO_BIN_EXE_skep");
    let run = |program: &str, args: &[&str]| {
        let mut command = host.inside(program);
        let output = command
            .args(args)
            .env("DOCKER_CONFIG", host.dir.join("contexts"))
            .env_remove("DOCKER_HOST")
            .output()
            .unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{program} {args:?}: {error}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    for (maker, user, name) in [("docker", own, "theirs"), (own, "docker", "ours")] {
        run(maker, &["context", "create", name, "--docker", endpoint]);
        let id = run(user, &["--context", name, "info", "--format", "{{.ID}}"]);
        assert_eq!(id.len(), 36, "{id}");
    }
}

#[test]
fn tcp_is_served_to_those_with_a_certificate() {
    let mut lab = hosts(1);
    let dir = lab.hosts[0].dir.clone();
    let address = lab.hosts[0].address.to_string();
    certificates(&dir, &address);
    let at = |name: &str| dir.join(name).display().to_string();
    let tcp = format!("tcp://{address}:2376");
    let (ca, cert, key) = (at("ca.pem"), at("server.pem"), at("server-key.pem"));
    let tls = [
        "--tlsverify",
        "--tlscacert",
        &ca,
        "--tlscert",
        &cert,
        "--tlskey",
        &key,
    ];
    lab.hosts[0]
        .start_with(&[&["--host", &tcp][..], &tls].concat())
        .unwrap();
    let host = &lab.hosts[0];
    let docker = |options: &[&str]| {
        let mut command = host.inside("docker");
        command.args(["--host", &tcp]).args(options).args([
            "version",
            "--format",
            "{{.Server.Version}}",
        ]);
        command.env("DOCKER_CONFIG", dir.join("docker"));
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        (
            output.status.success(),
            text + &String::from_utf8_lossy(&output.stdout),
        )
    };
    let (cert, key) = (at("client.pem"), at("client-key.pem"));
    let (works, text) = docker(&[
        "--tlsverify",
        "--tlscacert",
        &ca,
        "--tlscert",
        &cert,
        "--tlskey",
        &key,
    ]);
    assert!(works, "{text}");
    contexts_lead_to_it(host, &format!("host={tcp},ca={ca},cert={cert},key={key}"));
    let (works, text) = docker(&["--tlsverify", "--tlscacert", &ca]);
    assert!(!works, "without a certificate: {text}");
    let (works, text) = docker(&[]);
    assert!(!works && text.contains("HTTP"), "in the clear: {text}");
    // The server's own certificate is no client's.
    let (cert, key) = (at("server.pem"), at("server-key.pem"));
    let (works, text) = docker(&[
        "--tlsverify",
        "--tlscacert",
        &ca,
        "--tlscert",
        &cert,
        "--tlskey",
        &key,
    ]);
    assert!(!works, "{text}");
    lab.hosts[0].stop();
    let clear = format!("tcp://{address}:2375");
    lab.hosts[0]
        .start_with(&["--host", &clear, "--tls=false"])
        .unwrap();
    let host = &lab.hosts[0];
    let server = SocketAddr::from((host.address, 2375));
    assert_eq!(
        get_in(&host.namespace, server, "/_ping").unwrap().text(),
        "OK"
    );
    let log = fs::read_to_string(dir.join("daemon.log")).unwrap();
    assert!(log.contains("API is served without TLS"), "{log}");
    let info = ask(host, "GET", "/info", None, 200).to_string();
    assert!(info.contains(":2375 without encryption"), "{info}");
}
