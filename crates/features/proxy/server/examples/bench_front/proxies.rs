//! The proxies that are compared, and the server behind them.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};
use skep_middleware::table::{Certificate, Entry, Route, Rule, Service, Table, Target};
use skep_proxy::{Command as Order, Control};

use crate::await_listener;

pub const NAME: &str = "bench.test";
/// The argument with which this program runs as the proxy process.
pub const PROXY_ARGUMENT: &str = "front-door";

/// Ends with its owner.
struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        // Killed, nginx would leave its workers behind.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

const SERVER: &str = "
worker_processes 1; daemon off; error_log stderr crit; pid FOLDER/server.pid;
events { worker_connections 20000; }
http {
  client_body_temp_path FOLDER/tmp; proxy_temp_path FOLDER/tmp;
  fastcgi_temp_path FOLDER/tmp; uwsgi_temp_path FOLDER/tmp; scgi_temp_path FOLDER/tmp;
  access_log off; keepalive_requests 1000000000;
  server { listen ADDRESS; location / { return 200 'hello'; } }
}";
const NGINX: &str = "
worker_processes 2; daemon off; error_log stderr crit; pid FOLDER/nginx.pid;
events { worker_connections 20000; }
http {
  client_body_temp_path FOLDER/tmp; proxy_temp_path FOLDER/tmp;
  fastcgi_temp_path FOLDER/tmp; uwsgi_temp_path FOLDER/tmp; scgi_temp_path FOLDER/tmp;
  access_log off; keepalive_requests 1000000000; keepalive_timeout 600;
  upstream server { server SERVER; keepalive 256; keepalive_requests 1000000000; }
  server {
    listen ADDRESS ssl backlog=4096 reuseport; ssl_protocols TLSv1.2 TLSv1.3;
    ssl_certificate FOLDER/both.pem; ssl_certificate_key FOLDER/both.pem;
    location / {
      proxy_pass http://server; proxy_http_version 1.1; proxy_set_header Connection '';
      proxy_set_header Host $host; proxy_set_header X-Forwarded-For $remote_addr;
      proxy_set_header X-Real-Ip $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;
      proxy_set_header X-Forwarded-Host $host; proxy_set_header X-Forwarded-Port $server_port;
      proxy_set_header Forwarded 'for=$remote_addr;host=$host;proto=$scheme';
    }
  }
}";
const HAPROXY: &str = "
global
  nbthread 2
  maxconn 10500
  no strict-limits
defaults
  mode http
  timeout connect 5s
  timeout client 600s
  timeout server 600s
frontend front
  bind ADDRESS ssl crt FOLDER/both.pem alpn http/1.1
  option forwardfor
  default_backend back
backend back
  http-reuse always
  server one SERVER
";
const TRAEFIK: &str = "
http:
  routers: {bench: {rule: 'Host(`bench.test`)', service: bench, tls: {}}}
  services: {bench: {loadBalancer: {servers: [{url: 'http://SERVER'}]}}}
tls:
  certificates: [{certFile: FOLDER/both.pem, keyFile: FOLDER/both.pem}]
";

/// A folder with a certificate, and the server that all proxies lead to.
pub struct Fixture {
    /// It ends before its folder goes.
    _process: ChildGuard,
    folder: tempfile::TempDir,
    certificate: Certificate,
    pub server: SocketAddr,
}

fn free_address() -> Result<SocketAddr> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?)
}

impl Fixture {
    pub fn new() -> Result<Self> {
        let folder = tempfile::tempdir()?;
        // The kind of key that skep's certificates have.
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let params = rcgen::CertificateParams::new([NAME.to_owned()])?;
        let certificate = Certificate {
            names: vec![NAME.to_owned()],
            chain: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
            is_challenge: false,
        };
        let both = format!("{}{}", certificate.chain, certificate.key);
        fs::write(folder.path().join("both.pem"), both)?;
        let server = free_address()?;
        let process = start_nginx(folder.path(), "server.conf", SERVER, server, server)?;
        await_listener(server)?;
        Ok(Self {
            folder,
            certificate,
            server,
            _process: ChildGuard(process),
        })
    }

    fn path(&self) -> &Path {
        self.folder.path()
    }
}

fn settings(text: &str, folder: &Path, address: SocketAddr, server: SocketAddr) -> String {
    text.replace("FOLDER", &folder.to_string_lossy())
        .replace("ADDRESS", &address.to_string())
        .replace("SERVER", &server.to_string())
}

fn start_nginx(
    folder: &Path,
    name: &str,
    text: &str,
    address: SocketAddr,
    server: SocketAddr,
) -> Result<Child> {
    let file = folder.join(name);
    fs::write(&file, settings(text, folder, address, server))?;
    let started = Command::new("nginx")
        .arg("-c")
        .arg(&file)
        .arg("-p")
        .arg(folder)
        .spawn();
    started.context("start nginx (Debian: nginx-light)")
}

pub struct Proxy {
    pub name: &'static str,
    pub address: SocketAddr,
    process: ChildGuard,
}

impl Proxy {
    /// The reverse proxy's process, as a node's agent starts it.
    pub fn skep(fixture: &Fixture, program: Option<&Path>) -> Result<Self> {
        let socket = fixture.path().join("front.sock");
        let control_listener = UnixListener::bind(&socket)?;
        let mut command = Command::new(program.unwrap_or(&std::env::current_exe()?));
        command
            .arg(PROXY_ARGUMENT)
            .stdin(Stdio::from(OwnedFd::from(control_listener)));
        let process = ChildGuard(command.spawn()?);
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket2::SockRef::from(&listener).listen(4_096)?;
        let address = listener.local_addr()?;
        let mut table = Table {
            connections_of_client: 100_000,
            ..Table::default()
        };
        table.entries.insert(address.port(), Entry::default());
        let service = Service {
            tasks: [fixture.server].into(),
            ..Service::default()
        };
        table.services.insert("bench".to_owned(), service);
        table.routes.push(Route {
            name: "bench".to_owned(),
            port: address.port(),
            has_tls: true,
            rule: Rule::Host(NAME.to_owned()),
            priority: 1,
            middlewares: Vec::new(),
            target: Target::Service("bench".to_owned()),
        });
        let mut control = Control::connect(&socket)?;
        control.send(&Order::Certificates(vec![fixture.certificate.clone()]))?;
        control.send(&Order::Table(Box::new(table)))?;
        control.open(address.port(), &listener)?;
        Ok(Self {
            name: "skep",
            address,
            process,
        })
    }

    pub fn nginx(fixture: &Fixture) -> Result<Self> {
        let address = free_address()?;
        let process = start_nginx(fixture.path(), "nginx.conf", NGINX, address, fixture.server)?;
        let process = ChildGuard(process);
        await_listener(address)?;
        Ok(Self {
            name: "nginx",
            address,
            process,
        })
    }

    pub fn haproxy(fixture: &Fixture) -> Result<Self> {
        let address = free_address()?;
        let file = fixture.path().join("haproxy.cfg");
        fs::write(
            &file,
            settings(HAPROXY, fixture.path(), address, fixture.server),
        )?;
        let started = Command::new("haproxy")
            .args(["-q", "-f"])
            .arg(&file)
            .spawn();
        let process = ChildGuard(started.context("start haproxy (Debian: haproxy)")?);
        await_listener(address)?;
        Ok(Self {
            name: "haproxy",
            address,
            process,
        })
    }

    /// None where it is not installed: Debian does not have it.
    pub fn traefik(fixture: &Fixture) -> Result<Option<Self>> {
        let address = free_address()?;
        let file = fixture.path().join("traefik.yml");
        fs::write(
            &file,
            settings(TRAEFIK, fixture.path(), address, fixture.server),
        )?;
        let started = Command::new("traefik")
            .arg("--global.checknewversion=false")
            .arg("--global.sendanonymoususage=false")
            .arg(format!("--entrypoints.secure.address={address}"))
            .arg(format!("--providers.file.filename={}", file.display()))
            .stdout(Stdio::null())
            .spawn();
        let Ok(process) = started.map(ChildGuard) else {
            return Ok(None);
        };
        crate::tls::await_answer(address, NAME)?;
        Ok(Some(Self {
            name: "Traefik",
            address,
            process,
        }))
    }

    /// The proxy's process, and those that it has started.
    pub fn processes(&self) -> Vec<u32> {
        let own = self.process.0.id();
        let children = fs::read_to_string(format!("/proc/{own}/task/{own}/children"));
        let children = children.unwrap_or_default();
        let children = children
            .split_whitespace()
            .filter_map(|pid| pid.parse().ok());
        children.chain([own]).collect()
    }
}
