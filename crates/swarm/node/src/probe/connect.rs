//! Tests TCP ports, so that a lost packet is not taken for a closed port.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::select_ok;
use socket2::SockRef;
use tokio::net::TcpSocket;

/// How long connecting to another node may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const ATTEMPTS: u32 = 5;
/// TCP itself repeats a lost SYN only after a second.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(200);

/// Starts overlapping attempts. Returns the first success, or the last error.
pub(crate) async fn hedged<E, F>(attempt: impl Fn() -> F) -> Result<(), E>
where
    F: Future<Output = Result<(), E>>,
{
    let mut attempts = Vec::new();
    for number in 0..ATTEMPTS {
        let future = attempt();
        attempts.push(Box::pin(async move {
            tokio::time::sleep(ATTEMPT_INTERVAL * number).await;
            future.await
        }));
    }
    select_ok(attempts).await.map(|_| ())
}

/// Tests whether `host:port` accepts connections.
pub(super) async fn connect(addr: &str) -> io::Result<()> {
    let result = tokio::time::timeout(CONNECT_TIMEOUT, hedged(|| half_open(addr))).await;
    result.unwrap_or_else(|_| Err(io::Error::other("no answer in time")))
}

/// Sends a reset instead of the handshake's last ACK, so that the server's program sees no connection. Some
/// programs block clients that connect and send nothing.
async fn half_open(addr: &str) -> io::Result<()> {
    let Ok(addr) = addr.parse::<SocketAddr>() else {
        // Only a manager can have a host name.
        return tokio::net::TcpStream::connect(addr).await.map(drop);
    };
    let socket = match addr {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    SockRef::from(&socket).set_tcp_quickack(false)?;
    SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
    socket.connect(addr).await.map(drop)
}
