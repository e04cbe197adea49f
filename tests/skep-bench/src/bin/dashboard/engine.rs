//! An engine that tells of a swarm which is not there: what the dashboard asks for, and nothing else.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use serde_json::{Value, json};

const NODES: usize = 300;
const TASKS: usize = 10_000;
const SERVICES: usize = 200;
/// Changes are sent together, so many times a second.
const BATCHES: u32 = 20;
const MADE: &str = "2026-01-01T00:00:00Z";

/// It runs until the program ends.
pub struct Engine {
    rate: Arc<AtomicU32>,
}

impl Engine {
    /// Serves on a socket.
    pub fn start(socket: &Path) -> Result<Self> {
        let listener = UnixListener::bind(socket)?;
        let rate = Arc::new(AtomicU32::new(0));
        let engine = Self { rate: rate.clone() };
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let rate = rate.clone();
                // Whoever asks may leave at any time.
                std::thread::spawn(move || answer(&stream, &rate));
            }
        });
        Ok(engine)
    }

    /// From now on so many tasks change a second.
    pub fn change(&self, rate: u32) {
        self.rate.store(rate, Ordering::Relaxed);
    }
}

fn answer(stream: &UnixStream, rate: &AtomicU32) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    let first = lines.next().transpose()?.unwrap_or_default();
    while lines
        .next()
        .transpose()?
        .is_some_and(|line| !line.is_empty())
    {}
    let path = first.split(' ').nth(1).unwrap_or_default();
    let path = path.split('?').next().unwrap_or_default();
    // Versions of the API are all the same here.
    let path = match path.strip_prefix("/v") {
        Some(rest) => rest.find('/').map_or("", |at| &rest[at..]),
        None => path,
    };
    match path {
        "/info" => whole(stream, &info()),
        "/nodes" => whole(stream, &(0..NODES).map(node).collect()),
        "/services" => whole(stream, &(0..SERVICES).map(service).collect()),
        "/swarm/tasks" => tasks(stream, rate),
        "/events" => {
            head(stream, "transfer-encoding: chunked")?;
            loop {
                std::thread::sleep(Duration::from_secs(3600));
            }
        }
        "/_ping" => {
            head(stream, "api-version: 1.55\r\ncontent-length: 2")?;
            (&mut &*stream).write_all(b"OK")
        }
        _ => whole(stream, &json!([])),
    }
}

fn head(mut stream: &UnixStream, more: &str) -> std::io::Result<()> {
    let head = format!(
        "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close\r\n{more}\r\n\r\n"
    );
    stream.write_all(head.as_bytes())
}

fn whole(mut stream: &UnixStream, body: &Value) -> std::io::Result<()> {
    let text = body.to_string();
    head(stream, &format!("content-length: {}", text.len()))?;
    stream.write_all(text.as_bytes())
}

/// All tasks, then changes for ever.
fn tasks(mut stream: &UnixStream, rate: &AtomicU32) -> std::io::Result<()> {
    head(stream, "transfer-encoding: chunked")?;
    let mut send = |message: &Value| {
        let line = format!("{message}\n");
        stream.write_all(format!("{:x}\r\n{line}\r\n", line.len()).as_bytes())
    };
    let all: Vec<Value> = (0..TASKS).map(|number| task(number, "running")).collect();
    send(&json!({"tasks": all, "whole": true}))?;
    let mut next = 0;
    loop {
        std::thread::sleep(Duration::from_secs(1) / BATCHES);
        let count = rate.load(Ordering::Relaxed) / BATCHES;
        let changed: Vec<Value> = (0..count)
            .map(|_| {
                next += 1;
                // Each time that a task comes by, it does the other thing.
                let state = ["starting", "running"][next / TASKS % 2];
                task(next * 7 % TASKS, state)
            })
            .collect();
        if !changed.is_empty() {
            send(&json!({ "tasks": changed }))?;
        }
    }
}

fn task(number: usize, state: &str) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.map(|now| now.as_secs() * 1000).unwrap_or_default();
    json!({
        "id": format!("task{number}"), "service": format!("service{}", number % SERVICES),
        "node": format!("node{}", number % NODES), "slot": number / SERVICES + 1, "state": state,
        "desired": "running", "at": now, "created": 1_767_225_600_000_u64, "err": "", "message": state,
        "container": format!("container{number}"), "exit": 0, "version": "1",
    })
}

fn service(number: usize) -> Value {
    json!({
        "ID": format!("service{number}"), "Version": {"Index": 1}, "CreatedAt": MADE, "UpdatedAt": MADE,
        "Spec": {
            "Name": format!("service-{number}"),
            "TaskTemplate": {"ContainerSpec": {"Image": "nginx:1"}},
            "Mode": {"Replicated": {"Replicas": TASKS / SERVICES}},
        },
        "Endpoint": {},
    })
}

fn node(number: usize) -> Value {
    json!({
        "ID": format!("node{number}"), "Version": {"Index": 1}, "CreatedAt": MADE, "UpdatedAt": MADE,
        "Spec": {"Role": "worker", "Availability": "active"},
        "Description": {
            "Hostname": format!("host{number}"), "Platform": {"OS": "linux", "Architecture": "x86_64"},
            "Resources": {"NanoCPUs": 4_000_000_000_u64, "MemoryBytes": 8_u64 << 30},
            "Engine": {"EngineVersion": "29.0.0"},
        },
        "Status": {"State": "ready", "Addr": "192.0.2.1"},
    })
}

fn info() -> Value {
    json!({
        "ID": "bench", "Name": "host0", "ServerVersion": "29.0.0", "NCPU": 4, "MemTotal": 8_u64 << 30,
        "OSType": "linux", "Architecture": "x86_64", "SystemTime": MADE,
        "Swarm": {"NodeID": "node0", "ControlAvailable": true, "LocalNodeState": "active"},
    })
}
