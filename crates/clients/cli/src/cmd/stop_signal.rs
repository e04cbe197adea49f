//! Lets a command clean up when it is interrupted or terminated, or its terminal is closed.

use std::task::Poll;

use tokio::signal::unix::{SignalKind, signal};

/// SIGHUP, SIGINT and SIGTERM.
const SIGNALS: [u8; 3] = [1, 2, 15];

/// From this call on, these signals no longer end the process. The future is ready at the first one, with the exit
/// code that a shell reports for it.
pub(super) fn listen() -> std::io::Result<impl Future<Output = u8>> {
    let mut listeners = Vec::new();
    for number in SIGNALS.into_iter().filter(|it| !is_ignored(*it)) {
        listeners.push((signal(SignalKind::from_raw(number.into()))?, 128 + number));
    }
    Ok(std::future::poll_fn(move |task| {
        let mut all = listeners.iter_mut();
        let received = all.find_map(|(it, code)| it.poll_recv(task).is_ready().then_some(*code));
        received.map_or(Poll::Pending, Poll::Ready)
    }))
}

/// As under `nohup`, whose command is meant to outlive the terminal.
fn is_ignored(number: u8) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|it| it.strip_prefix("SigIgn:"));
    mask.and_then(|it| u64::from_str_radix(it.trim(), 16).ok())
        .is_some_and(|it| it & (1 << (number - 1)) != 0)
}
