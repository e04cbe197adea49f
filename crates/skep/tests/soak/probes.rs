//! Clients that run throughout: requests to every node by published port and by domain, and changes at the managers.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use nix::sched::{CloneFlags, setns};
use parking_lot::Mutex;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use rustls_pki_types::{CertificateDer, pem::PemObject as _};
use serde_json::json;
use skep_testkit::{Host, eventually};

use crate::soak::peers::Peers;
use crate::soak::site::MANAGERS;
use crate::soak::stack::{DOMAIN, WEB_PORT};

/// Every request has it, so it shows on the wire if one is forwarded in plain text.
pub const WIRE_MARKER: &str = "session=planted-marker";
const REQUEST_PAUSE: Duration = Duration::from_millis(150);
const CHANGE_PAUSE: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// A change has to be acknowledged or refused within this time.
const API_DEADLINE: Duration = Duration::from_secs(25);

/// They end when this is dropped.
pub struct Probes(Arc<Shared>);

struct Shared {
    is_stopped: AtomicBool,
    tls: Arc<ClientConfig>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    paths: Vec<PathState>,
    failures: Vec<String>,
    acknowledged: Vec<String>,
    late_calls: Vec<String>,
    /// The last time at which a daemon was being kept from answering.
    hindered: Option<Instant>,
}

/// The requests to one node, by published port or by domain.
#[derive(Clone)]
pub struct PathState {
    pub name: String,
    /// When the last request began, and its page or error.
    pub last: (Instant, Result<String, String>),
    pub failing_since: Option<Instant>,
}

fn enter(namespace: &Path) {
    setns(File::open(namespace).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
}

/// Listens on a port of a namespace, as soon as that is free.
pub fn listen_in(namespace: &Path, port: u16) -> TcpListener {
    let bind = || {
        enter(namespace);
        eventually("the port is free", || {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).map_err(|error| error.to_string())
        })
    };
    std::thread::scope(|scope| scope.spawn(bind).join().unwrap())
}

fn connect(address: Ipv4Addr, port: u16) -> Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&(address, port).into(), REQUEST_TIMEOUT);
    let stream = stream.context("connect")?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    Ok(stream)
}

fn page(mut stream: impl Read + Write, domain: &str) -> Result<String> {
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {domain}\r\nCookie: {WIRE_MARKER}\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    ensure!(
        answer.starts_with("HTTP/1.1 200"),
        "{:?}",
        answer.lines().next()
    );
    Ok(answer
        .split_once("\r\n\r\n")
        .context("no body")?
        .1
        .to_owned())
}

/// One plain request from a namespace.
pub fn page_in(namespace: &Path, address: Ipv4Addr, port: u16, domain: &str) -> Result<String> {
    let ask = || {
        enter(namespace);
        page(connect(address, port)?, domain)
    };
    std::thread::scope(|scope| scope.spawn(ask).join().unwrap())
}

impl Probes {
    pub fn start(hosts: &[Host], peers: &Peers) -> Self {
        let mut roots = RootCertStore::empty();
        roots
            .add(CertificateDer::from_pem_slice(&peers.ca_root()).unwrap())
            .unwrap();
        let provider = Arc::new(skep_tls::provider());
        let tls =
            ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let shared = Arc::new(Shared {
            is_stopped: AtomicBool::new(false),
            tls: Arc::new(
                tls.unwrap()
                    .with_root_certificates(roots)
                    .with_no_client_auth(),
            ),
            seen: Mutex::default(),
        });
        let paths = hosts
            .iter()
            .flat_map(|host| [(host, WEB_PORT), (host, 443)]);
        for (index, (host, port)) in paths.enumerate() {
            shared.seen.lock().paths.push(PathState {
                name: format!("{}:{port}", host.name),
                last: (Instant::now(), Err("no request yet".to_owned())),
                failing_since: None,
            });
            let (shared, namespace, address) =
                (shared.clone(), peers.namespace.clone(), host.address);
            std::thread::spawn(move || {
                enter(&namespace);
                shared.request(index, address, port);
            });
        }
        let sockets: Vec<PathBuf> = hosts[..MANAGERS].iter().map(Host::socket).collect();
        let changes = shared.clone();
        std::thread::spawn(move || changes.change(&sockets));
        Self(shared)
    }

    pub fn paths(&self) -> Vec<PathState> {
        self.0.seen.lock().paths.clone()
    }

    /// The requests that have failed since the last call.
    pub fn take_failures(&self) -> Vec<String> {
        std::mem::take(&mut self.0.seen.lock().failures)
    }

    /// The names of the configs whose creation was acknowledged.
    pub fn acknowledged(&self) -> Vec<String> {
        self.0.seen.lock().acknowledged.clone()
    }

    /// Changes that took longer than their deadline.
    pub fn late_calls(&self) -> Vec<String> {
        self.0.seen.lock().late_calls.clone()
    }

    /// Excuses the calls that are in progress: a paused daemon cannot answer.
    pub fn excuse_calls(&self) {
        self.0.seen.lock().hindered = Some(Instant::now());
    }
}

impl Shared {
    fn request(&self, index: usize, address: Ipv4Addr, port: u16) {
        while !self.is_stopped.load(Ordering::Relaxed) {
            let begun = Instant::now();
            let answer = connect(address, port).and_then(|stream| {
                if port != 443 {
                    return page(stream, DOMAIN);
                }
                let tls = ClientConnection::new(self.tls.clone(), DOMAIN.try_into()?)?;
                page(StreamOwned::new(tls, stream), DOMAIN)
            });
            let answer = answer.map_err(|error| format!("{error:#}"));
            let mut seen = self.seen.lock();
            if let Err(error) = &answer {
                let (time, took) = (time::OffsetDateTime::now_utc().time(), begun.elapsed());
                let failure = format!(
                    "{time} {} after {took:.1?}: {error}",
                    seen.paths[index].name
                );
                seen.failures.push(failure);
            }
            let path = &mut seen.paths[index];
            path.failing_since = answer.is_err().then(|| path.failing_since.unwrap_or(begun));
            path.last = (begun, answer);
            drop(seen);
            std::thread::sleep(REQUEST_PAUSE);
        }
    }

    fn change(&self, sockets: &[PathBuf]) {
        for (number, socket) in sockets.iter().cycle().enumerate() {
            if self.is_stopped.load(Ordering::Relaxed) {
                return;
            }
            let (name, begun) = (format!("change{number}"), Instant::now());
            let config = json!({"Name": name, "Data": "eA=="});
            let answer = skep_testkit::request(socket, "POST", "/configs/create", Some(&config));
            let mut seen = self.seen.lock();
            if begun.elapsed() > API_DEADLINE && seen.hindered.is_none_or(|at| at < begun) {
                seen.late_calls
                    .push(format!("{}: {:.0?}", socket.display(), begun.elapsed()));
            }
            if answer.is_ok_and(|answer| answer.status == 201) {
                seen.acknowledged.push(name);
            }
            drop(seen);
            std::thread::sleep(CHANGE_PAUSE);
        }
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::Relaxed);
    }
}
