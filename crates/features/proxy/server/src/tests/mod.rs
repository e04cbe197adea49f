//! Tests a worker over real connections. Tasks are small servers in the same process.

mod access;
mod clients;
mod http;
mod protocols;
mod streams;
mod unusual;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use skep_middleware::table::{Entry, Route, Rule, Service, Table, Target};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::shared::Shared;
use crate::worker::{self, Ports, WorkerConfig};

/// The name that is served if a test says no other.
const NAME: &str = "a.test";

struct TestProxy {
    shared: Arc<Shared>,
    port: u16,
    /// The worker ends without them.
    _ports: watch::Sender<Ports>,
    _shutdown: watch::Sender<bool>,
}

impl TestProxy {
    /// Serves what `change` makes of a table with one name.
    async fn open(tasks: &[SocketAddr], change: impl FnOnce(&mut Table, u16)) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut table = table(port, tasks);
        change(&mut table, port);
        let shared = Arc::new(Shared::new().unwrap());
        shared.set_table(table);
        let (ports, ports_receiver) = watch::channel(Ports::new());
        let (shutdown, is_shutting_down) = watch::channel(false);
        let config = WorkerConfig {
            ports: ports_receiver,
            is_shutting_down,
        };
        skep_async::spawn(worker::run(Arc::clone(&shared), config));
        let listener = Arc::new(listener.into_std().unwrap());
        ports.send_modify(|ports| drop(ports.insert(port, listener)));
        Self {
            shared,
            port,
            _ports: ports,
            _shutdown: shutdown,
        }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(("127.0.0.1", self.port)).await.unwrap()
    }

    /// Sends these bytes, and returns all that comes back until the connection closes.
    async fn ask(&self, request: &str) -> String {
        let mut stream = self.connect().await;
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = Vec::new();
        // A refusal may come with a reset.
        let _ = stream.read_to_end(&mut response).await;
        String::from_utf8_lossy(&response).into_owned()
    }

    /// The same for a request without content.
    async fn get(&self, host: &str, more: &str) -> String {
        let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{more}\r\n");
        self.ask(&request).await
    }
}

fn table(port: u16, tasks: &[SocketAddr]) -> Table {
    let mut table = Table::default();
    table.entries.insert(port, Entry::default());
    table.routes.push(Route {
        name: "a".to_owned(),
        port,
        has_tls: false,
        rule: Rule::Host(NAME.to_owned()),
        priority: 1,
        middlewares: Vec::new(),
        target: Target::Service("a".to_owned()),
    });
    table.services.insert("a".to_owned(), service(tasks));
    table
}

fn service(tasks: &[SocketAddr]) -> Service {
    Service {
        tasks: tasks.iter().copied().collect::<BTreeSet<_>>(),
        ..Service::default()
    }
}

/// A task that answers with the heads that it gets, with header names in lower case.
async fn echo() -> SocketAddr {
    serve(|mut stream| async move {
        let mut seen = Vec::new();
        while stream
            .read_buf(&mut seen)
            .await
            .is_ok_and(|length| length > 0)
        {
            let Some(end) = seen.windows(4).position(|bytes| bytes == b"\r\n\r\n") else {
                continue;
            };
            let mut head: Vec<u8> = seen.drain(..end + 4).collect();
            for line in head.split_mut(|it| *it == b'\n').skip(1) {
                let colon = line.iter().position(|it| *it == b':').unwrap_or(0);
                line[..colon].make_ascii_lowercase();
            }
            seen.clear();
            let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", head.len());
            let response = [response.into_bytes(), head].concat();
            stream.write_all(&response).await.unwrap();
        }
    })
    .await
}

/// A task that does this with each of its connections.
async fn serve<F: Future<Output = ()> + Send + 'static>(
    response: impl Fn(TcpStream) -> F + Send + 'static,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    skep_async::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            skep_async::spawn(response(stream));
        }
    });
    address
}

/// An address without a listener.
async fn closed_port() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    listener.local_addr().unwrap()
}
