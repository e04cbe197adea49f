//! A load generator: sends sequential HTTP requests from network namespaces until it is stopped.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};
use parking_lot::Mutex;

/// Between two requests of a thread.
const REQUEST_PAUSE: Duration = Duration::from_millis(4);
/// Allows for SYN retransmissions, after one and three seconds, when a node has just failed.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// Short, so that a hung request is reported close to its cause.
const READ_TIMEOUT: Duration = Duration::from_secs(4);

/// A request that did not get status 200.
#[derive(Debug, Clone)]
pub struct Failure {
    pub began: Instant,
    /// Whether the connection was established, so that the request was in flight.
    pub connected: bool,
    /// The destination, source, error, start time and duration.
    pub text: String,
}

#[derive(Debug)]
struct Shared {
    started: Instant,
    stop: AtomicBool,
    answered: AtomicU64,
    failures: Mutex<Vec<Failure>>,
}

#[derive(Debug)]
pub struct Load {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Load {
    pub fn new() -> Self {
        Self {
            shared: Arc::new(Shared {
                started: Instant::now(),
                stop: AtomicBool::default(),
                answered: AtomicU64::default(),
                failures: Mutex::default(),
            }),
            threads: Vec::new(),
        }
    }

    /// Adds a thread that sends requests to these addresses in turn, from a namespace.
    pub fn add(&mut self, namespace: &Path, addresses: &[SocketAddr]) {
        let (shared, addresses) = (Arc::clone(&self.shared), addresses.to_vec());
        let namespace = PathBuf::from(namespace);
        self.threads.push(std::thread::spawn(move || {
            let entered =
                File::open(&namespace).map(|file| setns(file, CloneFlags::CLONE_NEWNET).is_ok());
            if !matches!(entered, Ok(true)) {
                shared.fail(Instant::now(), false, format!("enter {namespace:?}"));
                return;
            }
            for address in addresses.iter().cycle() {
                if shared.stop.load(Ordering::Relaxed) {
                    return;
                }
                shared.send_request(*address);
                std::thread::sleep(REQUEST_PAUSE);
            }
        }));
    }

    /// How many requests have been answered.
    pub fn answered(&self) -> u64 {
        self.shared.answered.load(Ordering::Relaxed)
    }

    /// The failures since the last call.
    pub fn failures(&self) -> Vec<Failure> {
        std::mem::take(&mut *self.shared.failures.lock())
    }

    /// Stops the threads, and waits for requests in flight.
    pub fn stop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // A thread prints its own panic.
            let _ = thread.join();
        }
    }
}

impl Default for Load {
    fn default() -> Self {
        Self::new()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Shared {
    fn send_request(&self, address: SocketAddr) {
        let began = Instant::now();
        let mut local = None;
        let reason = match exchange(address, &mut local) {
            Ok(answer) if answer.starts_with(b"HTTP/1.1 200") => {
                self.answered.fetch_add(1, Ordering::Relaxed);
                return;
            }
            Ok(answer) => {
                let head = String::from_utf8_lossy(&answer[..answer.len().min(300)]).into_owned();
                format!("answer {head:?}")
            }
            Err(error) => error.to_string(),
        };
        let (at, took) = (began.duration_since(self.started), began.elapsed());
        let from = local.map_or("not connected".to_owned(), |local| format!("from {local}"));
        let text = format!("{address} {from}: {reason}; began at {at:.3?}, took {took:.3?}");
        self.fail(began, local.is_some(), text);
    }

    fn fail(&self, began: Instant, connected: bool, text: String) {
        let failure = Failure {
            began,
            connected,
            text,
        };
        let mut failures = self.failures.lock();
        failures.push(failure);
    }
}

/// Sends one request. Sets `local` to the local address once connected.
fn exchange(address: SocketAddr, local: &mut Option<SocketAddr>) -> std::io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
    *local = Some(stream.local_addr()?);
    stream.set_read_timeout(Some(READ_TIMEOUT))?;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: load\r\nConnection: close\r\n\r\n")?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(answer)
}
