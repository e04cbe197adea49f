//! Probes whether a host is reachable, for the dispatcher and for nodes without a manager.
//!
//! A kernel accepts or refuses a connection at once, however busy its CPUs are. So a host that does neither
//! is down or partitioned, or a firewall drops the probe. One that responds may have a daemon that is slow or restarting.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::select_all;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// A port that firewalls between nodes of a swarm let through, also for dockerd. It needs no listener.
pub(crate) const PROBED_PORT: u16 = 7946;
/// Connections tried in the given time, since packets get lost.
const CONNECTION_TRIES: u32 = 7;
/// A timeout that comes this much too late shows only that this process was stalled.
const STALL: Duration = Duration::from_millis(400);
/// After so many stalls in a row the host counts as reachable.
const MAX_STALLS: u32 = 3;

/// Whether the kernel at this address answers within this time. The address may have a port.
pub async fn host_answers(address: &str, within: Duration) -> bool {
    let with_port = |ip: IpAddr| SocketAddr::new(ip, PROBED_PORT);
    let Ok(address) = address.parse().map(with_port).or_else(|_| address.parse()) else {
        return false;
    };
    for _ in 0..MAX_STALLS {
        let asked = Instant::now();
        let tries = (0..CONNECTION_TRIES)
            .map(|number| Box::pin(ask(address, within * number / CONNECTION_TRIES)));
        if timeout(within, select_all(tries)).await.is_ok() {
            return true;
        }
        if asked.elapsed() <= within + STALL {
            return false;
        }
    }
    true
}

/// Returns when the host has answered. An error of this host, such as a missing route, is no sign of
/// the other's absence and counts as an answer.
async fn ask(address: SocketAddr, after: Duration) {
    sleep(after).await;
    if let Err(error) = TcpStream::connect(address).await
        && matches!(
            error.kind(),
            ErrorKind::HostUnreachable | ErrorKind::TimedOut
        )
    {
        std::future::pending::<()>().await;
    }
}
