//! Requests on open connections. Measurements are short, so that the machine's speed is the same for all proxies in a round.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::proxies::NAME;
use crate::tls::{self, Open};

const LATENCY_SAMPLES: usize = 1000;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the number of responses, and their rate per second.
pub fn saturate(open: &mut Open, time: Duration) -> Result<(f64, f64)> {
    open.runtime.block_on(async {
        let started = Instant::now();
        let client = move |mut stream| async move {
            let times = requests(&mut stream, |_| started.elapsed() < time).await;
            (stream, times)
        };
        let clients: Vec<_> = open
            .connections
            .drain(..)
            .map(client)
            .map(skep_async::spawn)
            .collect();
        let mut count = 0.0;
        for client in clients {
            let (stream, times) = client.await?;
            count += times?.len() as f64;
            open.connections.push(stream);
        }
        Ok((count, count / started.elapsed().as_secs_f64()))
    })
}

/// The median and the 99th percentile through a proxy, in microseconds.
pub fn latency(proxy: SocketAddr) -> Result<[f64; 2]> {
    let mut open = tls::open(proxy, 1)?;
    open.runtime.block_on(percentiles(&mut open.connections[0]))
}

/// The same without a proxy and without TLS.
pub fn direct_latency(server: SocketAddr) -> Result<[f64; 2]> {
    tls::runtime()?
        .block_on(async { percentiles(&mut tokio::net::TcpStream::connect(server).await?).await })
}

async fn percentiles(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> Result<[f64; 2]> {
    let mut times = requests(stream, |count| count < LATENCY_SAMPLES).await?;
    times.sort();
    Ok([50, 99].map(|it| times[times.len() * it / 100].as_secs_f64() * 1e6))
}

/// Sends requests one after the other, and returns their durations.
async fn requests(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    continues: impl Fn(usize) -> bool,
) -> Result<Vec<Duration>> {
    let request = format!("GET / HTTP/1.1\r\nHost: {NAME}\r\n\r\n");
    let (mut times, mut response) = (Vec::new(), Vec::with_capacity(1024));
    let all = async move {
        while continues(times.len()) {
            let started = Instant::now();
            stream.write_all(request.as_bytes()).await?;
            response.clear();
            while !response.ends_with(b"hello") {
                let length = stream.read_buf(&mut response).await?;
                ensure!(
                    length > 0 && response.starts_with(b"HTTP/1.1 200"),
                    "unexpected response: {}",
                    response.escape_ascii()
                );
            }
            times.push(started.elapsed());
        }
        Ok(times)
    };
    tokio::time::timeout(TIMEOUT, all).await?
}
