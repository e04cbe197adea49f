//! Reports the daemon's state to systemd, if it asks for that (`Type=notify`, `WatchdogSec`).

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use skep_engine::Engine;
use tokio::task::JoinHandle;

pub fn ready() {
    send("READY=1");
}

/// Reports that the daemon is stopping and needs this long, regardless of its unit's timeout.
pub fn stopping(within: Duration) {
    let within = within.as_micros();
    send(&format!("STOPPING=1\nEXTEND_TIMEOUT_USEC={within}"));
}

/// Sends a keep-alive three times per watchdog interval. If the engine does not respond, none is sent and systemd
/// restarts the daemon; its containers keep running.
pub fn spawn_watchdog(engine: Engine) -> JoinHandle<()> {
    skep_async::spawn(async move {
        let Some(period) = watchdog_period() else {
            return;
        };
        let mut ticks = tokio::time::interval(period / 3);
        loop {
            ticks.tick().await;
            let engine = engine.clone();
            // It asks for what every request needs.
            let answer = skep_async::spawn_blocking(move || engine.describe());
            if answer.await.is_ok() {
                send("WATCHDOG=1");
            }
        }
    })
}

/// The interval within which systemd expects a keep-alive.
fn watchdog_period() -> Option<Duration> {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    let is_ours = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()));
    let micros = number("WATCHDOG_USEC").filter(|micros| is_ours && *micros > 0)?;
    Some(Duration::from_micros(micros))
}

fn send(state: &str) {
    let Ok(path) = std::env::var("NOTIFY_SOCKET") else {
        return;
    };
    let address = match path.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(&path),
    };
    let sent = address
        .and_then(|address| UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address));
    if let Err(error) = sent {
        tracing::debug!(%error, "systemd cannot be notified");
    }
}
